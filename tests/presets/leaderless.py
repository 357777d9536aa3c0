"""Preset leaderless: W regions hold a write, R answer a read, W + R > N, so a read meets every acknowledged write."""

from clients import Endpoints
from numbered import Reader, Writer, start_all
from scene import Scenario, example


class Leaderless(Scenario):
    name = "leaderless"

    def declare(self) -> None:
        self.scene.declare("orders", "--preset", self.name)

    def before(self) -> None:
        told = self.scene.regions[0].table("orders")["explanation"]
        n, w, r = told["regions"], told["write_acks"], told["read_answers"]
        tolerated = (told["failures_write"], told["failures_read"])
        held = told["overlap"] and w + r > n == 3 and tolerated == (n - w, n - r)
        self.hold(held, f"table show: N={n} W={w} R={r}, W + R > N: {told['overlap']}, regions that may be lost {tolerated}")
        self.watch(max(self.scene.regions, key=self.head_start_ms), "orders:before")
        self.judge(None, "while all is well")

    def head_start_ms(self, endpoints: Endpoints) -> float:
        """How long after an acknowledgement the farthest region still lacks the write. A read there must find it elsewhere."""
        farthest = max(self.scene.rtt_ms(endpoints, other) for other in self.scene.others(endpoints))
        return farthest / 2 - self.scene.nearest_rtt_ms(endpoints, 1)

    def watch(self, writer: Endpoints, key: str) -> None:
        """One region writes numbers, all read them."""
        self.writer = Writer(writer, key)
        self.readers = [Reader(endpoints, key) for endpoints in self.scene.regions]
        start_all(self.writer, self.readers)

    def judge(self, alone: Endpoints | None, when: str) -> None:
        for each in (self.writer, *self.readers):
            each.end()
        claim = f"{len(self.writer.numbers)} of {self.writer.last} writes of {self.writer.endpoints.name} acknowledged {when}"
        self.hold(len(self.writer.numbers) == self.writer.last > 0, f"{claim}{example(self.writer.refusals)}")
        for reader in self.readers:
            self.is_regular(reader, reader.endpoints is alone)

    def before_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.watch(others[0], "orders:count")

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        wrote, read = alone.attempt("SET", "orders:alone", "kept"), alone.attempt("GET", "orders:count")
        held = wrote.refused_as("NOACK") and "1 of the 2 regions" in wrote.error
        self.hold(held, f"cut off, {alone.name} writes: {wrote}")
        held = read.refused_as("NOQUORUM") and all(endpoints.name in read.error for endpoints in others)
        self.hold(held, f"cut off, {alone.name} reads: {read}")
        wrote, read = alone.record("PUT", "orders", "http", {"value": "kept"}), alone.record("GET", "orders", "http")
        codes = (wrote.status, wrote.body["code"], read.status, read.body["code"])
        self.hold(codes == (504, "no_ack", 503, "no_quorum"), f"the same over HTTP: {codes}")
        self.go_on(others)

    def go_on(self, others: list[Endpoints]) -> None:
        for endpoints in others:
            wrote, read = endpoints.attempt("SET", f"orders:{endpoints.name}", "1"), endpoints.attempt("GET", f"orders:{endpoints.name}")
            self.hold(wrote.ok and read.reply == "1", f"{endpoints.name}, with one other region, writes: {wrote}, reads: {read}")

    def after_heal(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.judge(alone, "through the cut")
        for key in ("orders:alone", "orders:http"):
            self.hold(*self.scene.same_everywhere("GET", key, wanted="kept"))

    def is_regular(self, reader: Reader, was_alone: bool) -> None:
        """Each answer has every write that was acknowledged before the read began."""
        wrong = reader.too_old(self.writer, 0)
        refused = len(reader.looks) - len(reader.answered())
        as_told = refused == len(reader.refused("NOQUORUM")) and (refused > 0) == was_alone
        told = f"{reader.endpoints.name}: {len(reader.answered())} reads, {len(wrong)} missed an acknowledged write"
        self.hold(not wrong and as_told and reader.answered(), f"{told}, {refused} found no quorum{example(wrong)}")

    def during_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.go_on(others)

    def after_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.go_on([dead])
