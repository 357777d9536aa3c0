"""Policies change while tables are written to: nothing acknowledged is lost, and nothing is collapsed unasked."""

import time

from clients import Endpoints, Told
from numbered import Endless
from polling import comes
from scene import Scenario, Scene, example, refusal


class Flow(Endless):
    """Writes a new key each time, and keeps each write's receipt."""

    def __init__(self, endpoints: Endpoints, table: str) -> None:
        super().__init__(pause_s=0.01)
        self.endpoints, self.table = endpoints, table
        self.client = endpoints.client()
        self.acknowledged: dict[str, str] = {}
        self.levels: list[tuple[str, int]] = []
        self.errors: list[str] = []
        self.last = 0

    def once(self) -> None:
        self.last += 1
        key = f"{self.table}:{self.endpoints.name}:{self.last}"
        outcome = self.client.attempt("SET", key, self.last)
        if not outcome.ok:
            self.errors.append(outcome.error)
            return
        self.acknowledged[key] = str(self.last)
        receipt = self.client.receipt()
        self.levels.append((receipt["ack"], receipt["held-by"]))

    def levels_in_order(self) -> list[str]:
        """Each once, as they came."""
        names = [level for level, _ in self.levels]
        return [name for place, name in enumerate(names) if place == 0 or names[place - 1] != name]


class AckChange(Scenario):
    name = "ack change"

    def declare(self) -> None:
        self.scene.declare("flow", "--ack", "local")

    def afterwards(self) -> None:
        flows = [Flow(endpoints, "flow") for endpoints in self.scene.regions]
        for flow in flows:
            flow.start()
        for place, ack in enumerate(ACKS[1:]):
            await_level(flows, ACKS[place])
            endpoints = self.scene.regions[place]
            told = endpoints.cli("table", "alter", "flow", "--ack", ack, "--expect-version", str(place + 1))
            self.hold(told.code == 0, f"{endpoints.name} changes ack to {ack}: {version(told)}")
        await_level(flows, ACKS[-1])
        for flow in flows:
            flow.end()
        for flow in flows:
            self.flowed(flow)
        arrived(self, flows)
        self.is_in_history()

    def flowed(self, flow: Flow) -> None:
        """No error, every level in its turn, and each write held by as many regions as its own level asks for."""
        needs = {"local": 1, "majority": 2, "all": 3}
        short = [level for level in flow.levels if level[1] < needs.get(level[0], 99)]
        claim = f"{flow.endpoints.name}: {len(flow.acknowledged)} of {flow.last} writes acknowledged, {len(short)} held by too few"
        levels = flow.levels_in_order()
        held = not flow.errors and not short and levels == list(ACKS)
        self.hold(held, f"{claim}; levels in order {' '.join(levels)}{example(flow.errors)}")

    def is_in_history(self) -> None:
        first = self.scene.regions[0]
        history = first.cli("table", "history", "flow").json["history"]
        kept = [(entry["version"], entry["policy"]["ack"]) for entry in history]
        self.hold(kept == list(enumerate(ACKS, start=1)), f"table history: {kept}")
        stale = first.cli("table", "alter", "flow", "--ack", "all", "--expect-version", "1")
        self.hold(refusal(stale, "version 4"), f"a change that expects version 1 is refused: {stale}")


class Collapse(Scenario):
    name = "collapse"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self.keys = [f"drain:{number}" for number in range(KEYS)]

    def declare(self) -> None:
        self.scene.declare("drain", "--preset", "siblings")

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        """The later one wins, so the two must not fall into one millisecond, in which the regions' ids would break the tie."""
        for key in self.keys:
            others[0].ask("SET", key, "there")
            time.sleep(APART_S)
            alone.ask("SET", key, "here")

    def afterwards(self) -> None:
        """Refused with counts, shown with counts, done when it is agreed to; under load."""
        first, second, third = self.scene.regions
        flows = [Flow(endpoints, "drain") for endpoints in self.scene.regions]
        for flow in flows:
            flow.start()
        refused = first.cli("table", "alter", "drain", "--merge", "lww")
        self.hold(refusal(refused, f"{KEYS} keys, {KEYS} values", "--collapse"), f"siblings -> lww: {refused}")
        dry = second.cli("table", "alter", "drain", "--merge", "lww", "--dry-run")
        counted = dry.json.get("would_collapse", {}) if dry.code == 0 else {}
        both = len(third.ask("SIBLINGS", self.keys[0])[1])
        held = (counted.get("keys"), counted.get("values"), both) == (KEYS, KEYS, 2)
        self.hold(held, f"the dry run counts {counted} and leaves {both} siblings")
        done = third.cli("table", "alter", "drain", "--merge", "lww", "--collapse")
        self.hold(done.code == 0, f"with --collapse in {third.name}: {version(done)}")
        await_level(flows, "local")
        for flow in flows:
            flow.end()
            told = f"{flow.endpoints.name}: {len(flow.acknowledged)} writes meanwhile, {len(flow.errors)} refused"
            self.hold(not flow.errors, f"{told}{example(flow.errors)}")
        self.is_collapsed()
        arrived(self, flows)

    def is_collapsed(self) -> None:
        """One value of each key everywhere, the other in every ledger, and the change in the history."""
        one = comes(
            lambda: all(len(endpoints.ask("SIBLINGS", key)[1]) == 1 for endpoints in self.scene.regions for key in self.keys)
        )
        self.hold(one, f"the {KEYS} keys have one value in every region")
        for endpoints in self.scene.regions:
            values = {endpoints.ask("GET", key) for key in self.keys}
            losses = [loss for loss in self.scene.conflicts(endpoints, "drain") if loss["rule"] == "collapse"]
            lost = {loss["key"]: loss["loser"]["value"] for loss in losses}
            held = values == {"here"} and lost == dict.fromkeys(self.keys, "there")
            self.hold(held, f"{endpoints.name} answers {values}, in its ledger are {len(lost)} times {set(lost.values())}")
        history = self.scene.regions[0].cli("table", "history", "drain").json["history"]
        kept = [(entry["version"], entry["policy"]["merge"]) for entry in history]
        self.hold(kept == [(1, "siblings"), (2, "lww")], f"table history: {kept}")


def await_level(flows: list[Flow], ack: str) -> None:
    """Waits until five more writes of each flow were acknowledged at this level."""
    before = [len(flow.levels) for flow in flows]
    comes(lambda: all(sum(level == ack for level, _ in flow.levels[at:]) >= 5 for flow, at in zip(flows, before, strict=True)))


def version(told: Told) -> str:
    """Of the table that was changed, or why it was not."""
    return f"version {told.json['version']}" if told.code == 0 else str(told)


def arrived(scenario: Scenario, flows: list[Flow]) -> None:
    """Everything that was acknowledged is in every region."""
    wanted = {key: value for flow in flows for key, value in flow.acknowledged.items()}
    keys = sorted(wanted)
    for endpoints in scenario.scene.regions:
        found: dict[str, str] = {}

        def all_there(endpoints: Endpoints = endpoints, found: dict[str, str] = found) -> bool:
            found.update(zip(keys, endpoints.ask("MGET", *keys), strict=True))
            return found == wanted

        comes(all_there)
        missing = [key for key in keys if found.get(key) != wanted[key]]
        told = f"{endpoints.name}: of {len(keys)} acknowledged writes {len(missing)} are missing"
        scenario.hold(not missing, f"{told}{example(missing)}")


ACKS = ("local", "majority", "all", "local")
APART_S = 0.02
KEYS = 3
