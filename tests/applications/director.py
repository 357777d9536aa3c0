"""Leads all applications through the faults together.

Operations begin only when the director allows them. Each fault and each calm around it has its share of them, so a fast library cannot
finish before a fault, and the next fault waits for a slow library."""

import math
import time
from collections.abc import Callable

from actor import Actor
from book import REGIONS, Book
from faults import FAULT_S, FAULTS, RETURN, Fault, Outage
from harness import Cluster
from harness.links import heal

# A fault gets this share of the operations, within the limits below. The calms divide the rest.
FAULT_SHARE = 0.1
FAULT_OPERATIONS_MIN, FAULT_OPERATIONS_MAX = 8, 50
OPERATIONS_MIN = FAULT_OPERATIONS_MIN * (2 * len(FAULTS) + 1)
# Each application begins so many operations in a calm second. Two cores keep up with that for all applications at once.
CALM_PER_S = 3
# Operations follow each other so closely just before a fault: several fit into one round trip to the home.
AHEAD_EACH_S = 0.05
LOOK_S = 0.2
TIMEOUT_S = 90


class Director:
    def __init__(self, cluster: Cluster, actors: list[Actor], count: int) -> None:
        self.cluster, self.actors, self.count = cluster, actors, count
        self.per_fault = min(max(FAULT_OPERATIONS_MIN, in_pairs(count * FAULT_SHARE)), FAULT_OPERATIONS_MAX)
        self.per_calm = in_pairs((count - self.per_fault * len(FAULTS)) / (len(FAULTS) + 1))
        self.allowed = self.calm_from = 0
        self.outages: list[Outage] = []

    def calm(self) -> None:
        """Lets all applications work undisturbed, until each one has finished new work in both regions."""
        start, self.calm_from = time.time(), self.allowed
        share = self.per_calm if len(self.outages) < len(FAULTS) else self.count - self.allowed
        self.spread(share, share / CALM_PER_S)
        self.wait(
            lambda actor: len(actor.book["began"]) == self.allowed and all(actor.book.within(start, math.inf)),
            f"did not work on after {self.outages[-1].fault if self.outages else 'its start'}",
        )

    def strike(self, fault: Fault) -> None:
        """Some operations begin just before the fault, so that it meets requests on their way there and replies on their way back."""
        self.wait(lambda actor: is_delivered(actor.book, self.calm_from, self.allowed), f"did not deliver its messages before {fault}")
        ahead, first = in_pairs(self.per_fault / 2), self.allowed
        self.spread(ahead, ahead * AHEAD_EACH_S)
        ordered = time.time()
        self.cluster.fault(*fault.words)
        # A region is returning while the command runs; the other faults hold once the command has ended.
        start = ordered if fault == RETURN else time.time()
        self.spread(self.per_fault - ahead, FAULT_S)
        self.wait(lambda actor: all(actor.book.under_way(start, time.time())), f"had no work under way during {fault}")
        end = time.time()
        if fault.is_cut:
            heal(self.cluster)
        self.outages.append(Outage(fault, ordered, start, end, range(first, self.allowed)))

    def finish(self) -> None:
        """Waits for the work that is left, and then for the claims that programs make themselves."""
        self.wait(lambda actor: actor.application.promise(actor.book, self.outages).is_final, "did not finish its work")
        self.allow(1)
        self.wait(lambda actor: actor.has_noted("ended"), "did not make its last claims")
        # An operation that is done twice is done again soon.
        time.sleep(2)
        for actor in self.actors:
            actor.look()

    def wait(self, is_there: Callable[[Actor], bool], otherwise: str) -> None:
        """An application that does not get there has failed, and the others go on without it."""
        deadline = time.monotonic() + TIMEOUT_S
        behind = self.actors
        while True:
            for actor in behind:
                actor.look()
            behind = [actor for actor in behind if not actor.failure and not is_there(actor)]
            if not behind or time.monotonic() > deadline:
                break
            time.sleep(LOOK_S)
        for actor in behind:
            actor.failure = f"it {otherwise} within {TIMEOUT_S} s"

    def spread(self, operations: int, over_s: float) -> None:
        """Both regions get an operation at the same moment, so that they compete."""
        for given in range(0, operations, len(REGIONS)):
            step = min(len(REGIONS), operations - given)
            self.allow(step)
            time.sleep(over_s * step / operations)

    def allow(self, more: int) -> None:
        self.allowed += more
        for actor in self.actors:
            actor.cue(self.allowed)


def is_delivered(book: Book, first: int, end: int) -> bool:
    """True if both regions have heard these messages, or if the application sends no messages."""
    heard = {(note.number, note.details["region"]) for note in book["heard"]}
    return not heard or all((number, region) in heard for number in range(first, end) for region in REGIONS)


def in_pairs(operations: float) -> int:
    """Rounds down, so that no share ends between two operations that are to compete."""
    return int(operations) // 2 * 2
