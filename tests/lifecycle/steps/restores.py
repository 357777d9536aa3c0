"""Losing all nodes, or one shard's nodes, and restoring them as docs/operate/disaster-recovery.md describes."""

import copy
import json
import shutil
from pathlib import Path

import invariants
from context import Run
from data import bank, transfers, users
from model import ANCHOR, REGIONS, RestorePoint, Table
from restoring import utc
from server import Server
from tables import placement_of
from workload import background_load, write_round

from .backups import back_up_others, back_up_region
from .registry import STEPS, step

TABLE_CHANGES = ("narrow", "widen", "drop_table", "create_table")


def backups(run: Run) -> list[RestorePoint]:
    return [point for point in run.model.restore_points if point.backups]


def times(run: Run) -> list[RestorePoint]:
    return [point for point in run.model.restore_points if point.time_ms]


def points_of_present_shards(run: Run) -> list[RestorePoint]:
    layout = (run.cluster.regions, run.cluster.shards)
    return [point for point in run.model.restore_points if (point.regions, point.shards) == layout and len(point.shards) > 1]


@step(when=times, weight=2, under_load=False)
def restore_to_time(run: Run) -> None:
    restore_cluster(run, run.random.choice(times(run)), run.model.tables)


@step(when=backups, weight=2, under_load=False)
def restore_backup(run: Run) -> None:
    """The restrictions, users and services are those of the newest backup. The operator repeats later changes of users."""
    newest = backups(run)[-1]
    restore_cluster(run, run.random.choice(backups(run)), newest.tables)
    run.model.services = set(newest.services)
    for user, is_enabled in run.model.users.items():
        if newest.users.get(user) != is_enabled:
            users.set_user(run, user, is_enabled)


@step(when=lambda run: len(run.cluster.regions) > 1 and len(run.cluster.shards) == 1, weight=2, under_load=False)
def restore_across_table_changes(run: Run) -> None:
    """Only the anchor region's backup is from after the changes. It gives the tables, whichever region starts first."""
    earlier_tables, earlier_backups = copy.deepcopy(run.model.tables), {}
    invariants.nodes_converge(run)
    for region in (region for region in run.cluster.regions if region != ANCHOR):
        earlier_backups |= back_up_region(run, region)
    for _ in range(run.random.randint(1, 3)):
        run.random.choice([STEPS[name] for name in TABLE_CHANGES if STEPS[name].is_possible(run)]).action(run)
        run.model.note_holders(node.region for node in run.cluster.with_remote)
        invariants.nodes_converge(run)
    write_round(run)
    back_up_others(run, earlier_backups)
    point = backups(run)[-1]
    point.earlier_tables = earlier_tables
    restore_cluster(run, point, point.tables)
    expected = {name: table.placement for name, table in point.tables.items() if not table.is_dropped}

    def differences() -> list[str]:
        shown = {node: {name: placement_of(it) for name, it in node.tables().items()} for node in run.cluster.nodes}
        pairs = [(node, name) for node in shown for name in point.tables]
        return [f"{name} at {node}" for node, name in pairs if shown[node].get(name, "dropped") != expected.get(name, "dropped")]

    run.until("every node has the tables of the later backup", differences)


@step(when=points_of_present_shards, weight=4, under_load=False)
def restore_shard(run: Run) -> None:
    """The other shard keeps running, so all tables and users stay as they are."""
    point, shard = run.random.choice(points_of_present_shards(run)), run.random.choice(list(run.cluster.shards))
    survivor, restorable = run.cluster.signer([it for it in run.cluster.nodes if it.shard != shard]), restorable_regions(run, point)
    restorable = [region for region in restorable if not has_gained(region, point.tables, run.model.tables)]
    run.cluster.destroy(run.cluster.select(shard=shard))
    run.model.rewind(point, lambda key: run.cluster.shard_of(key) == shard)
    transfers.forget_spread_ledger(run)
    with background_load(run):
        rebuild_shard(run, point, shard, survivor, run.cluster.storage(""), restorable)
        wait_until_writable(run)


def times_with_shards(run: Run) -> list[RestorePoint]:
    return [point for point in times(run) if len(point.shards) > 1 and restorable_regions(run, point) == point.regions]


@step(when=times_with_shards, weight=4, under_load=False)
def restore_onto_spares(run: Run) -> None:
    restore_cluster(run, run.random.choice(times_with_shards(run)), run.model.tables, onto_spares=True)


@step(when=lambda run: len(run.cluster.shards) > 1 and times(run), weight=3, under_load=False)
def restore_shard_onto_spares(run: Run) -> None:
    """The archives have all records, so none goes back in time."""
    shard, signer = run.random.choice(list(run.cluster.shards)[1:]), run.cluster.signer(run.cluster.select(shard=0))
    run.cluster.destroy(run.cluster.select(shard=shard))
    run.model.rewind(times(run)[-1], lambda key: False)
    with background_load(run):
        for node in run.cluster.select(shard=0):
            run.cluster.join_spare(node.region, signer)
        signer.cli("shard", "restore", shard, "--nodes-are-gone")
        run.cluster.read_layout(signer)
        wait_until_writable(run)


