"""Durable writes a second with `ack=local` and with `ack=zones(2)`, on the same nodes of one run, in turns.

No test: the figures depend on the machine, and are for the reader. Servers and load share its processors."""

import argparse
import csv
import json
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

TESTS = Path(__file__).parents[1]
# Shared with the preset tests: clients, free ports and child processes.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

from clients import Endpoints
from polling import comes
from zoned_world import ZonedWorld


def main() -> int:
    options = arguments()
    rates: dict[tuple[str, str], list[float]] = {}
    with (
        tempfile.TemporaryDirectory(prefix="lightcone-zones-") as home,
        ZonedWorld(options.binary, Path(home), REGIONS[: options.regions]) as world,
    ):
        node = world.of(REGIONS[0])[0]
        if not comes(lambda: node.cli("table", "create", TABLE, "--ack", "zones(2)").code == 0, 20):
            raise RuntimeError("the table is not declared")
        for _ in range(options.turns):
            for ack in ACKS:
                become(world, ack)
                for name, rate in measured(node.region.resp_port, options).items():
                    rates.setdefault((name, ack), []).append(rate)
                world.settled(60)
    for name in dict.fromkeys(name for name, _ in rates):
        local, zones = (rates[name, ack] for ack in ACKS)
        print(f"{name}: {told(local)} with {ACKS[0]}, {told(zones)} with {ACKS[1]}: {median(zones) / median(local):.2f}x")
    return 0


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--bench", required=True, metavar="FILE", help="the load generator, lc-bench")
    parser.add_argument("--regions", type=int, default=1, choices=(1, 2, 3), help="of two nodes each (1)")
    parser.add_argument("--connections", type=int, default=64, metavar="N", help="that write one by one (64)")
    parser.add_argument("--turns", type=int, default=3, metavar="N", help="how many for each (3)")
    parser.add_argument("--writes", type=int, default=200_000, metavar="N", help="in each turn (200000)")
    return parser.parse_args()


def become(world: ZonedWorld, ack: str) -> None:
    """Every node has the dial before the turn begins."""
    changed = world.of(REGIONS[0])[0].cli("table", "alter", TABLE, "--ack", ack)
    if changed.code != 0 or not comes(lambda: all(dial(node) == ack for node in world.nodes)):
        raise RuntimeError(f"the table does not become ack={ack}: {changed}")


def dial(node: Endpoints) -> str:
    return node.table(TABLE)["policy"]["ack"]


def measured(port: int, options: argparse.Namespace) -> dict[str, float]:
    """Writes a second, one by one from many connections, and in pipelines of 256 from 16."""
    single = [
        "redis-benchmark",
        "-p",
        str(port),
        "-c",
        str(options.connections),
        "-d",
        "160",
        "-r",
        "1000000",
        "-t",
        "set",
        "--csv",
    ]
    rows = list(csv.DictReader(output([*single, "-n", str(options.writes)]).splitlines()))
    filled = json.loads(output([options.bench, "fill", "--port", str(port), "--keys", str(options.writes)]))
    return {"one by one": float(rows[0]["rps"]), "in pipelines": filled["keys"] / filled["seconds"]}


def output(command: list[str]) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def told(rates: list[float]) -> str:
    return f"{median(rates):,.0f} /s ({min(rates):,.0f} to {max(rates):,.0f})"


# Both load generators write to keys that begin so.
TABLE = "key"
ACKS = ("local", "zones(2)")
REGIONS = ["eu-west", "us-east", "ap-northeast"]

if __name__ == "__main__":
    sys.exit(main())
