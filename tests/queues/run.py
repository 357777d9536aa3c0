"""Lists, streams, scripts, messages and databases in three regions, command by command: waiting, hanging up, counting, and bad input.

Exit code 1 if a promise was broken."""

import argparse
import shutil
import signal
import sys
import traceback
from pathlib import Path

TESTS = Path(__file__).parents[1]
# The presets suite provides the clients and the port allocation.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

import across
import blocking
import unruly
from checks import Checks
from three_regions import MANUAL, ThreeRegions


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    checks = Checks()
    with ThreeRegions(options.binary, options.data) as world:
        world.declare("db1", *MANUAL, "--ack-timeout-ms", "10000")
        for part in [*blocking.PARTS, *across.PARTS, *unruly.PARTS]:
            try:
                part(checks, world)
            except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
                traceback.print_exc(limit=-4, chain=False)
                checks.hold(False, f"{part.__name__} broke off with {type(error).__name__}: {error}")
        agreed, state = world.settled()
        checks.hold(agreed and not world.errors(), f"all regions hold the same, and none has logged an error: {state} {world.errors()[:1]}")
    return checks.finish(options.data)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="where the world is; what is there is removed")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
