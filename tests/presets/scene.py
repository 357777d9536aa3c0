"""What every scenario needs: the regions, what was claimed, what was measured, and how far away regions are."""

import json
from dataclasses import dataclass, field
from typing import Any

from checks import Checks
from clients import Endpoints, Outcome, Told
from figures import Figures
from polling import TIMEOUT_S, comes
from world import World


@dataclass
class Scene:
    """The world of one run."""

    world: World
    checks: Checks
    figures: Figures
    regions: list[Endpoints] = field(init=False)
    # Emulated round trips between two regions, ms.
    rtts: dict[frozenset[str], float] = field(init=False)
    act: str = ""

    def __post_init__(self) -> None:
        self.regions = [Endpoints(self.world, region) for region in self.world.regions]
        links = json.loads(self.world.fault("list", "--json"))["links"]
        self.rtts = {frozenset((link["a"], link["b"])): link["usual_rtt_ms"] for link in links}

    def hold(self, held: bool, scenario: str, claim: str) -> None:
        """Notes one claim of a scenario in the present act."""
        self.checks.hold(bool(held), f"{self.act:<8} {scenario:<12} {claim}")

    def region(self, name: str) -> Endpoints:
        return next(endpoints for endpoints in self.regions if endpoints.name == name)

    def others(self, *without: Endpoints) -> list[Endpoints]:
        """All regions but these."""
        return [endpoints for endpoints in self.regions if endpoints not in without]

    def rtt_ms(self, one: Endpoints, other: Endpoints) -> float:
        return self.rtts[frozenset((one.name, other.name))]

    def nearest_rtt_ms(self, endpoints: Endpoints, count: int) -> float:
        """To the region that is number `count` by distance; 0 for the region itself."""
        distances = sorted(self.rtt_ms(endpoints, other) for other in self.others(endpoints))
        return distances[count - 1] if count else 0.0

    def leader(self, among: list[Endpoints]) -> Endpoints | None:
        """Whom the first of these regions that knows takes for the catalogue's leader."""
        for endpoints in among:
            name = endpoints.region.status()["control_plane"]["leader"]
            if name and any(name == other.name for other in self.regions):
                return self.region(name)
        return None

    def declare(self, table: str, *dials: str, at: Endpoints | None = None) -> dict[str, Any]:
        """Creates a table through the command line."""
        told = (at or self.regions[0]).cli("table", "create", table, *dials)
        if told.code != 0:
            raise RuntimeError(f"table create {table} {' '.join(dials)}: {told}")
        comes(lambda: all(self.knows(endpoints, table) for endpoints in self.regions))
        return told.json

    def knows(self, endpoints: Endpoints, table: str) -> bool:
        return endpoints.http("GET", f"/v1/tables/{table}").status == 200

    def conflicts(self, endpoints: Endpoints, table: str) -> list[dict[str, Any]]:
        """What a region's ledger says, the newest 1,000."""
        told = endpoints.cli("conflicts", "--table", table, "--limit", "1000")
        if told.code != 0:
            raise RuntimeError(f"conflicts of {table} in {endpoints.name}: {told}")
        return told.lines

    def same_everywhere(self, *words: str | int, wanted: Any, timeout_s: float = TIMEOUT_S) -> tuple[bool, str]:
        """Waits until a command answers this in every region; tells what was answered."""
        answers: dict[str, Any] = {}

        def equal() -> bool:
            answers.update({endpoints.name: endpoints.attempt(*words).reply for endpoints in self.regions})
            return all(answer == wanted for answer in answers.values())

        held = comes(equal, timeout_s)
        told = repr(wanted) if held else f"{answers} instead of {wanted!r}"
        return held, f"{' '.join(map(str, words))} answers {told}"


class Scenario:
    """What one preset, or one dial, promises. Each act is empty unless a scenario has something to show in it."""

    # As in the list of presets, or what the scenario is about.
    name = ""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene

    def declare(self) -> None:
        """Creates the scenario's tables."""

    def before(self) -> None:
        """All is well."""

    def before_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        """`alone` will be cut off in a moment."""

    def during_cut(self, alone: Endpoints, others: list[Endpoints]) -> None:
        """`alone` is cut off from everyone."""

    def after_heal(self, alone: Endpoints, others: list[Endpoints]) -> None:
        """The cut is healed, and regions hear each other."""

    def during_split(self, one: Endpoints, other: Endpoints, between: Endpoints) -> None:
        """Two regions are cut from each other; both still reach the third."""

    def before_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """`dead` will be killed in a moment."""

    def during_kill(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """`dead` was killed."""

    def during_lonely_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """It was started again, but nobody hears it, nor it anybody."""

    def after_start(self, dead: Endpoints, others: list[Endpoints]) -> None:
        """It runs again and hears the others."""

    def afterwards(self) -> None:
        """All was cut, killed and healed."""

    def hold(self, held: bool, claim: str) -> None:
        self.scene.hold(held, self.name, claim)


def example(wrong: list[str]) -> str:
    """The first of them, to stand at the end of a claim; nothing if there is none."""
    return f": {wrong[0]}" if wrong else ""


def refusal(told: Told, *words: str) -> bool:
    """Whether the command line refused, with all these words."""
    return told.code != 0 and all(word in told.error for word in words)


def is_invalid(outcome: Outcome) -> bool:
    """Whether a command was refused as invalid, not after it had waited for other regions."""
    return not outcome.ok and not any(outcome.refused_as(code) for code in ("NOACK", "NOQUORUM", "BEHIND", "STALE", "NOHOME"))
