"""Tables with a home: one region decides every write, the others pass writes on to it, and each is done once or its client hears otherwise.

Links are cut between request and answer, the home moves under load, another region takes its place whenever it is killed, and at last it is lost. Ends by itself; kills only what it started.
Exit code 1 if a promise was broken; data directories and logs are kept then."""

import argparse
import random
import shutil
import signal
import sys
import traceback
from pathlib import Path

TESTS = Path(__file__).parents[1]
# The stories about presets have clients, spare ports and programs of our own for this one, too.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

from checks import Checks
from cut_off import home_is_cut_off
from cuts import increments_through_cuts
from exclusion import (
    balance_stays_above_zero,
    one_gets_the_lock,
    strong_read_shows_the_latest,
    watch_outlives_a_move,
)
from loss import Loss
from moves import moves_under_load
from presets_at_home import presets_decide_at_home
from refusals import Refusals
from takeover import Takeovers
from three_regions import ThreeRegions


def tell(checks: Checks, world: ThreeRegions, options: argparse.Namespace, choice: random.Random) -> None:
    Refusals(checks, world).tell()
    presets_decide_at_home(checks, world)
    one_gets_the_lock(checks, world)
    balance_stays_above_zero(checks, world)
    strong_read_shows_the_latest(checks, world)
    watch_outlives_a_move(checks, world)
    home_is_cut_off(checks, world)
    increments_through_cuts(checks, world, options.increments, choice)
    moves_under_load(checks, world)
    Takeovers(checks, world).tell(options.kills)
    errors = world.errors()
    checks.hold(not errors, f"no node logged an error{': ' + errors[0] if errors else ''}")
    Loss(checks, world).tell()


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    seed = options.seed if options.seed is not None else random.randrange(1 << 32)
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    print(f"seed {seed}, {options.increments:,} increments, {options.kills} kills, data in {options.data}", flush=True)
    checks = Checks()
    with ThreeRegions(options.binary, options.data) as world:
        try:
            tell(checks, world, options, random.Random(seed))
        except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
            traceback.print_exc(limit=-4, chain=False)
            checks.hold(False, f"the story broke off with {type(error).__name__}: {error}")
    return checks.finish(options.data)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="where the world is; what is there is removed")
    parser.add_argument("--increments", type=int, default=10_000, metavar="N", help="sent while links are cut (10000)")
    parser.add_argument("--kills", type=int, default=50, metavar="N", help="of the home under load, with a take-over each (50)")
    parser.add_argument("--seed", type=int, metavar="S", help="repeat the choices of a run")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