def rebuild_from_spares(run: Run, point: RestorePoint, storage: Path) -> None:
    """Each spare reads the archive of its own configuration."""
    for region in point.regions:
        shutil.copytree(storage / region / "archive", run.cluster.storage(region, "archive"))
    first = run.cluster.found(run.random.choice(point.regions))
    plan = json.loads(first.local_cli("restore", "--to-time", utc(point.time_ms), "--json"))
    first.start()
    for region in plan["spares"]:
        run.cluster.join_spare(region, first)

    def unfinished() -> object:
        operation = first.get("/v1/shards/growth")["operation"]
        return operation["state"] != "done" and operation

    run.until("the restore ends", unfinished)
    run.cluster.read_layout(first)
    assert run.cluster.shards == point.shards, f"the restored shards are {run.cluster.shards}"


def restore_cluster(run: Run, point: RestorePoint, latest_tables: dict[str, Table], onto_spares: bool = False) -> None:
    """The application keeps sending requests while the nodes start."""
    old_storage, restorable = run.cluster.storage(""), restorable_regions(run, point)
    run.cluster.destroy(run.cluster.with_remote)
    run.cluster.generation, run.cluster.shards = run.cluster.generation + 1, point.shards
    run.model.rewind(point, lambda key: True)
    run.model.rewind_tables(point, latest_tables)
    with background_load(run):
        if onto_spares:
            rebuild_from_spares(run, point, old_storage)
        else:
            for shard in point.shards:
                rebuild_shard(run, point, shard, run.cluster.nodes[0] if shard else None, old_storage, restorable)
        # A later placement can name a region that did not exist yet.
        for region in (region for region in REGIONS if region not in point.regions):
            if any(region in (table.placement or ()) for table in run.model.tables.values()):
                run.cluster.anchor().cli("region", "remove", region)
                run.model.remove_region(region)
        wait_until_writable(run)


def restorable_regions(run: Run, point: RestorePoint) -> list[str]:
    """The regions whose own backups know the latest restrictions, and have every table that those place there."""
    newest = backups(run)[-1] if point.backups else None
    regions, tables = (newest.regions, newest.tables) if newest else (run.cluster.regions, run.model.tables)
    return [region for region in point.regions if region in regions and not has_gained(region, point.tables, tables)]


def has_gained(region: str, earlier: dict[str, Table], later: dict[str, Table]) -> bool:
    return any(later[name].allows(region) and not table.allows(region) for name, table in earlier.items())


def rebuild_shard(run: Run, point: RestorePoint, shard: int, beside: Server | None, storage: Path, restorable: list[str]) -> None:
    """Any region comes first. The anchor region follows, because a region that joins empty needs a node with all its tables."""
    outdated = [region for region in restorable if has_gained(region, point.earlier_tables, point.tables)]
    first = run.random.choice([region for region in restorable if region not in outdated])
    others = [region for region in run.random.sample(point.regions, len(point.regions)) if region != first]
    for region in (first, *sorted(others, key=lambda region: region != ANCHOR)):
        node = run.cluster.found(region, shard, beside) if region == first else run.cluster.join(region, shard)
        if region in (first, ANCHOR, *outdated) or (region in restorable and run.random.random() < 0.5):
            run.cluster.configure_shard(node, beside)
            node.local_cli("restore", *restore_options(point, node, storage))
        node.start()
        if region in outdated:
            start_empty_once_rejected(run, node)
        elif region == ANCHOR and point.earlier_tables:
            # The later backup would be rejected if a region that gains a table had started before it.
            run.until(f"the cluster accepts the backup of {node}", lambda it=node: not it.get("/status")["takes_writes"])


def start_empty_once_rejected(run: Run, node: Server) -> None:
    """The node's region has gained a table since its backup."""
    run.until(f"the cluster rejects the backup of {node}", lambda: "start it empty" not in str(node.get("/v1/alarms")))
    node.kill()
    run.shell.note(f"rm -r {node.directory}/data")
    shutil.rmtree(node.directory / "data")
    node.start()


def restore_options(point: RestorePoint, node: Server, storage: Path) -> list[object]:
    if point.time_ms:
        return ["--from", storage / node.region / "archive", "--to-time", utc(point.time_ms)]
    return ["--from", point.backups[node.region, node.shard]]


def wait_until_writable(run: Run) -> None:
    run.until("all nodes are healthy", lambda: [it for it in run.cluster.nodes if it.http("GET", "/health")[0] != 200])
    for shard in run.cluster.shards:
        if len(run.cluster.select(ANCHOR, shard)) == 1:
            bank.open_in_one_zone(run, shard)
