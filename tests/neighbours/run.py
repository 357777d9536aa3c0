"""The life of a region's second machine, as docs/operate/several-machines.md has it, in a cluster made by `lightcone cluster init`.

It joins beside the first one and gets the region's records from there. The first one is killed, which votes: the neighbour does from then on. The first one
comes back without its disk. Then most of the machines that vote die at once, and one of them is removed without a majority. At the end the machine that
began the cluster comes back without its disk, too.

Ends by itself; kills only what it started. Exit code 1 if a promise was broken; directories and logs are kept then."""

import argparse
import random
import shutil
import signal
import sys
import time
import traceback
from pathlib import Path

TESTS = Path(__file__).parents[1]
# Shared with the preset tests: clients, free ports and child processes.
sys.path[:0] = [str(TESTS), str(TESTS / "presets")]

import redis
from checks import Checks
from clients import Outcome, Told
from machine import TIMEOUT_S, Cluster, Machine
from polling import comes
from settling import settled


class Scenario:
    """Nodes 1, 2 and 3 are in three regions; node 4 is the neighbour of node 2."""

    def __init__(self, cluster: Cluster, checks: Checks) -> None:
        self.cluster, self.hold = cluster, checks.hold

    def tell(self, short: bool) -> None:
        self.three_regions()
        self.neighbour_joins()
        self.voter_is_killed()
        self.comes_back_without_disk()
        if not short:
            self.most_voters_are_lost()
        self.founder_comes_back_without_disk()
        self.ends_well()

    def three_regions(self) -> None:
        self.succeeds(self.cluster.begin(REGIONS[0]), "a cluster is made")
        self.starts(1)
        for region in REGIONS[1:]:
            self.succeeds(self.cluster.join(region, "a"), f"{region} joins")
            self.starts(len(self.cluster.machines))
        self.votes({1, 2, 3}, "one node of each region votes")

    def succeeds(self, told: Told, claim: str) -> None:
        """Without this step nothing that follows could hold."""
        if told.code != 0:
            raise RuntimeError(f"{claim}: {told}")
        self.hold(True, claim)

    def starts(self, number: int) -> None:
        machine = self.cluster.start(number)
        begun = time.monotonic()
        ready = comes(lambda: machine.takes_writes, TIMEOUT_S)
        self.hold(ready, f"node {number} in {machine.name} takes writes, {time.monotonic() - begun:.1f} s after it was started")

    def votes(self, wanted: set[int], claim: str) -> None:
        begun = time.monotonic()
        held = comes(lambda: self.cluster.voters() == wanted, TIMEOUT_S)
        self.hold(held, f"{claim}, after {time.monotonic() - begun:.1f} s: {sorted(self.cluster.voters())}")

    def neighbour_joins(self) -> None:
        first, second = self.cluster.machines[1], self.cluster.machines[2]
        fill(first)
        filled = comes(lambda: second.ask("DBSIZE") == KEYS, TIMEOUT_S)
        self.hold(filled, f"{second.name} has {second.ask('DBSIZE'):,} records from {first.name}")
        self.succeeds(self.cluster.join(second.name, "b"), f"{second.name} is invited again, and a second machine joins")
        self.gets_records_from(4, 2)
        zones = comes(lambda: self.zones(first, second.name) == {2: "a", 4: "b"}, TIMEOUT_S)
        self.hold(zones, f"`region list` names their zones: {self.zones(first, second.name)}")
        self.votes({1, 2, 3}, "it has no vote of its own")

    def gets_records_from(self, number: int, giver: int) -> None:
        """A node without records refuses clients until it has them, so none ever misses one."""
        self.cluster.start(number)
        self.gets_records(number)
        machine = self.cluster.machines[number]
        others = [other for other in self.cluster.machines.values() if other.number not in (number, giver)]
        near = machine.received_from(self.cluster.machines[giver])
        far = sum(machine.received_from(other) for other in others)
        self.hold(near > 4 * far, f"they came from its neighbour, node {giver}: {near:,} bytes, and {far:,} from other regions")

    def gets_records(self, number: int) -> None:
        machine, last = self.cluster.machines[number], f"key:{KEYS - 1}"
        missed: list[Outcome] = []

        def is_ready() -> bool:
            outcome = machine.attempt("GET", last)
            if outcome.ok and outcome.reply is None:
                missed.append(outcome)
            return machine.takes_writes

        ready = comes(is_ready, TIMEOUT_S)
        count = machine.ask("DBSIZE") if ready else 0
        self.hold(ready and count >= KEYS, f"node {number} takes clients with {count:,} records")
        self.hold(not missed, f"and refused them before: {len(missed)} found none")

    def zones(self, asked: Machine, region: str) -> dict[int, str]:
        listed = asked.cli("region", "list").json["regions"]
        nodes = next(each["nodes"] for each in listed if each["name"] == region)
        return {node["node_id"]: node["zone"] for node in nodes}

    def voter_is_killed(self) -> None:
        """Clients of its region go on at the neighbour, which also votes for the region soon."""
        neighbour, refused, count = self.cluster.machines[4], [], 0
        self.cluster.kill(2)

        def is_replaced() -> bool:
            nonlocal count
            outcome, count = neighbour.attempt("SET", f"meanwhile:{count}", "1"), count + 1
            refused.extend([] if outcome.ok else [outcome])
            return self.cluster.voters() == {1, 3, 4}

        begun = time.monotonic()
        held = comes(is_replaced, TIMEOUT_S)
        self.hold(held, f"node 2 is killed, and its neighbour votes in its place after {time.monotonic() - begun:.1f} s")
        self.hold(not refused, f"which took all {count} writes meanwhile{''.join(map(str, refused[:1]))}")
        # Node 1 is the only one left that voted before: without the neighbour's vote nothing could be committed.
        self.cluster.kill(3)
        told = self.declares("counted")
        self.hold(told, "its vote counts: a table is declared while node 3 is dead, too")
        self.starts(3)

    def declares(self, table: str) -> bool:
        """A group that has just lost its leader cannot commit changes for a moment."""
        return comes(lambda: self.cluster.machines[1].cli("table", "create", table).code == 0, TIMEOUT_S)

    def comes_back_without_disk(self) -> None:
        self.cluster.machines[2].lose_disk()
        told = self.cluster.machines[1].cli("region", "renew-node", "2")
        self.succeeds(told, "node 2 has lost its disk, and may be reinitialized")
        self.gets_records_from(2, 4)

    def founder_comes_back_without_disk(self) -> None:
        """Its configuration names no other node, and it is the only one of its region."""
        founder = self.cluster.machines[1]
        self.cluster.kill(1)
        founder.lose_disk()
        self.cluster.start(1)
        comes(lambda: founder.http("GET", "/health").status, TIMEOUT_S)
        # Long enough to begin a cluster of its own.
        until, outcomes = time.monotonic() + 8, []
        while time.monotonic() < until:
            outcomes += [founder.attempt("GET", "key:1"), founder.attempt("SET", "astray", "1")]
            time.sleep(0.1)
        answered = [str(outcome) for outcome in outcomes if outcome.ok]
        self.hold(not answered, f"node 1 has lost its disk, too, is started, and waits: {(answered or outcomes)[-1]}")
        self.succeeds(self.cluster.machines[3].cli("region", "renew-node", "1"), "another node allows it to be reinitialized")
        self.gets_records(1)
        held = comes(lambda: 1 in self.cluster.voters(), TIMEOUT_S)
        self.hold(held, f"it votes again: {sorted(self.cluster.voters())}")

    def most_voters_are_lost(self) -> None:
        left, lost = self.cluster.machines[1], "4"
        self.cluster.kill(3, 4)
        words = ["region", "remove-node", lost, "--without-majority", "--cluster", "shop"]
        refused: list[str] = []

        def is_removed() -> bool:
            told = left.cli(*words)
            refused.extend([str(told)] if told.code else [])
            return told.code == 0

        # As long as the dead nodes may be a moment late only, they count as present.
        removed = comes(is_removed, TIMEOUT_S)
        self.hold(
            removed, f"nodes 3 and 4 are killed; 4 is removed without a majority{': ' + refused[-1] if not removed else ''}"
        )
        outcomes = [self.cluster.machines[number].attempt("SET", f"left:{number}", "1") for number in (1, 2)]
        self.hold(all(outcome.ok for outcome in outcomes), f"clients of nodes 1 and 2 go on: {', '.join(map(str, outcomes))}")
        self.hold(self.declares("again"), "tables can be declared again")
        self.starts(3)
        self.votes({1, 2, 3}, "node 3 comes back and votes")

    def ends_well(self) -> None:
        running = [self.cluster.machines[number] for number in sorted(self.cluster.running)]
        equal, told = settled([machine.region for machine in running], TIMEOUT_S)
        self.hold(equal, f"nodes {', '.join(str(machine.number) for machine in running)} hold the same: {told}")
        errors = self.cluster.errors()
        self.hold(not errors, f"no node logged an error{': ' + errors[0] if errors else ''}")


def fill(machine: Machine) -> None:
    """Writes records that no compression makes small."""
    values = random.Random(1)
    with redis.Redis(port=machine.region.resp_port).pipeline(transaction=False) as writes:
        for number in range(KEYS):
            writes.set(f"key:{number}", values.randbytes(60).hex())
        writes.execute()


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    checks = Checks()
    with Cluster(options.binary, options.data.resolve()) as cluster:
        try:
            Scenario(cluster, checks).tell(options.short)
        except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
            traceback.print_exc(limit=-4, chain=False)
            checks.hold(False, f"the test stopped with {type(error).__name__}: {error}")
    return checks.finish(options.data)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument(
        "--data", type=Path, required=True, metavar="DIR", help="where the cluster is; what is there is removed"
    )
    parser.add_argument("--short", action="store_true", help="without the loss of most voters")
    return parser.parse_args()


REGIONS = ["us-east", "eu-west", "ap-south"]
KEYS = 20_000

if __name__ == "__main__":
    sys.exit(main())
