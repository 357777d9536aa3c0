"""Adding and removing nodes and regions."""

import json
import re
import shutil
import socket

import invariants
import tables
from context import Run
from data import bank
from model import ANCHOR, REGIONS
from server import Server

from .registry import NODES_MAX, step


def redundant_nodes(run: Run) -> list[Server]:
    """The nodes whose region has another node of the same shard."""
    return [node for node in run.cluster.nodes if len(run.cluster.select(node.region, node.shard)) > 1]


def removable_regions(run: Run) -> list[str]:
    needed = 3 if any(table.is_consensus for table in run.model.tables.values()) else 1
    return run.cluster.regions[1:] if len(run.cluster.regions) > needed else []


@step(when=lambda run: len(run.cluster.nodes) < NODES_MAX)
def add_node(run: Run) -> None:
    run.cluster.join(run.random.choice(run.cluster.regions), run.random.choice(list(run.cluster.shards))).start()


def can_add_region(run: Run) -> bool:
    return len(run.cluster.regions) < len(REGIONS) and len(run.cluster.nodes) + len(run.cluster.shards) <= NODES_MAX


@step(when=can_add_region)
def add_region(run: Run) -> None:
    region = run.random.choice([region for region in REGIONS if region not in run.cluster.regions])
    for shard in run.cluster.shards:
        run.cluster.join(region, shard).start()
    bank.add_region(run, region)


# The manual asks the operator to stop a node's clients before its removal.
@step(when=redundant_nodes, weight=2, under_load=False)
def remove_node(run: Run) -> None:
    node = run.random.choice(redundant_nodes(run))
    others = [other for other in run.cluster.select(shard=node.shard) if other != node]
    run.cluster.signer(others)
    if node.region == ANCHOR:
        bank.allow_one_zone(run, node.shard)
    with socket.create_connection(("127.0.0.1", node.port), timeout=run.shell.timeout_s) as subscriber:
        subscriber.sendall(b"SUBSCRIBE removal\r\n")
        run.random.choice(others).cli("region", "remove-node", node.id)
        assert subscriber.makefile("rb").read().endswith(b":1\r\n"), f"{node} must disconnect its subscriber"
    run.cluster.destroy([node])
    run.model.retirements += 1


@step(when=removable_regions, weight=2, under_load=False)
def remove_region(run: Run) -> None:
    region = run.random.choice(removable_regions(run))
    for name in list(run.model.tables):
        if run.model.tables[name].home == region:
            tables.move_home(run, name, ANCHOR, run.cluster.anchor())
    bank.leave_region(run, region)
    run.cluster.signer([node for node in run.cluster.nodes if node.region != region])
    run.cluster.anchor().cli("region", "remove", region)
    run.cluster.destroy(run.cluster.select(region))
    run.model.remove_region(region)


def replaceable_disks(run: Run) -> list[Server]:
    """The nodes without which their shard keeps its majority and all its tables."""
    nodes = [node for node in run.cluster.nodes if node.region != ANCHOR or node in redundant_nodes(run)]
    return [node for node in nodes if len(run.cluster.select(shard=node.shard)) >= 3]


@step(when=replaceable_disks, under_load=False)
def replace_disk(run: Run) -> None:
    node = run.random.choice(replaceable_disks(run))
    node.kill()
    run.shell.note(f"rm -r {node.directory / 'data'}")
    shutil.rmtree(node.directory / "data")
    other = next(other for other in run.cluster.select(shard=node.shard) if other != node)
    # Earlier releases know `reinitialize-node` only as `renew-node`.
    other.cli("region", "renew-node", node.id)
    node.start()
    run.model.retirements += 1


def only_anchor_nodes(run: Run) -> list[Server]:
    """They alone store the restricted tables of their shards, which keep their majority without them."""
    nodes = [node for node in run.cluster.select(ANCHOR) if node not in redundant_nodes(run)]
    return [node for node in nodes if len(run.cluster.select(shard=node.shard)) >= 3]


@step(when=only_anchor_nodes, under_load=False)
def restore_lost_disk(run: Run) -> None:
    """The archive has every write, so none is lost."""
    node = run.random.choice(only_anchor_nodes(run))
    invariants.archives_cover_the_present(run)
    # After a restore onto spares, the archive also has the timelines of the former cluster.
    timelines = json.loads(node.local_cli("restore-points", "--json", is_noted=False))["timelines"]
    newest = max(timelines, key=lambda it: it["until_ms"] or 0)["cluster"]
    source = ("--source-cluster", newest) if any(it["cluster"] != newest for it in timelines) else ()
    node.kill()
    run.shell.note(f"rm -r {node.directory / 'data'}")
    shutil.rmtree(node.directory / "data")
    # The slots may have changed since the file was written.
    config = node.directory / "node.toml"
    config.write_text(re.sub(r"(?ms)^\[shard\]$.*?(?=^\[|\Z)", "", config.read_text()))
    run.cluster.configure_shard(node, next((it for it in run.cluster.nodes if it.shard != node.shard), None))
    node.local_cli("restore", *source)
    other = next(other for other in run.cluster.select(shard=node.shard) if other != node)
    other.cli("region", "reinitialize-node", node.id)
    node.start(options=("--give-up-lost-writes",))
    run.model.retirements += 1
