"""Three regions under load whose nodes are stopped and started with another program, one after the other."""

import random
import re
import time
import traceback
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from cluster import Cluster, Node, Sizes
from dials import HOLDERS, RESTRICTED, Dials
from discards import Journals
from examination import Examiner, Finding
from load import Load
from programs import Program
from rounds import Play


@dataclass
class Step:
    """One node's change of program."""

    # From its end until it was running again, and until it had taken a write.
    down_ms: float = 0.0
    # Until all regions were equal, from the end of the load.
    settled_ms: float = 0.0
    findings: list[Finding] = field(default_factory=list)


class Witness(Examiner):
    """Allows for placeholders where a table is not placed, and collects the emptied entries for the check at the end."""

    def __init__(self, cluster: Cluster, load: Load) -> None:
        super().__init__(cluster, load)
        self.seen = Journals({RESTRICTED: HOLDERS})

    def journalled(self) -> Iterator[Finding]:
        for name, reader in self.journals.items():
            for record in reader.new_records():
                yield from self.seen.add(name, record)

    def counts(self) -> dict[str, int]:
        return {**super().counts(), "entries_compared": len(self.seen.headers), "entries_discarded": len(self.seen.emptied)}


class Rolling(Play):
    """A crash test's cluster, load and examiner; programs change instead of being killed."""

    dials: Dials

    def change(self, number: int, nodes: list[Node], to: Program, kill: bool = False) -> Step:
        """Writes everywhere while these nodes get another program; then everything is looked at."""
        step = Step()
        self.choice, self.kind, self.findings = random.Random(f"{self.seed} {number}"), "rolling", []
        self.told_about.clear()
        self.begin_load(number)
        try:
            self.pause(0.5, 1.0)
            step.down_ms = self.swap(nodes, to, kill)
            self.pause(1.0, 1.5)
            self.end_load()
            before = len(self.figures.settlings_ms)
            self.examine()
            step.settled_ms = max(self.figures.settlings_ms[before:], default=0.0)
            self.findings += self.dials.examined(self.cluster.nodes)
            self.findings += self.unreadable()
        except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
            self.find("unhealthy", f"broke off: {''.join(traceback.format_exception(error)[-3:])}")
        step.findings = self.findings
        self.figures.findings += self.findings
        return step

    def begin_load(self, number: int) -> None:
        self.load.begin_round(number)
        for writer in self.load.writers:
            # Until they are told to rest: writes go on for as long as a change takes.
            writer.steps_left = STEPS_MAX
            writer.pause_s_max = type(writer).pause_s_max * SLOWDOWN
        self.examiner.probes.end_round()
        self.load.go_on()
        self.dials.go_on()

    def end_load(self) -> None:
        self.dials.rest()
        self.load.rest_for_good()

    def swap(self, nodes: list[Node], to: Program, kill: bool) -> float:
        """In order, or with SIGKILL, under load. How long the last of them took no writes, ms."""
        began = time.monotonic()
        for node in nodes:
            node.kill() if kill else self.stop_in_order(node, to)
        self.pause(0.3, 0.8)
        for node in nodes:
            node.binary = to.binary
            self.cluster.start(node, Sizes(1, 64, 1))
        self.await_ok(nodes)
        return (time.monotonic() - began) * 1000

    def stop_in_order(self, node: Node, to: Program) -> None:
        """Reports every logged error, except those that a released program logs for a Raft request during its stop."""
        errors = node.complaints()
        node.stop()
        is_released = to.name == "new"
        errors += [line for line in node.complaints() if not (is_released and line.endswith(INTERRUPTED_REQUESTS))]
        for line in errors:
            self.find("unhealthy", f"{node.name} logged: {line}")

    def equal(self, states: dict[str, Any]) -> bool:
        """One table is in some regions only, so only theirs are alike; every node compares the rest by itself."""
        if None in states.values() or len({str(state["applied"]) for state in states.values()}) != 1:
            return False
        return len({f"{states[name]['digest']} {states[name]['keys']}" for name in HOLDERS}) == 1

    def unreadable(self) -> list[Finding]:
        """What a node was sent and could not read, by its log."""
        told = []
        for node in self.cluster.nodes:
            lines = [line for line in node.log.read_text(errors="replace").splitlines() if UNREADABLE.search(line)]
            told += [Finding("unhealthy", f"{node.name} was sent what it cannot read: {line}") for line in lines[:3]]
        return told


# Earlier releases log "unreadable".
UNREADABLE = re.compile("(unreadable|malformed) frame from a peer")
INTERRUPTED_REQUESTS = (
    "failed to send RaftMsg to RaftCore: ClientWrite, error: raft stopped",
    "RaftInner<_>::missing_response_error: error: raft stopped",
)
# The earlier releases are built without optimisation, and cannot apply writes as fast as a new node accepts them.
SLOWDOWN = 10
# More than a writer can make while one node changes.
STEPS_MAX = 5000
