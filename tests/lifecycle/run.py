"""Takes random operators' steps on a real cluster, and compares it with a model after each. See tests/README.md."""

import argparse
import json
import multiprocessing
import signal
import sys
from dataclasses import asdict
from pathlib import Path

TESTS = Path(__file__).parents[1]
sys.path += [str(TESTS), str(TESTS / "cluster"), str(TESTS / "sql")]

from scenario import Options, Outcome, run_seed
from steps import STEPS

STEPS_PER_SEED = 12


def main() -> int:
    arguments = parse_arguments()
    # The workers inherit this, and so kill their servers when the pool ends them.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    seeds = [options_of(seed, arguments) for seed in range(arguments.first, arguments.first + arguments.seeds)]
    outcomes = []
    with multiprocessing.get_context("fork").Pool(arguments.jobs) as pool:
        for options, outcome in zip(seeds, pool.imap(run_seed, seeds), strict=True):
            outcomes.append({**asdict(outcome), "reproduce": reproduction(options)})
            print(report(options, outcome), file=sys.stderr if arguments.json else sys.stdout, flush=True)
    failed = sum(bool(outcome["failure"]) for outcome in outcomes)
    if arguments.json:
        print(json.dumps({"passed": len(outcomes) - failed, "failed": failed, "seeds": outcomes}))
    else:
        print(f"total: {len(outcomes) - failed} passed, {failed} failed")
    return 1 if failed else 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, metavar="FILE", help="the lightcone to test")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="each seed replaces DIR/seed-S")
    parser.add_argument("--seeds", type=positive, default=10, metavar="N", help="the number of seeds (10)")
    parser.add_argument("--from", dest="first", type=int, default=1, metavar="S", help="the first seed (1)")
    parser.add_argument("--jobs", type=positive, default=1, metavar="N", help="seeds that run at the same time (1)")
    steps_help = f"a number of random steps ({STEPS_PER_SEED}), or a comma-separated list of: {', '.join(STEPS)}"
    parser.add_argument("--steps", type=steps, default=STEPS_PER_SEED, help=steps_help)
    parser.add_argument("--timeout", type=positive, default=90, metavar="S", help="seconds for each condition (90)")
    parser.add_argument("--upgrade", action="store_true", help="every fourth seed starts with the previous release")
    parser.add_argument("--previous", type=Path, metavar="FILE", help="that release; `cargo xtask` builds it")
    parser.add_argument("--json", action="store_true", help="print the outcomes as JSON, and all else on stderr")
    arguments = parser.parse_args()
    if arguments.upgrade != bool(arguments.previous):
        parser.error("--upgrade and --previous need each other")
    return arguments


def positive(text: str) -> int:
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number")
    return int(text)


def steps(text: str) -> int | list[str]:
    if text.isdigit():
        return int(text)
    if unknown := [name for name in text.split(",") if name not in STEPS]:
        raise argparse.ArgumentTypeError(f"there is no step {unknown[0]!r}; --help lists the steps")
    return text.split(",")


def options_of(seed: int, arguments: argparse.Namespace) -> Options:
    previous = arguments.previous.resolve() if arguments.upgrade and seed % 4 == 0 else None
    directory = arguments.data.resolve() / f"seed-{seed}"
    return Options(seed, arguments.binary.resolve(), directory, arguments.steps, arguments.timeout, previous)


def reproduction(options: Options) -> str:
    command = f"cargo xtask lifecycle --from {options.seed} --seeds 1" + (" --upgrade" if options.previous else "")
    if options.steps == STEPS_PER_SEED:
        return command
    return f"{command} --steps {options.steps if isinstance(options.steps, int) else ','.join(options.steps)}"


def report(options: Options, outcome: Outcome) -> str:
    summary = f"seed {outcome.seed}, {outcome.seconds:.0f} s: {','.join(outcome.steps)}"
    if not outcome.failure:
        return f"ok     {summary}"
    details = [*outcome.commands, "", *outcome.failure.splitlines(), ""]
    details += [f"reproduce: {reproduction(options)}", f"files and logs: {options.directory}"]
    return "\n".join([f"FAILED {summary}", *(f"    {line}" for line in details)])


if __name__ == "__main__":
    sys.exit(main())
