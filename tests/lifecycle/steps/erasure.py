"""Erasing people, and making the copies that an erasure must find."""

import json
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from context import Run
from data.orders import ORDERS_PER_CUSTOMER
from harness import wait_until
from workload import repeating

from .registry import step
from .remote import exchange_once

PURGE_DELAY_S = 20


def erasable(run: Run) -> list[str]:
    return list(dict.fromkeys(record.canary for record in run.model.records.values() if record.canary))


@step(when=erasable, weight=4)
def erase(run: Run) -> None:
    """Prefers old records, which the most backups have. Half of the erasures concern one table only."""
    table = run.random.choice([None, run.model.canaries[run.random.choice(erasable(run))].table])
    candidates = [text for text in erasable(run) if table in (None, run.model.canaries[text].table)][:6]
    canaries = run.random.sample(candidates, run.random.randint(1, len(candidates)))
    # An erasure must not wait for a remote region that never had the table.
    with courier(run) if table not in run.model.private_tables else nullcontext():
        wait_for_erasure(run, *run.model.keys_with(canaries), *backup_options(run))
        run.model.erase(canaries)
    if run.random.random() < 0.7:
        purge(run)


def has_remains(run: Run) -> bool:
    """Whether a node's files may have an erased canary, or one that a narrower placement has removed."""
    canaries, tables = run.model.canaries.values(), run.model.tables
    return any(it.is_erased or not tables[it.table].allows(region) for it in canaries for region in it.unpurged)


@step(when=has_remains, weight=2)
def purge(run: Run) -> None:
    earlier = placement_purges(run)
    with courier(run):
        wait_for_erasure(run, "purge")
    run.model.purge()
    if placement_purges(run) - earlier:
        run.model.empty_script_replies()


@step(when=lambda run: run.model.narrowed, weight=2)
def await_automatic_purge(run: Run) -> None:
    """No command starts the purge. `no_file_leaks` then searches the regions that have lost a table."""

    def pending() -> list[dict]:
        listed = run.cluster.anchor().get("/v1/erasures")["erasures"]
        return [it for it in listed if it["keys"] == 0 and it["state"] != "purged" and run.model.narrowed & set(it["tables"])]

    with courier(run):
        wait_until(lambda: not pending(), "the narrowed tables are purged", run.shell.timeout_s + PURGE_DELAY_S)
    run.model.purge_narrowed()


def placement_purges(run: Run) -> set[str]:
    """The ids of the purges that followed a restricted table's creation, restore or new placement."""
    listed = json.loads(run.cluster.anchor().cli("erase", "status", "--json", is_noted=False))["erasures"]
    return {erasure["id"] for erasure in listed if erasure["keys"] == 0}


def wait_for_erasure(run: Run, *arguments: object) -> None:
    run.cluster.anchor().cli("erase", *arguments, "--timeout", f"{run.shell.timeout_s:.0f}s")


def courier(run: Run) -> AbstractContextManager[None]:
    return repeating(lambda: exchange_once(run)) if run.cluster.remote else nullcontext()


def backup_options(run: Run) -> list[str | Path]:
    """Names every archive and directory of backups, also those of removed regions, or else their common parent."""
    parent = run.cluster.storage("")
    places = [parent] if run.random.random() < 0.3 else sorted(parent.glob("*/*"))
    return [word for place in places for word in ("--backups", place)]


@step(when=lambda run: len(run.cluster.shards) == 1 and not run.model.tables["orders"].is_dropped)
def publish_report(run: Run) -> None:
    """Each customer becomes a group, whose name is stored in the catalogue."""
    options = ("--table", "orders", "--group-by", "customer", "--min-group", ORDERS_PER_CUSTOMER, "--one-record-per-person")
    run.random.choice(run.cluster.nodes).cli("report", "create", f"customers{next(run.numbers)}", *options)
