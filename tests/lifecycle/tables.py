"""Changes of tables, in the cluster and in the model."""

import re

from context import Run
from model import ANCHOR, Table
from server import Server


def create(run: Run, name: str, table: Table, *options: str) -> None:
    """A table without a home gets the default dials, unless this seed tests active-active keys."""
    table.follows = run.model.tables["default"].follows and not table.home and "--writers" not in options
    writers = ("--home", table.home) if table.home else () if run.model.tables["default"].follows else ("--writers", "any")
    change(run, name, table, "table", "create", name, "--placement", placement_dial(table), *writers, *options)


def place(run: Run, name: str, table: Table) -> None:
    before = run.model.tables[name]
    change(run, name, table, "table", "alter", name, "--placement", placement_dial(table))
    if run.cluster.is_upgraded and any(before.allows(it) and not table.allows(it) for it in run.cluster.regions):
        run.model.narrowed.add(name)
        run.model.empty_script_replies()


def change(run: Run, name: str, table: Table, *command: str) -> None:
    """Runs a command at a random node, and waits until every serving node has the table's new placement."""
    run.random.choice(run.cluster.serving).cli(*command)

    def is_behind(node: Server) -> bool:
        shown = node.tables().get(name)
        if shown is None or table.is_dropped:
            return (shown is None) != table.is_dropped
        return placement_of(shown) != table.placement or bool(shown["arriving"] or shown["leaving"])

    run.until(f"every node has the change of {name}", lambda: list(filter(is_behind, run.cluster.serving)))
    run.model.tables[name] = table


def move_home(run: Run, name: str, region: str, node: Server) -> None:
    others = run.model.tables[name].moves_with
    node.cli("home", "move", name, "--to", region, *(("--with", ",".join(others)) if others else ()))
    for moved in (name, *others):
        run.model.tables[moved].home = region


def end_temporary_primaries(run: Run) -> None:
    """A table waits minutes before it returns to a node that has failed several times, and then raises an alarm."""
    node = run.cluster.anchor()
    for alarm in node.alarms():
        if not (temporary := re.match("temporary-primary:((?:sql@)?[^@]+)", alarm)):
            continue
        name = temporary[1]
        if not name.startswith("sql@") and run.model.tables[name].home:
            move_home(run, name, run.model.tables[name].home, node)
        else:
            home = re.search(r"\((.*)\)", node.get(f"/v1/tables/{name}")["policy"]["writers"])[1]
            node.cli("home", "move", name, "--to", home)


def random_placement(run: Run, prefix: str = "") -> frozenset[str]:
    """The anchor region, and some of the regions whose names have the prefix."""
    others = [region for region in run.cluster.regions if region.startswith(prefix) and run.random.random() < 0.5]
    return frozenset([ANCHOR, *others])


def placement_dial(table: Table) -> str:
    return "everywhere" if table.placement is None else ",".join(sorted(table.placement))


def placement_of(shown: dict) -> frozenset[str] | None:
    """The placement of a table as `GET /v1/tables` shows it."""
    placement = shown["policy"]["placement"]
    return None if placement == "everywhere" else frozenset(placement)
