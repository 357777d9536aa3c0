"""Changing the shards while a failover's stranded writes are unresolved."""

import json
from collections.abc import Iterator

from context import Run
from model import TAGS
from server import Server

from .faults import cut_links
from .registry import step
from .shards import can_split, move_tag, split


def sides(run: Run, tag: str) -> tuple[list[Server], list[Server]]:
    """The nodes of a tag's shard in the home region of `tickets`, and those in the other regions."""
    nodes, home = run.cluster.select(shard=run.cluster.shard_of(tag)), run.model.tables["tickets"].home
    return [node for node in nodes if node.region == home], [node for node in nodes if node.region != home]


def strandable_tags(run: Run) -> list[str]:
    if len(run.cluster.regions) < 3 or not (len(run.cluster.shards) > 1 or can_split(run)):
        return []
    return [tag for tag in TAGS if len(sides(run, tag)[0]) < len(sides(run, tag)[1])]


def add_ticket(run: Run, node: Server, key: str, member: str) -> None:
    run.model.records[key].attempted.add(member)
    run.execute(node, ("SADD", key, member))
    run.model.records[key].acknowledged.add(member)


def shards_listing(run: Run, member: str) -> Iterator[int]:
    for shard in run.cluster.shards:
        selector = ("--shard", shard) if len(run.cluster.shards) > 1 else ()
        listed = run.cluster.anchor(shard).cli("stranded", "list", "--json", *selector, is_noted=False)
        if any(member in json.dumps(write) for write in json.loads(listed)["writes"]):
            yield shard


@step(when=strandable_tags, weight=2)
def strand_and_reshard(run: Run) -> None:
    """The checks after the step replay the write, and expect it in its record."""
    tag = run.random.choice(strandable_tags(run))
    (home, others), key, member = sides(run, tag), f"tickets:{tag}", f"stranded{next(run.numbers)}x"
    run.cluster.anchor().cli("table", "alter", "tickets", "--failover", "auto")
    add_ticket(run, home[0], key, f"before-{member[:-1]}")
    cut_links(run, home, others)
    run.model.records[key].attempted.add(member)
    # The primary may be in another region for the moment, or may have lost its lease already.
    is_stranded = run.send(home[0], [("SADD", key, member)]) == [1]
    add_ticket(run, others[0], key, f"after-{member[:-1]}")
    run.faults.close()
    if is_stranded:
        run.model.records[key].acknowledged.add(member)
        run.until("the write is listed", lambda: not list(shards_listing(run, member)))
    if len(run.cluster.shards) > 1:
        move_tag(run, tag)
    else:
        split(run)
    shards = list(shards_listing(run, member))
    assert len(shards) == 1 or not is_stranded, f"the shards {shards} list the stranded write {member}"
