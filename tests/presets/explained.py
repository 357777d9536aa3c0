"""What `table show` says about a table against what clients measure: latencies, and what it does when regions are lost."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from clients import Endpoints, Outcome
from figures import Figure
from polling import comes
from scene import Scenario

# Tables of other scenarios, and one that every region must hold; with their names in the measurements.
TABLES = {
    "geode": "full-geode",
    "tally": "crdt",
    "wishes": "siblings",
    "orders": "leaderless",
    "sure": "ack=all",
    "fresh": "bounded",
}


class Explained(Scenario):
    name = "table show"

    def declare(self) -> None:
        self.scene.declare("sure", "--ack", "all")

    def before(self) -> None:
        for table, preset in TABLES.items():
            with ThreadPoolExecutor(len(self.scene.regions)) as pool:
                samples = list(pool.map(lambda endpoints, table=table: measured(endpoints, table), self.scene.regions))
            for endpoints, (writes, reads) in zip(self.scene.regions, samples, strict=True):
                self.agrees(endpoints, table, "write", self.scene.figures.add(f"{preset} write in {endpoints.name}", writes))
                figure = self.scene.figures.add(f"{preset} read in {endpoints.name}", reads, self.read_goal(endpoints, preset))
                self.agrees(endpoints, table, "read", figure)

    def read_goal(self, endpoints: Endpoints, preset: str) -> str:
        if preset != "leaderless":
            return ""
        return f"p50 <= {self.scene.nearest_rtt_ms(endpoints, 1) + 2:.1f}"

    def agrees(self, endpoints: Endpoints, table: str, kind: str, figure: Figure) -> None:
        """Neither the clients nor the node measure less than light needs, and the node's estimate is the emulated round trip
        to the last region that the command needs."""

        def estimate() -> tuple[float, float | None, float]:
            told = endpoints.table(table)["explanation"]
            floor = next(row for row in told["floors"] if row["region"] == endpoints.name)
            needed = told["write_acks" if kind == "write" else "read_answers"]
            return floor[f"{kind}_floor_ms"], floor[f"{kind}_measured_ms"], self.scene.nearest_rtt_ms(endpoints, needed - 1)

        def is_right() -> bool:
            least, told, emulated = estimate()
            return told is not None and least <= min(told, figure.p50) and abs(told - emulated) <= SLACK_MS + emulated * SLACK_PART

        held = comes(is_right)
        least, told, emulated = estimate()
        claim = f"{table}: {kind} in {endpoints.name} {figure.p50:.1f} ms at the median, by light {least}, by round trips {told}"
        self.hold(held and figure.p50 >= emulated * (1 - SLACK_PART), claim)

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        """Two regions are lost to the one, one to the two. Whether they go on is what `table show` says."""
        for table in TABLES:
            told = others[0].table(table)["explanation"]
            for endpoints, lost in ((alone, 2), (others[0], 1)):
                self.as_told(endpoints, table, lost, told)
        told = alone.table("geode")["explanation"]
        held = (told["rpo_writes"] or 0) > 0 and str(told["rpo_writes"]) in told["rpo"]
        self.hold(held, f"RPO of geode in {alone.name}, cut off: {told['rpo']}")
        told = alone.table("sure")["explanation"]
        self.hold(told["rpo_writes"] == 0, f"RPO of sure in {alone.name}: {told['rpo']}")

    def as_told(self, endpoints: Endpoints, table: str, lost: int, told: dict[str, Any]) -> None:
        key = f"{table}:told-{endpoints.name}"
        command = ("INCRBY", key, 1) if table == "tally" else ("SET", key, "1")
        wrote, read = endpoints.attempt(*command), endpoints.attempt("GET", key)
        should = (told["failures_write"] >= lost, told["failures_read"] >= lost)
        words = {True: "goes on", False: "stops"}
        claim = f"{table} with {lost} regions lost: writing {words[should[0]]} and reading {words[should[1]]} in {endpoints.name}"
        available = told["pacelc"].startswith("PA") or lost < 2 or not (wrote.ok and read.ok)
        held = (wrote.ok, read.ok) == should and available
        self.hold(held, f"{claim}, {told['pacelc']}" + ("" if held else f": write {wrote}, read {read}"))

    def afterwards(self) -> None:
        """Nobody writes any more, so no write is in one region only."""
        for endpoints in self.scene.regions:
            held = comes(lambda endpoints=endpoints: endpoints.table("geode")["explanation"]["rpo_writes"] == 0)
            told = endpoints.table("geode")["explanation"]
            self.hold(held, f"RPO of geode in {endpoints.name}: {told['rpo']}; {told['wan_bytes_per_write']} WAN bytes per write")


def measured(endpoints: Endpoints, table: str) -> tuple[list[float], list[float]]:
    """Times of writes and of reads, one after the other, ms. Each as a session of its own, so that none waits for another."""
    writes, reads = [], []
    with endpoints.client() as client:
        for number in range(SAMPLES):
            key = f"{table}:measured-{endpoints.name}"
            command = ("INCRBY", key, 1) if table == "tally" else ("SET", key, number)
            writes.append(took(client.attempt(*command)))
            client.ask("SESSION", "RESET")
            reads.append(took(client.attempt("GET", key)))
    return writes, reads


def took(outcome: Outcome) -> float:
    if outcome.error:
        raise RuntimeError(f"measuring: {outcome}")
    return outcome.took_ms


SAMPLES = 25
# How close a node's measured round trip must come to the emulated one; less than the difference between two distances.
SLACK_MS = 25.0
SLACK_PART = 0.2
