"""A shop takes orders in three regions while the home region fails, is replaced, returns and becomes the home again; in the end every region has the same books.

Ends by itself; kills only what it started. Exit code 1 if a promise was broken; data directories and logs are kept then."""

import argparse
import shutil
import signal
import sys
import traceback
from pathlib import Path

TESTS = Path(__file__).parents[1]
# Shared with other tests: clients, free ports and three regions.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

from books import balance
from checks import Checks
from customers import STOCK, Customers
from day import Day
from orders import TABLES
from three_regions import HOME, ThreeRegions


def tell(checks: Checks, world: ThreeRegions, days: int) -> None:
    for table, dials in TABLES.items():
        world.declare(table, *dials)
    world.endpoints[HOME].ask("MSET", *(word for article, count in STOCK.items() for word in (f"orders:stock:{article}", count)))
    with Customers(world) as customers:
        for _ in range(days):
            Day(checks, world, customers).tell()
    errors = customers.errors()
    checks.hold(not errors, f"every customer was served{': ' + errors[0] if errors else ''}")
    orders = customers.orders()
    twice = len(orders) - len({order.number for order in orders})
    checks.hold(not twice, f"{len(orders)} orders were acknowledged, {twice} of them with a number that another one has")
    world.settled()
    # The last region that was lost may have listed some writes only after the others were replayed.
    world.endpoints[HOME].cli("stranded", "replay")
    agreed, state = world.settled()
    checks.hold(agreed, f"all regions hold the same{'' if agreed else ': ' + state}")
    for endpoints in world.endpoints.values():
        balance(checks, endpoints, customers)
    errors = world.errors()
    checks.hold(not errors, f"no node logged an error{': ' + errors[0] if errors else ''}")


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    print(f"days: {options.days}, data in {options.data}", flush=True)
    checks = Checks()
    with ThreeRegions(options.binary, options.data) as world:
        try:
            tell(checks, world, options.days)
        except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
            traceback.print_exc(limit=-4, chain=False)
            checks.hold(False, f"the test stopped with {type(error).__name__}: {error}")
    return checks.finish(options.data)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="where the world is; what is there is removed")
    parser.add_argument("--days", type=int, default=10, metavar="N", help="each with a loss and a return (10)")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
