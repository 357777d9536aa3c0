"""Redis programs in several regions at once: queues of jobs, caches, locks, rate limits and live pages by the libraries that people use,
and messages to subscribers.

Their regions are cut off from the home and from each other meanwhile, and the home is killed and started. `cast.py` lists the applications,
`director.py` leads them through `faults.py`, and `promises.py` judges them. Ends by itself; kills only what it started.
Exit code 1 if a promise was broken; data directories and logs are kept then."""

import argparse
import shutil
import signal
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TESTS = Path(__file__).parents[1]
# The presets suite provides the clients and the port allocation.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

from cast import APPLICATIONS
from checks import Checks
from director import OPERATIONS_MIN
from messages import messages_come_in_order
from performance import applications_outlive_faults
from scripts import scripts_are_one_write
from three_regions import ThreeRegions
from transactions import transactions_wait_for_a_majority, watched_keys_were_not_touched


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    checks = Checks()
    with ThreeRegions(options.binary, options.data) as world:
        try:
            chosen = [each for each in APPLICATIONS if not options.only or {each.name, each.library} & set(options.only)]
            applications_outlive_faults(checks, world, chosen, options.node, options.operations)
            is_settled, told = world.settled()
            checks.hold(is_settled, f"all regions hold the same records after the faults: {told}")
            if not options.only:
                plain_commands(checks, world, options.operations)
                transactions_wait_for_a_majority(checks, world)
        except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
            traceback.print_exc(limit=-4, chain=False)
            checks.hold(False, f"the test stopped with {type(error).__name__}: {error}")
    return checks.finish(options.data)


def plain_commands(checks: Checks, world: ThreeRegions, messages: int) -> None:
    """These scenarios need no fault and mostly wait for other regions, so they run at the same time."""
    parts: list[Callable[[Checks], None]] = [
        lambda own: scripts_are_one_write(own, world),
        lambda own: watched_keys_were_not_touched(own, world),
        lambda own: messages_come_in_order(own, world, messages),
    ]
    counted = [Checks() for _ in parts]
    with ThreadPoolExecutor(len(parts)) as pool:
        running = [pool.submit(part, own) for part, own in zip(parts, counted, strict=True)]
    checks.passed += sum(own.passed for own in counted)
    checks.failed += sum(own.failed for own in counted)
    for part in running:
        part.result()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="where the world is; what is there is removed")
    parser.add_argument("--node", type=Path, required=True, metavar="DIR", help="the programs of Node.js with their packages")
    parser.add_argument("--operations", type=int, default=1000, metavar="N", help="jobs, locks, requests or messages of each application (1000)")
    names = sorted({name for each in APPLICATIONS for name in (each.name, each.library)})
    parser.add_argument("--only", nargs="+", choices=names, metavar="NAME", help=f"these applications alone: {', '.join(names)}")
    options = parser.parse_args()
    if options.operations < OPERATIONS_MIN:
        parser.error(f"--operations must be {OPERATIONS_MIN} or more, so that there is work before, across and after each fault")
    return options


if __name__ == "__main__":
    sys.exit(main())
