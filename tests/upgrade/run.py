"""Upgrades: a cluster of each earlier release is upgraded to this one, region by region, while it is written to.

(a) One region after the other changes to the new program; after each step both programs must agree on everything.
(b) Before the last one does, one region goes back to the previous program and forward again.
(c) The new program opens what the previous one left when it was killed, in all regions at once.
(d) It opens the data directories in golden/, which earlier releases wrote, and restores the previous one's backup.
(e) It opens a cluster in which one node was reinitialized 512 times.
(f) It restores the previous one's archive, with and without shards, and adds a shard to the upgraded cluster.

The fixture of a bucket needs the feature `bucket`, and SeaweedFS' program in the variable WEED.

Ends by itself; ends only what it started. Exit code 1 if a promise was broken; data directories are kept then."""

import argparse
import json
import shutil
import signal
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

TESTS = Path(__file__).parents[1]
# Shared with the crash, preset and backup tests: a private cluster, writers, and the checks of the remaining data.
sys.path[:0] = [str(TESTS), *(str(TESTS / other) for other in ("crash", "presets", "backup"))]

import cluster
import dials
import fixtures
import golden
import home_load
import reinitialized
import sharding
from checks import Checks
from cluster import Cluster, template
from commands import Lightcone
from discards import discarded_ranges
from load import MAJORITY_TABLE, Load
from mixture import Mixture, url
from rolling import Program, Rolling, Step, Witness
from rounds import Figures
from wire import Fate

TABLES = [
    [MAJORITY_TABLE, "--ack", "majority", "--ack-timeout-ms", "300"],
    ["crashsib", "--preset", "siblings"],
    *dials.TABLES,
]


class World:
    """A cluster that begins with the previous program, under everybody's load."""

    def __init__(self, home: Path, previous: Program, new: Program, checks: Checks, seed: int) -> None:
        cluster.TAKEN.clear()
        self.previous, self.new, self.checks = previous, new, checks
        has_homes = home_load.has_homes(previous.binary)
        template(previous.binary, home, TABLES + ([home_load.TABLE] if has_homes else []))
        self.cluster = Cluster(previous.binary, home)
        self.load, self.figures = Load([node.region for node in self.cluster.nodes], seed), Figures()
        self.play = Rolling(self.cluster, self.load, Witness(self.cluster, self.load), seed, self.figures)
        self.play.dials = dials.Dials(self.cluster.nodes, has_homes)
        self.mixture = Mixture(self.cluster, [previous, new], checks)
        self.steps: list[Step] = []

    def begin(self) -> None:
        self.play.begin()
        self.mixture.counters.begin()
        step = self.play.change(0, [], self.previous)
        self.tell(step, f"three regions of the {self.previous.name} program write and agree")

    def step(self, regions: list[str], to: Program, told: str, kill: bool = False) -> None:
        nodes = [self.cluster.named(region) for region in regions]
        step = self.play.change(len(self.steps) + 1, nodes, to, kill)
        self.steps.append(step)
        self.tell(step, told)

    def tell(self, step: Step, told: str) -> None:
        took = f", {step.down_ms / 1000:.1f} s without it, equal after {step.settled_ms / 1000:.1f} s" if step.region else ""
        self.checks.hold(not step.findings, f"{told}{took}: nothing lost, doubled or different")
        for finding in step.findings[:10]:
            print(f"       {finding.sort:<10} {finding.text}", flush=True)

    def everything(self) -> None:
        """All that was ever written. Stops one node."""
        findings = self.play.examiner.everything()
        kept = self.play.examiner.kept() + self.play.dials.kept()
        self.checks.hold(not findings, f"all {kept:,} keys hold what they should, in every region")
        # A primary of a release below level 12 stops without a handover, so a failover can discard its last writes.
        journals = self.play.examiner.seen
        unexplained = journals.unexplained(discarded_ranges(self.cluster, self.cluster.nodes[0]))
        self.checks.hold(not unexplained, f"the catalogue lists all {len(journals.emptied)} emptied entries as discarded")
        for finding in (findings + unexplained)[:10]:
            print(f"       {finding.sort:<10} {finding.text}", flush=True)

    def counts(self) -> dict[str, Any]:
        return {
            "writes_acknowledged": self.load.total(Fate.HELD),
            "writes_unknown": self.load.total(Fate.UNKNOWN),
            "quorum_reads": self.play.dials.fresh_reads(),
            "home_increments": self.play.dials.home_increments(),
            **self.play.examiner.counts(),
            "steps": [
                {"regions": step.region, "to": step.to, "down_ms": round(step.down_ms), "settled_ms": round(step.settled_ms)}
                for step in self.steps
            ],
        }

    def end(self) -> None:
        self.load.end()
        self.play.dials.end()
        self.cluster.end()


def rolled(world: World, home: Path) -> None:
    """A region at a time becomes new, goes back, and becomes new again."""
    world.begin()
    backup(world, home)
    *first, last = [node.name for node in world.cluster.nodes]
    for at, region in enumerate(first):
        world.step([region], world.new, f"{region} changes to the {world.new.name} program under load")
        world.mixture.look(f"{at + 1} of {len(first) + 1} are new")
    back = first[0]
    world.step([back], world.previous, f"{back} goes back to the {world.previous.name} program under load")
    world.mixture.look(f"{back} is back")
    world.step([back], world.new, f"{back} goes forward again")
    world.step([last], world.new, f"{last} changes as the last one, and nobody goes back from here")
    world.mixture.look("all are new", all_new=True)
    restored(world, home)
    world.everything()


def opened(world: World, home: Path) -> None:
    """All regions are killed under load and opened by the new program, all at once."""
    world.begin()
    everywhere = [node.name for node in world.cluster.nodes]
    world.step(everywhere, world.new, f"all regions are killed and opened by the {world.new.name} program", kill=True)
    world.mixture.look("opened by the new program", all_new=True)
    world.everything()


