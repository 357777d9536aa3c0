"""A remote region without a link, which replicates through bundles."""

import json

import invariants
from context import Run
from model import REMOTE_REGION, Record
from server import Server

from .faults import set_clock
from .registry import step


@step(when=lambda run: len(run.cluster.shards) == 1 and not run.cluster.remote, under_load=False)
def add_remote_region(run: Run) -> None:
    run.cluster.join_remote().start()
    synchronize(run)


@step(when=lambda run: run.cluster.remote, weight=3, under_load=False)
def exchange_bundles(run: Run) -> None:
    write_logbook(run)
    synchronize(run)


def write_logbook(run: Run) -> None:
    key = f"logbook:{next(run.numbers)}"
    run.execute(run.cluster.remote, ("SET", key, "written far away"))
    run.model.records[key] = Record(("GET", key), "written far away")


@step(when=lambda run: run.cluster.remote, weight=2, under_load=False)
def wrong_remote_clock(run: Run) -> None:
    """The clock is a year off, perhaps across a restart. Writes still arrive, and both ends raise an alarm."""
    remote = run.cluster.remote
    set_clock(run, remote, run.random.choice([-1, 1]) * 365 * 86_400)
    if run.random.random() < 0.5:
        remote.restart()
    run.until(f"{remote} reports its clock", lambda: f"remote:{REMOTE_REGION}" not in remote.alarms())
    write_logbook(run)
    carry(run, remote, run.cluster.anchor())
    run.until("the bundle reports the clock", lambda: f"remote:{REMOTE_REGION}" not in run.cluster.anchor().alarms())
    set_clock(run, remote, 0)
    exchange_bundles(run)


@step(when=lambda run: run.cluster.remote, weight=0.5)
def remove_remote_region(run: Run) -> None:
    run.random.choice(run.cluster.nodes).cli("region", "remove", REMOTE_REGION)
    run.cluster.destroy([run.cluster.remote])


def synchronize(run: Run) -> None:
    """Exchanges bundles until the remote region has every record of the unrestricted tables without a home."""
    tables = {key: run.model.table_of(key) for key in run.model.records}
    keys = [key for key, table in tables.items() if table.allows(REMOTE_REGION) and not (table.home or table.follows)]

    def problems() -> list[str]:
        exchange_once(run)
        return list(invariants.record_problems(run, run.cluster.remote, keys))[:3]

    run.shell.note(f"# exchange bundles between {run.cluster.anchor()} and {run.cluster.remote}")
    run.until("the remote region's records match the model", problems)


def exchange_once(run: Run) -> None:
    carry(run, run.cluster.anchor(), run.cluster.remote)
    carry(run, run.cluster.remote, run.cluster.anchor())


def carry(run: Run, sender: Server, recipient: Server) -> None:
    export = ("bundle", "export", "--for", recipient.region, "--to", str(run.shell.directory / "bundles"), "--json")
    done = sender.run(*export)
    # An export asks for `--full` if the journal lacks writes that the recipient needs.
    exported = done.stdout if done.returncode == 0 else sender.cli(*export, *["--full"] * ("--full" in done.stderr))
    recipient.cli("bundle", "import", json.loads(exported)["file"], is_noted=False)
