"""Narrowing, widening, dropping and creating tables, and moving their homes."""

from dataclasses import replace

import tables
from context import Run
from data import bank
from model import ANCHOR, Table

from .registry import step

# The tables whose placement changes, each with the prefix of the regions that it may be placed in.
MOVABLE = {"notes": "", "people": "eu-"}
DROPPABLE = ("notes", "orders")


def placed_regions(run: Run, name: str) -> list[str]:
    return [region for region in run.cluster.regions if run.model.tables[name].allows(region)]


def narrowings(run: Run) -> list[tuple[str, frozenset[str]]]:
    found = []
    for name in (name for name in MOVABLE if not run.model.tables[name].is_dropped):
        regions = placed_regions(run, name)
        found += [(name, frozenset(regions) - {region}) for region in regions if region != ANCHOR]
    return found


def widenings(run: Run) -> list[tuple[str, frozenset[str] | None]]:
    found = []
    for name, prefix in MOVABLE.items():
        if (placement := run.model.tables[name].placement) is not None:
            others = [it for it in run.cluster.regions if it.startswith(prefix) and it not in placement]
            found += [(name, placement | {region}) for region in others]
            # A remote region cannot receive a table's existing records.
            if not prefix and not run.cluster.remote:
                found.append((name, None))
    return found


@step(when=narrowings, weight=3, before_upgrade=True)
def narrow(run: Run) -> None:
    name, placement = run.random.choice(narrowings(run))
    tables.place(run, name, replace(run.model.tables[name], placement=placement))


@step(when=widenings, weight=1.5, before_upgrade=True)
def widen(run: Run) -> None:
    name, placement = run.random.choice(widenings(run))
    tables.place(run, name, replace(run.model.tables[name], placement=placement))


def droppable(run: Run) -> list[str]:
    return [name for name in DROPPABLE if replace(run.model.tables[name], follows=False) == Table()]


def dropped(run: Run) -> list[str]:
    return [name for name in DROPPABLE if run.model.tables[name].is_dropped]


@step(when=droppable, weight=2)
def drop_table(run: Run) -> None:
    name = run.random.choice(droppable(run))
    tables.change(run, name, Table(is_dropped=True), "table", "drop", name)


@step(when=dropped)
def create_table(run: Run) -> None:
    """The new table takes over the keys that the dropped one left in `default`."""
    name = run.random.choice(dropped(run))
    is_restricted = name in MOVABLE and run.random.random() < 0.5
    tables.create(run, name, Table(tables.random_placement(run) if is_restricted else None))


@step(when=lambda run: len(run.cluster.regions) > 1)
def move_home(run: Run) -> None:
    name = run.random.choice([name for name, table in run.model.tables.items() if table.home])
    others = [region for region in run.cluster.regions if region != run.model.tables[name].home]
    tables.move_home(run, name, run.random.choice(others), run.random.choice(run.cluster.nodes))
    if run.model.bank:
        others = [region for region in run.cluster.regions if region != run.model.bank.table.home]
        bank.move(run, run.sql_random.choice(others))
