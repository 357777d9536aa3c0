"""read = bounded(500ms): served here while that is known to hold, refused when it is not, never silently older."""

import time

from clients import Endpoints
from numbered import Reader, Writer, start_all
from polling import comes
from scene import Scenario, Scene, example


class Bounded(Scenario):
    name = "bounded"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self.watchers: list[Writer | Reader] = []

    def declare(self) -> None:
        self.scene.declare("fresh", "--preset", "crdt", "--read", f"bounded({BOUND_MS}ms)")

    def before(self) -> None:
        self.scene.regions[0].ask("SET", "fresh:there", "1")
        self.hold(*self.scene.same_everywhere("GET", "fresh:there", wanted="1"))
        for endpoints in self.scene.regions:
            self.is_served_here(endpoints)

    def is_served_here(self, endpoints: Endpoints) -> None:
        """Many reads, at least: how old a region is goes up and down between heartbeats."""
        ages: list[int] = []
        with endpoints.client() as client:

            def has_enough() -> bool:
                outcome, receipt = client.attempt("GET", "fresh:there"), client.receipt()
                if outcome.ok and receipt["regions"] == [endpoints.name]:
                    ages.append(receipt["staleness-ms"])
                return len(ages) >= READS

            held = comes(has_enough)
        oldest = max(ages, default=0)
        self.hold(held and oldest <= BOUND_MS, f"{endpoints.name} answered {len(ages)} reads locally, at most {oldest} ms old by their receipts")

    def before_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.writer = Writer(others[0], "fresh:count")
        self.readers = [Reader(endpoints, "fresh:count") for endpoints in self.scene.regions]
        start_all(self.writer, self.readers)

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        # All regions that it cannot hear are older than the bound by now, by its own account.
        time.sleep(BOUND_MS / 1000)
        outcome = alone.attempt("GET", "fresh:there")
        named = all(endpoints.name in outcome.error for endpoints in others) and "ms" in outcome.error
        self.hold(outcome.refused_as("STALE") and named, f"cut off, {alone.name} reads: {outcome}")
        answer = alone.record("GET", "fresh", "there")
        self.hold((answer.status, answer.body["code"]) == (503, "stale"), f"the same over HTTP: {answer}")
        wrote = alone.attempt("SET", "fresh:alone", "1")
        self.hold(wrote.ok, f"cut off, {alone.name} still writes: {wrote}")

    def after_heal(self, alone: Endpoints, others: list[Endpoints]) -> None:
        for each in (self.writer, *self.readers):
            each.end()
        for reader in self.readers:
            wrong = reader.too_old(self.writer, BOUND_MS / 1000)
            stale = len(reader.refused("STALE"))
            told = f"{len(reader.answered())} reads through the cut, {len(wrong)} silently older than {BOUND_MS} ms"
            held = not wrong and reader.answered() and (reader.endpoints != alone or stale > 0)
            self.hold(held, f"{reader.endpoints.name}: {told}, {stale} said STALE{example(wrong)}")

    def during_lonely_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """Nobody told it anything since it began: how old it is, is unknown, which is never 0."""
        outcome = dead.attempt("GET", "fresh:there")
        held = outcome.refused_as("STALE") and outcome.error.count("unknown") == len(others)
        self.hold(held, f"started again while it is cut off, {dead.name} reads: {outcome}")
        with dead.client() as client:
            read, receipt = client.attempt("WITH", "READ", "eventual", "GET", "fresh:there"), client.receipt()
        held = read.reply == "1" and receipt["staleness-ms"] is None
        self.hold(held, f"and with read eventual: {read}, staleness {receipt['staleness-ms']} by its receipt")


BOUND_MS = 500
READS = 25
