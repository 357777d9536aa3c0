"""A remote region without a link, which replicates through bundles."""

import json

import invariants
from context import Run
from model import REMOTE_REGION, Record
from server import Server

from .registry import step


@step(when=lambda run: run.cluster.shards == 1 and not run.cluster.remote, under_load=False)
def add_remote_region(run: Run) -> None:
    run.cluster.join_remote().start()
    synchronize(run)


@step(when=lambda run: run.cluster.remote, weight=3, under_load=False)
def exchange_bundles(run: Run) -> None:
    key = f"logbook:{next(run.numbers)}"
    run.execute(run.cluster.remote, ("SET", key, "written far away"))
    run.model.records[key] = Record(("GET", key), "written far away")
    synchronize(run)


@step(when=lambda run: run.cluster.remote, weight=0.5)
def remove_remote_region(run: Run) -> None:
    run.random.choice(run.cluster.nodes).cli("region", "remove", REMOTE_REGION)
    run.cluster.destroy([run.cluster.remote])


def synchronize(run: Run) -> None:
    """Exchanges bundles until the remote region has every record of the unrestricted tables without a home."""
    tables = {key: run.model.table_of(key) for key in run.model.records}
    keys = [key for key, table in tables.items() if table.allows(REMOTE_REGION) and not table.home]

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
