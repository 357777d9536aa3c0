"""Splitting, adding and removing shards, and moving slots."""

from context import Run
from data import bank
from deployment import ranges
from model import SQL_TABLES, TAGS
from redis.crc import key_slot
from server import Server

from .erasure import erasable, erase, has_remains, purge
from .registry import NODES_MAX, step


def prepare(run: Run) -> None:
    """The manual requires no unfinished erasure and no report."""
    if has_remains(run):
        purge(run)
    for report in run.cluster.anchor().get("/v1/reports")["reports"]:
        run.cluster.anchor().cli("report", "drop", report["name"])


def can_split(run: Run) -> bool:
    nodes = sum(max(len(run.cluster.select(region)), 2) for region in run.cluster.regions)
    return len(run.cluster.shards) == 1 and not run.cluster.remote and nodes <= NODES_MAX


@step(when=can_split, weight=3)
def split(run: Run) -> None:
    prepare(run)
    for region in run.cluster.regions:
        if len(run.cluster.select(region)) < 2:
            run.cluster.join(region).start()
    moving = [run.random.choice(run.cluster.select(region)) for region in run.cluster.regions]
    node = run.random.choice([node for node in run.cluster.nodes if node not in moving])
    bank.allow_one_zone(run, node.shard)
    node.cli("shard", "enable")
    node.cli("shard", "split", "--nodes", ",".join(str(it.id) for it in moving))
    run.cluster.read_layout(node)


def operate(run: Run, *command: object) -> None:
    prepare(run)
    run.random.choice(run.cluster.select(shard=0)).cli("shard", *command)
    run.cluster.read_layout(run.cluster.anchor())


def slot_counts(run: Run) -> dict[int, int]:
    return {shard: sum(map(len, ranges(slots))) for shard, slots in run.cluster.shards.items()}


def widest(run: Run) -> list[Server]:
    """The nodes of the shard that `shard add` splits. It needs a spare for each."""
    return run.cluster.select(shard=max(run.cluster.shards, key=slot_counts(run).get))


@step(when=lambda run: not run.cluster.remote and len(run.cluster.nodes) + len(widest(run)) <= NODES_MAX, weight=3)
def add_shard(run: Run) -> None:
    count = len(run.cluster.shards)
    for node in widest(run):
        run.cluster.join_spare(node.region, run.cluster.signer(run.cluster.select(shard=0)))
    operate(run, "add")
    assert len(run.cluster.shards) == count + 1, f"the shards are {run.cluster.shards}"


@step(when=lambda run: len(run.cluster.shards) > 1, weight=3)
def move_slots(run: Run) -> None:
    move_tag(run, run.random.choice(TAGS))


def move_tag(run: Run, tag: str) -> None:
    """Moves the slots around a tag, and so every kind of data except SQL."""
    target = run.random.choice([shard for shard in run.cluster.shards if shard != run.cluster.shard_of(tag)])
    slot = key_slot(tag.encode())
    operate(run, "move", "--slots", f"{slot - 300}-{slot + 300}", "--to", target)
    assert run.cluster.shard_of(tag) == target, f"the shards are {run.cluster.shards}"


@step(when=lambda run: len(run.cluster.shards) > 1 and erasable(run), weight=2)
def erase_during_move(run: Run) -> None:
    """The erasure may abort a part of the move, and must reach the second copy."""
    prepare(run)
    node, tag = run.random.choice(run.cluster.select(shard=0)), run.random.choice(TAGS)
    target = run.random.choice([shard for shard in run.cluster.shards if shard != run.cluster.shard_of(tag)])
    slot = key_slot(tag.encode())
    node.cli("shard", "move", "--slots", f"{slot - 300}-{slot + 300}", "--to", target, "--no-wait")
    erase(run)
    node.cli("shard", "status", "--wait")
    run.cluster.read_layout(run.cluster.anchor())
    assert run.cluster.shard_of(tag) == target, f"the shards are {run.cluster.shards}"


def is_uneven(run: Run) -> bool:
    counts = slot_counts(run).values()
    return max(counts) > 1.1 * min(counts)


@step(when=is_uneven, weight=3)
def rebalance(run: Run) -> None:
    operate(run, "rebalance")
    assert not is_uneven(run), f"the shards are {run.cluster.shards}"


def removable_shards(run: Run) -> list[int]:
    """A SQL database stays in its shard."""
    return [shard for shard in run.cluster.shards if shard not in (0, *map(run.cluster.shard_of, SQL_TABLES))]


@step(when=removable_shards, weight=2)
def remove_shard(run: Run) -> None:
    shard = run.random.choice(removable_shards(run))
    run.cluster.signer([node for node in run.cluster.nodes if node.shard != shard])
    operate(run, "remove", shard, "--discard")
    assert shard not in run.cluster.shards, f"the shards are {run.cluster.shards}"
    run.cluster.destroy(run.cluster.select(shard=shard))
