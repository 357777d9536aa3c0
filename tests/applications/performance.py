"""Starts applications in two regions, leads them through the faults, and checks their notes."""

from contextlib import ExitStack
from pathlib import Path

from actor import Actor
from cast import Application
from director import Director
from faults import FAULTS, HOME, KILL, RETURN, WEST
from harness import Cluster, wait_converged, wait_until
from harness.clients import Session
from promises import work_around_faults

# Loading all libraries at once would starve the regions, which would then take each other for lost.
STARTED_AT_ONCE = 5


class Performance:
    """The outcome of one run, in which each application has `count` operations."""

    def __init__(self, cluster: Cluster, directory: Path, applications: list[Application], count: int) -> None:
        actors = [Actor(application, directory, count) for application in applications]
        director = Director(cluster, actors, count)
        with ExitStack() as running:
            for first in range(0, len(actors), STARTED_AT_ONCE):
                for actor in actors[first : first + STARTED_AT_ONCE]:
                    running.callback(actor.stop)
                    actor.start(cluster)
                director.wait(lambda actor: actor.has_noted("ready"), "did not start")
            play(cluster, director)
        wait_converged(cluster)
        self.actors, self.outages = dict(zip(applications, actors, strict=True)), director.outages

    def assert_promises_kept(self, application: Application) -> None:
        actor = self.actors[application]
        claims = [application.promise(actor.book, self.outages), work_around_faults(actor.book, self.outages)]
        for claim in claims:
            print(f"{application}: {claim.text}")
        assert actor.failure is None
        assert not [claim.text for claim in claims if not claim.holds]
        assert not [note.details["text"] for note in actor.book["error"]]
        assert not [note.details["text"] for note in actor.book["claim"] if not note.details["held"]]


def play(cluster: Cluster, director: Director) -> None:
    director.calm()
    for fault in FAULTS:
        if fault == KILL:
            bring_home(cluster)
        if fault == RETURN:
            assert primary_region(cluster) != HOME
        director.strike(fault)
        director.calm()
    director.finish()


def bring_home(cluster: Cluster) -> None:
    """A stalled machine can cause a failover before the kill, which would then show nothing."""
    if primary_region(cluster) != HOME:
        print("the default table has lost its home early, and is moved back")
        wait_until(lambda: cluster.run("home", "move", "default", "--to", HOME).returncode == 0, "the table moves")
        assert primary_region(cluster) == HOME


def primary_region(cluster: Cluster) -> str:
    """The region that executes a write now."""
    with Session(cluster, WEST) as session:
        session.call("INCR", "probe")
        return session.receipt().get("decided-by", WEST)
