"""Bad input: a clear error at once, and nothing is half done. Then a write over HTTP, right and wrong."""

from checks import Checks
from clients import Outcome
from three_regions import EAST, HOME, WEST, ThreeRegions


class Refusals:
    """A table whose keys name their home, and wrong requests about it in one region."""

    def __init__(self, checks: Checks, world: ThreeRegions) -> None:
        self.hold, self.world = checks.hold, world
        self.doors = world.doors[WEST]

    def tell(self) -> None:
        self.world.declare(TABLE, "--home", "segment(2)", "--ack-timeout-ms", str(WAIT_MS), "--wait-ms", str(WAIT_MS))
        written = [self.doors.attempt("SET", f"{TABLE}:{name}:1", name) for name in self.world.doors]
        told = ", ".join(map(str, written))
        self.hold(all(outcome.ok for outcome in written), f"{self.doors.name} writes a key of each home: {told}")
        self.over_http()
        self.keys()
        self.dials()

    def keys(self) -> None:
        """What no single region can decide or tell."""
        before = self.digests()
        one, other = f"{TABLE}:{HOME}:2", f"{TABLE}:{EAST}:2"
        for code, why, words in [
            ("", "'mars' is not a region", ["SET", f"{TABLE}:mars:1", "x"]),
            ("", "no home", ["SET", TABLE + ":", "x"]),
            ("CROSSHOME", "must have the same primary", ["MSET", one, "a", other, "b"]),
            ("CROSSHOME", "must have the same primary", ["DEL", f"{TABLE}:{HOME}:1", f"{TABLE}:{EAST}:1"]),
            ("CROSSHOME", "must have the same primary", ["EVAL", f"return redis.call('SET', '{other}', 1)", "1", f"{TABLE}:{WEST}:2"]),
            ("CROSSHOME", "tables with a home", ["FLUSHALL"]),
            ("", "keys are in tables with a home", ["WITH", "READ", "strong", "GET", "nowhere:1"]),
        ]:
            self.refused(" ".join(words), self.doors.attempt(*words), code, why)
        with self.doors.client() as client:
            for words in ["MULTI"], ["SET", one, "a"], ["SET", other, "b"]:
                client.ask(*words)
            self.refused("EXEC of both", client.attempt("EXEC"), "CROSSHOME", "must have the same primary")
        self.hold(self.digests() == before, "no region has changed a record")

    def refused(self, what: str, outcome: Outcome, code: str, why: str) -> None:
        held = outcome.error.startswith(code) and why in outcome.error and outcome.took_ms < WAIT_MS
        self.hold(held, f"{what}: {outcome}")

    def digests(self) -> set[str]:
        """What all regions hold, once they agree."""
        agreed, state = self.world.settled()
        return {doors.region.status()["digest"] for doors in self.world.doors.values()} if agreed else {state}

    def dials(self) -> None:
        """Homes that cannot be."""
        tables = self.doors.cli("table", "list").out
        for why, words in [
            ("no region mars", ["table", "create", "lost", "--home", "mars"]),
            ("does not say which region", ["table", "create", "lost", "--writers", "home"]),
            ("cannot be used with", ["table", "create", "lost", "--home", HOME, "--writers", "any"]),
            ("strong needs one decider", ["table", "create", "lost", "--writers", "any", "--read", "strong"]),
            ("only a table with a home", ["table", "create", "lost", "--writers", "any", "--failover", "auto"]),
            ("no region mars", ["table", "create", "lost", "--home", HOME, "--successors", "mars"]),
            ("cannot be used with", ["table", "create", "lost", "--home", HOME, "--failover", "manual", "--successors", WEST]),
            ("unknown setting", ["table", "create", "lost", "--home", HOME, "--failover", "soon"]),
            ("no region mars", ["home", "move", TABLE, "--to", "mars"]),
            ("no table", ["home", "move", "lost", "--to", HOME]),
            ("is reachable", ["home", "take", TABLE, "--from", HOME, "--to", WEST]),
            ("no table", ["home", "take", "lost", "--to", WEST]),
            ("no stranded write has the id 9-9", ["stranded", "replay", "9-9"]),
            ("mars", ["rpo", "mars"]),
        ]:
            told = self.doors.cli(*words)
            held = told.code != 0 and why in told.error and told.took_ms < WAIT_MS
            self.hold(held, f"`lightcone {' '.join(words)}`: {told}")
        self.hold(self.doors.cli("table", "list").out == tables, "no table has come or changed")

    def over_http(self) -> None:
        """One region writes what another one decides, and is refused what none does."""
        added = self.doors.http("POST", f"/v1/tables/{TABLE}/records/{HOME}:hits/increment", {"by": 2})
        at_home = self.world.doors[HOME].ask("GET", f"{TABLE}:{HOME}:hits")
        self.hold(added.status == 200 and at_home == "2", f"an increment over HTTP: {added}, and {HOME} has {at_home}")
        wrong = self.doors.record("PUT", TABLE, "mars:1", {"value": "x"})
        held = wrong.status == 400 and "'mars' is not a region" in wrong.body["detail"] and wrong.took_ms < WAIT_MS
        self.hold(held, f"a key without a home over HTTP: {wrong}")


TABLE = "users"
# An answer that comes sooner has not waited for another region until the time was up, however slow the machine is.
WAIT_MS = 30_000