def backup(world: World, home: Path) -> None:
    """The previous program's, of its own node."""
    node = world.cluster.named(dials.HOLDERS[0])
    words = ["backup", "--region", node.name, "--at", url(node), "--to", str(home / "backups")]
    code, _, error = Lightcone(world.previous.binary).json(*words)
    world.checks.hold(code == 0, f"the {world.previous.name} program takes a backup {error.strip()}".rstrip())


def restored(world: World, home: Path) -> None:
    """By the new program; and it takes a backup of its own."""
    node = world.cluster.named(dials.HOLDERS[0])
    lightcone, place = Lightcone(world.new.binary), home / "from-backup"
    shutil.copytree(node.home, place, ignore=shutil.ignore_patterns("data", "*.log"))
    code, told, error = lightcone.json("restore", "--from", str(home / "backups"), "--config", str(place / "node.toml"))
    keys = told["keys"] if code == 0 else 0
    told_how = f"the {world.new.name} program restores that backup, {keys} keys {error.strip()}".rstrip()
    world.checks.hold(code == 0 and keys > 100, told_how)
    words = ["backup", "--region", node.name, "--at", url(node), "--to", str(home / "backups")]
    code, _, error = lightcone.json(*words)
    world.checks.hold(code == 0, f"and takes the next one beside it {error.strip()}".rstrip())


SCENARIOS = {"roll": rolled, "open": opened}


def main() -> int:
    options = arguments()
    # Whoever ends us ends the servers that we started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("out of time"))
    signal.alarm(options.seconds_max)
    told_to, sys.stdout = sys.stdout, sys.stderr if options.json == "-" else sys.stdout
    cluster.BASES = list(range(9400, 9500, 20))
    home = options.data.resolve()
    shutil.rmtree(home, ignore_errors=True)
    home.mkdir(parents=True)
    checks, figures, began = Checks(), {}, time.monotonic()
    new = Program("new", options.binary)
    open_stored_data(new, home, checks)
    for number, binary in enumerate([] if options.golden else options.previous):
        previous = Program("previous", binary)
        called = options.called[number] if number < len(options.called) else binary
        print(f"previous: {called} ({version(previous)}), new: {version(new)}", flush=True)
        (home / str(number)).mkdir()
        figures[called] = {name: play(name, scenario, home / str(number), previous, new, checks) for name, scenario in SCENARIOS.items()}
        show(figures[called])
        sharding.upgrade(binary, new.binary, home / str(number) / "sharding", checks)
        if not golden.has_handovers(binary):
            reinitialized.upgrade(previous, new, home / str(number) / "reinitialized", checks)
    seconds = round(time.monotonic() - began, 1)
    told = {"seconds": seconds, "passed": checks.passed, "failed": checks.failed, "releases": figures}
    write(told, options.json, told_to)
    print(checks.total(), flush=True)
    if checks.failed:
        print(f"data directories and logs are kept: {home}", flush=True)
        return 1
    shutil.rmtree(home)
    return 0


def open_stored_data(new: Program, home: Path, checks: Checks) -> None:
    """The part that needs no earlier program. Its two halves mostly wait, so they run side by side."""
    of_fixtures = Checks()
    with ThreadPoolExecutor() as pool:
        verified = pool.submit(fixtures.verify_all, new.binary, home / "fixtures", of_fixtures)
        golden.all_opened(new, home / "golden", checks)
        reinitialized.upgrade(None, new, home / "reinitialized", checks)
        verified.result()
    checks.passed += of_fixtures.passed
    checks.failed += of_fixtures.failed


def play(name: str, scenario: Any, home: Path, previous: Program, new: Program, checks: Checks) -> dict[str, Any]:
    print(f"-- {name}: {scenario.__doc__}", flush=True)
    world = None
    try:
        world = World(home / name, previous, new, checks, SEED)
        scenario(world, home / f"{name}-beside")
        return world.counts()
    except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
        traceback.print_exc(limit=-4, chain=False)
        checks.hold(False, f"{name}: broke off with {type(error).__name__}: {error}")
        return {}
    finally:
        if world:
            world.end()


def show(told: dict[str, Any]) -> None:
    """What was counted, in two columns."""
    for name in SCENARIOS:
        for what, number in told.get(name, {}).items():
            if what == "steps":
                for step in number:
                    print(f"  {step['regions']} -> {step['to']}: {step['down_ms']} ms, equal after {step['settled_ms']} ms")
            else:
                print(f"{name:<6}{what:<24}{number:>10,}", flush=True)


def version(program: Program) -> str:
    return subprocess.run([program.binary, "--version"], capture_output=True, text=True, timeout=10, check=False).stdout.strip()


def write(told: dict[str, Any], where: str | None, standard_output: Any) -> None:
    text = json.dumps(told, indent=2) + "\n"
    if where == "-":
        standard_output.write(text)
    elif where:
        Path(where).write_text(text)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the new lightcone")
    parser.add_argument("--previous", action="append", default=[], metavar="FILE", help="an earlier lightcone; may be repeated")
    parser.add_argument("--golden", action="store_true", help="only open golden/, which needs no previous one")
    parser.add_argument("--called", action="append", default=[], metavar="NAME", help="the name of each --previous in the output")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="recreated; kept if something failed")
    parser.add_argument("--json", nargs="?", const="-", metavar="FILE", help="all counts as JSON; without FILE on standard output")
    parser.add_argument("--seconds-max", type=int, default=3600, metavar="S", help="give up after this long (3600)")
    return parser.parse_args()


SEED = 20261121

if __name__ == "__main__":
    sys.exit(main())
