"""Counters of fractions while nodes of two programs share them, and once all of them are new."""

from typing import Any

from checks import Checks
from cluster import Node
from polling import comes
from wire import Wire

# Above this level counters hold exact decimals.
FIRST_LEVEL = 4


class Counters:
    """As long as one node knows no decimals, every node counts as that one does."""

    def __init__(self, nodes: list[Node], checks: Checks) -> None:
        self.nodes, self.checks = nodes, checks
        self.tenths = 0
        # The level of the cluster before any node is upgraded.
        self.old_level = FIRST_LEVEL

    def begin(self) -> None:
        """Waits until a cluster of the earlier release has reached its own level."""
        if level(self.nodes[0]) is None:
            return
        self.old_level = link_version(self.nodes[0])
        reached = comes(lambda: all(level(node) == self.old_level for node in self.nodes))
        self.checks.hold(reached, f"the earlier release reaches level {self.old_level}")

    def look(self, when: str, number: int, exact: bool) -> None:
        """`exact`: every node runs the new program."""
        levels = {level(node) for node in self.nodes} - {None}
        if exact:
            risen = comes(lambda: all(level(node) == link_version(node) >= self.old_level for node in self.nodes))
            self.checks.hold(risen, f"{when}: every region reaches the newest level by itself: {level(self.nodes[0])}")
        else:
            self.checks.hold(levels <= {self.old_level}, f"{when}: the level stays where an earlier release reads all: {levels or ''}")
        self.sums(when, number, "12345678901234.57" if exact or self.old_level > FIRST_LEVEL else "12345678901234.6")
        self.across(when)

    def sums(self, when: str, number: int, right: str) -> None:
        """Each node adds to a counter of its own, which then reads the same in every region."""
        wrong = []
        for node in self.nodes:
            wire, key = Wire(node.region.resp_port), f"rent{number}:{node.name}"
            wire.ask("SET", key, "12345678901234.56")
            told = wire.ask("INCRBYFLOAT", key, "0.01").reply
            wrong += [] if told == right else [f"{node.name} answers {told}"]
            wire.close()
            wrong += [f"{other.name} does not read it" for other in self.nodes if not comes(lambda o=other, k=key: read(o, k) == right)]
        self.checks.hold(not wrong, f"{when}: 12345678901234.56 + 0.01 is {right} in every region {wrong or ''}".rstrip())

    def across(self, when: str) -> None:
        """All nodes add tenths to one counter, from the first moment to the last: whatever they run, none is lost and none leaves a rest."""
        for node in self.nodes:
            wire = Wire(node.region.resp_port)
            for _ in range(3):
                self.tenths += wire.ask("INCRBYFLOAT", "tenths", "0.1").held
            wire.close()
        whole, tenth = divmod(self.tenths, 10)
        right = f"{whole}.{tenth}" if tenth else f"{whole}"
        agreed = comes(lambda: all(read(node, "tenths") == right for node in self.nodes))
        found = {node.name: read(node, "tenths") for node in self.nodes}
        self.checks.hold(agreed, f"{when}: {self.tenths} tenths are {right}" + ("" if agreed else f" {found}"))


def read(node: Node, key: str) -> Any:
    wire = Wire(node.region.resp_port)
    reply = wire.ask("GET", key).reply
    wire.close()
    return reply


def link_version(node: Node) -> int:
    """The newest version that a node has in common with any peer."""
    return max(peer["link_version"] or 0 for peer in node.region.status()["peers"])


def level(node: Node) -> int | None:
    """None: it runs a program that knows of no levels."""
    return node.region.status()["control_plane"].get("level")
