"""The test of the libraries: all applications start, work through the faults, and are checked."""

import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from actor import Actor
from cast import DIALS, Application
from checks import Checks
from director import Director
from faults import FAULTS, KILL, RETURN, Outage
from polling import comes
from promises import work_around_faults
from three_regions import COMMIT_S_MAX, HOME, WEST, ThreeRegions

# Loading all libraries at once would starve the regions, which would then take each other for lost.
STARTED_AT_ONCE = 5


def applications_outlive_faults(checks: Checks, world: ThreeRegions, applications: list[Application], node: Path, count: int) -> None:
    tables = sorted({application.table for application in applications if application.table})
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda table: world.declare(table, *DIALS), tables))
    actors = [Actor(application, world.described.data.parent, count) for application in applications]
    director = Director(world, actors, count)
    with ExitStack() as running:
        for first in range(0, len(actors), STARTED_AT_ONCE):
            for actor in actors[first : first + STARTED_AT_ONCE]:
                running.callback(actor.stop)
                actor.start(world, node)
            director.wait(lambda actor: actor.has_noted("ready"), "did not start")
        play(checks, world, director, tables)
    for actor in actors:
        judge(checks, actor, director.outages)


def play(checks: Checks, world: ThreeRegions, director: Director, tables: list[str]) -> None:
    began = time.monotonic()
    director.calm()
    for fault in FAULTS:
        if fault == KILL:
            checks.hold(all(is_brought_home(world, table) for table in tables), f"{HOME} is the home of all {len(tables)} tables when it is killed")
        if fault == RETURN:
            primary_regions = Counter(primary_region(world, table) for table in tables)
            checks.hold(HOME not in primary_regions, f"the tables have another home while {HOME} is lost: {dict(primary_regions)}")
        print(f"       after {time.monotonic() - began:.0f} s and {director.allowed} operations each: {fault}", flush=True)
        director.strike(fault)
        director.calm()
    director.finish()


def is_brought_home(world: ThreeRegions, table: str) -> bool:
    """A stalled machine can cost the home its place before the kill, which would then show nothing."""
    if primary_region(world, table) == HOME:
        return True
    print(f"       {table} has lost its home early, and is moved back", flush=True)
    comes(lambda: world.endpoints[WEST].cli("home", "move", table, "--to", HOME).code == 0, COMMIT_S_MAX)
    return primary_region(world, table) == HOME


def primary_region(world: ThreeRegions, table: str) -> str:
    """The region that executes a write to this table now."""
    with world.endpoints[WEST].client() as client:
        client.ask("INCR", f"{table}:probe")
        return client.receipt().get("decided-by", WEST)


def judge(checks: Checks, actor: Actor, outages: list[Outage]) -> None:
    name, book = actor.application.name, actor.book
    if actor.failure:
        checks.hold(False, f"{name}: {actor.failure}")
    for claim in (actor.application.promise(book, outages), work_around_faults(book, outages)):
        checks.hold(claim.holds, f"{name}: {claim.text}")
    errors = [note.details["text"] for note in book["error"]]
    checks.hold(not errors, f"{name}: the library reports {len(errors)} errors{f', first {errors[0]}' if errors else ''}")
    for note in book["claim"]:
        checks.hold(note.details["held"], f"{name}: {note.details['text']}")
