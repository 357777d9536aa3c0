"""The catalogue: changes go to every region, and no table waits for them, whoever is cut off or dead."""

import http.client
import json
import threading
import time

from clients import Endpoints
from numbered import Endless
from polling import TIMEOUT_S, comes
from scene import Scenario, Scene, example


class Probe(Endless):
    """A local write and read again and again: tables must not feel the catalogue."""

    def __init__(self, endpoints: Endpoints) -> None:
        super().__init__(pause_s=0.01)
        self.endpoints = endpoints
        self.client = endpoints.client()
        self.took: list[float] = []
        self.errors: list[str] = []
        self.number = 0

    def once(self) -> None:
        self.number += 1
        key = f"geode:probe-{self.endpoints.name}"
        wrote, read = self.client.attempt("SET", key, self.number), self.client.attempt("GET", key)
        self.took += [wrote.took_ms, read.took_ms]
        if not wrote.ok or read.reply != str(self.number):
            self.errors.append(f"write {wrote}, read {read}")


class Watch(threading.Thread):
    """Asks one region for a table until it shows this version."""

    def __init__(self, endpoints: Endpoints, table: str, version: int) -> None:
        super().__init__(daemon=True)
        self.endpoints, self.path, self.version = endpoints, f"/v1/tables/{table}", version
        self.seen: float | None = None

    def run(self) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        connection = http.client.HTTPConnection("127.0.0.1", self.endpoints.region.http_port, timeout=TIMEOUT_S)
        while self.seen is None and time.monotonic() < deadline:
            connection.request("GET", self.path)
            told = json.load(connection.getresponse())
            if told.get("version", 0) >= self.version:
                self.seen = time.monotonic()
            time.sleep(0.003)
        connection.close()


class Catalogue(Scenario):
    name = "catalogue"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self.probes: list[Probe] = []

    def declare(self) -> None:
        self.scene.declare("changing", "--preset", "crdt")

    def before(self) -> None:
        """Changed from each region in turn, looked at in all."""
        took = []
        for number in range(CHANGES):
            endpoints = self.scene.regions[number % len(self.scene.regions)]
            took.append(self.visible_after_ms(endpoints, 1100 + number))
        largest = max(self.scene.rtts.values())
        goal = 2 * largest + 100
        missing = took.count(None)
        times = [one for one in took if one is not None]
        figure = self.scene.figures.add("catalogue change visible everywhere", times, f"<= {goal:.0f}")
        told = f"{CHANGES} changes were visible in every region, {missing} were not; after {figure.p50:.0f} ms at the median"
        self.hold(not missing, told)

    def visible_after_ms(self, endpoints: Endpoints, wait_ms: int) -> float | None:
        version = endpoints.table("changing")["version"] + 1
        watches = [Watch(other, "changing", version) for other in self.scene.regions]
        for watch in watches:
            watch.start()
        start = time.monotonic()
        changed = endpoints.http("PATCH", "/v1/tables/changing", {"wait_ms": wait_ms, "expect_version": version - 1})
        for watch in watches:
            watch.join()
        seen = [watch.seen for watch in watches if watch.seen is not None]
        return (max(seen) - start) * 1000 if changed.status == 200 and len(seen) == len(watches) else None

    def before_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.begin(self.scene.regions)

    def before_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.begin(others)

    def begin(self, regions: list[Endpoints]) -> None:
        self.probes = [Probe(endpoints) for endpoints in regions]
        for probe in self.probes:
            probe.start()

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        """`alone` led the catalogue."""
        self.changed_by(others, alone, 2001)
        before = alone.table("changing")
        refused = alone.cli("table", "alter", "changing", "--wait-ms", "2999")
        self.hold(refused.code != 0, f"a change asked in {alone.name}, cut off: {refused}")
        probe = next(probe for probe in self.probes if probe.endpoints is alone)
        wanted = probe.number + 10
        self.hold(comes(lambda: probe.number >= wanted), f"{alone.name} executes local commands while it has no leader")
        still = alone.table("changing")
        self.hold(still["version"] == before["version"], f"{alone.name} goes on with version {still['version']}")

    def changed_by(self, others: list[Endpoints], without: Endpoints, wait_ms: int) -> None:
        """The rest of the regions choose a leader and change a table."""
        start = time.monotonic()
        comes(lambda: self.scene.leader(others[:1]) in others)
        told = others[0].cli("table", "alter", "changing", "--wait-ms", str(wait_ms))
        took_s = time.monotonic() - start
        self.wait_ms = wait_ms
        shown = comes(lambda: all(self.shows(endpoints) for endpoints in others))
        claim = f"without {without.name}, which led, {others[0].name} changes a table in {took_s:.1f} s"
        self.hold(told.code == 0 and shown, claim if told.code == 0 else f"{claim}: {told}")

    def shows(self, endpoints: Endpoints) -> bool:
        return endpoints.table("changing")["policy"]["wait_ms"] == self.wait_ms

    def after_heal(self, alone: Endpoints, others: list[Endpoints]) -> None:
        self.arrives(alone, "cut")

    def arrives(self, back: Endpoints, trouble: str) -> None:
        """This includes the requests that the region received while it was unreachable: each is committed everywhere or nowhere."""
        start = time.monotonic()

        def equal() -> bool:
            told = [endpoints.table("changing") for endpoints in self.scene.regions]
            return len({(table["version"], table["policy"]["wait_ms"]) for table in told}) == 1

        same = comes(equal)
        for probe in self.probes:
            probe.end()
        told = f"{back.name} has the change that it missed, and all are equal, {time.monotonic() - start:.1f} s later"
        self.hold(same and back.table("changing")["policy"]["wait_ms"] in (self.wait_ms, 2999), told)
        for probe in self.probes:
            figure = self.scene.figures.add(f"local write or read in {probe.endpoints.name} through the {trouble}", probe.took)
            told = f"{len(probe.took)} local commands throughout, p99 {figure.p99:.1f} ms, {len(probe.errors)} failed"
            self.hold(not probe.errors, f"{probe.endpoints.name}: {told}{example(probe.errors)}")

    def during_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.changed_by(others, dead, 2002)

    def after_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        self.arrives(dead, "kill")


CHANGES = 12
