"""One-time backups. Every node also has an archive, whose restore points `invariants.py` records."""

import re
from pathlib import Path

import invariants
import redis
import workload
from context import Run
from model import ANCHOR, Record

from .faults import break_node, cut_links
from .registry import step

Backups = dict[tuple[str, int], Path]


@step(weight=1.5, under_load=False, before_upgrade=True)
def back_up(run: Run) -> None:
    """Backs up every region, often with writes in between."""
    back_up_others(run, {}, is_staggered=run.random.random() < 0.6)


@step(when=lambda run: len(run.cluster.regions) > 1, weight=0.5, under_load=False)
def back_up_during_repair(run: Run) -> None:
    region = run.random.choice([region for region in run.cluster.regions if region != ANCHOR])
    for node in run.cluster.select(region):
        shard = ("--shard", node.shard) if len(run.cluster.shards) > 1 else ()
        node.cli("repair", "--from", ANCHOR, "--no-wait", *shard)
    back_up_others(run, back_up_region(run, region))


@step(when=lambda run: run.model.tables["checking"].is_consensus and len(run.cluster.regions) > 2, under_load=False)
def back_up_returning_primary(run: Run) -> None:
    """A failover discards a write. The old primary is backed up as soon as it has an entry of the new one."""
    shard = run.random.choice(list(run.cluster.shards))
    writers = run.cluster.select(ANCHOR, shard)[0].tables()["checking"]["policy"]["writers"]
    region = re.search(r"\(([^,)]+)", writers)[1]
    home = [break_node(run, [node], "isolated") for node in run.cluster.select(region, shard)]
    others = [node for node in run.cluster.select(shard=shard) if node not in home]
    discarded, kept = (f"checking:{run.cluster.tag_in(shard)}:{next(run.numbers)}" for _ in range(2))
    cut_links(run, home, others)
    assert isinstance(run.send(home[0], [("SET", discarded, 1)])[0], redis.ResponseError), "a minority has committed a write"
    run.execute(others[0], ("SET", kept, 1))
    run.model.records |= {discarded: Record(("GET", discarded), None), kept: Record(("GET", kept), "1")}
    applied = others[0].get("/status")["applied"]
    run.faults.close()

    def missing() -> list[str]:
        vectors = [node.get("/status")["applied"] for node in home]
        return [replica for replica, last in applied.items() if any(vector.get(replica, 0) < last for vector in vectors)]

    run.until("the old primary has the new one's entries", missing)
    back_up_others(run, back_up_region(run, region))


def back_up_others(run: Run, backups: Backups, is_staggered: bool = False) -> None:
    """Adds a restore point. The anchor region is last, so it has the newest records."""
    for region in (region for region in reversed(run.cluster.regions) if (region, 0) not in backups):
        if region == ANCHOR and is_staggered:
            workload.write_round(run)
        invariants.nodes_converge(run)
        backups |= back_up_region(run, region)
    run.add_restore_point(backups=backups)


def back_up_region(run: Run, region: str) -> Backups:
    directory, kind = run.cluster.storage(region, "backups"), run.random.choice([(), ("--incremental",)])
    run.random.choice(run.cluster.select(region)).cli("backup", "--region", region, "--to", directory, *kind)
    chains = [directory / f"shard-{shard}" for shard in run.cluster.shards] if len(run.cluster.shards) > 1 else [directory]
    return {(region, shard): max(chain.glob("[0-9][0-9][0-9][0-9]")) for shard, chain in zip(run.cluster.shards, chains, strict=True)}
