"""Counters of fractions while nodes of two programs share them, and once all of them are new."""

from contextlib import closing
from typing import Any

from cluster import Node
from harness import wait_until
from wire import Wire

# Above this level counters hold exact decimals.
FIRST_LEVEL = 4


class Counters:
    """As long as one node knows no decimals, every node counts as that one does."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes, self.tenths = nodes, 0
        # The level of the cluster before any node is upgraded.
        self.old_level = FIRST_LEVEL

    def begin(self) -> None:
        """Waits until a cluster of the earlier release has reached its own level."""
        if level(self.nodes[0]) is None:
            return
        self.old_level = link_version(self.nodes[0])
        wait_until(lambda: all(level(node) == self.old_level for node in self.nodes), f"the level is {self.old_level}")

    def verify(self, number: int, all_new: bool) -> None:
        if all_new:
            wait_until(lambda: all(level(node) == link_version(node) >= self.old_level for node in self.nodes), "the level rises")
        else:
            assert {level(node) for node in self.nodes} <= {self.old_level, None}
        self.sums(number, "12345678901234.57" if all_new or self.old_level > FIRST_LEVEL else "12345678901234.6")
        self.shared_counter()

    def sums(self, number: int, expected: str) -> None:
        """Each node adds to a counter of its own, which then reads the same in every region."""
        for node in self.nodes:
            key = f"rent{number}:{node.name}"
            ask(node, "SET", key, "12345678901234.56")
            assert ask(node, "INCRBYFLOAT", key, "0.01") == expected, node.name
            self.wait_for(key, expected)

    def shared_counter(self) -> None:
        """All nodes add tenths to one counter throughout the test. None is lost, and none leaves a rounding error."""
        for node in self.nodes:
            with closing(Wire(node.region.resp_port)) as wire:
                self.tenths += sum(wire.ask("INCRBYFLOAT", "tenths", "0.1").held for _ in range(3))
        whole, tenth = divmod(self.tenths, 10)
        self.wait_for("tenths", f"{whole}.{tenth}" if tenth else f"{whole}")

    def wait_for(self, key: str, value: str) -> None:
        wait_until(lambda: all(ask(node, "GET", key) == value for node in self.nodes), f"{key} is {value} in every region")


def ask(node: Node, *words: str) -> Any:
    """The reply or the error of one command."""
    with closing(Wire(node.region.resp_port)) as wire:
        return wire.ask(*words).reply


def link_version(node: Node) -> int:
    """The newest version that a node has in common with any peer."""
    return max(peer["link_version"] or 0 for peer in node.region.status()["peers"])


def level(node: Node) -> int | None:
    """None: it runs a program that knows of no levels."""
    return node.region.status()["control_plane"].get("level")
