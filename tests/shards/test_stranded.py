"""A stranded write is listed and replayed once, in the shard of its keys, after a split and after a move of slots."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Cluster, running_cluster, wait_until
from moving import move
from splitting import enable_shards

# {b} moves, {bar} stays in shard 0, and the split gives {foo} to shard 1.
TAGS = ("{b}", "{bar}", "{foo}")


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with running_cluster(tmp_path, nodes_per_region=2, options=("--rtt-scale", "0.1")) as running:
        yield running


def stranded(cluster: Cluster, shard: int) -> list[str]:
    """The first key of each write."""
    return [write["operations"][0]["key"] for write in cluster.json("stranded", "list", "--shard", str(shard))["writes"]]


def replay(cluster: Cluster, shard: int, *options: str) -> list[Any]:
    """What each write's replay has left out."""
    lines = cluster.cli("stranded", "replay", "--shard", str(shard), "--json", *options).splitlines()
    return [json.loads(line)["left_out"] for line in lines]


def strand_writes(cluster: Cluster) -> None:
    cluster.create_table("t", "--home", "eu-west", "--ack", "local", "--failover", "manual")
    eu = cluster.redis("eu-west")
    wait_until(lambda: eu.execute_command("WITH", "ACK", "all", "SET", "t:first", "1"), "the table takes writes")
    cluster.fault("cut", "eu-west")
    pipeline = eu.pipeline(transaction=False)
    for tag in TAGS:
        pipeline.incr(f"t:{tag}:count")
    pipeline.set("t:{b}:absent", "stranded").set("t:{b}:newer", "stranded")
    pipeline.mset({"t:{bar}:both": 1, "t:{foo}:both": 1}).execute()
    take = ("home", "take", "t", "--to", "us-east", "--accept-loss")
    wait_until(lambda: cluster.run(*take).returncode == 0, "the failover completes")
    cluster.fault("heal")
    wait_until(lambda: len(cluster.json("stranded", "list")["writes"]) == 6, "the writes are listed", timeout_s=120)


def test_stranded_writes_follow_their_keys_through_a_split_and_a_move(cluster: Cluster) -> None:
    strand_writes(cluster)
    enable_shards(cluster)
    cluster.cli("shard", "split")
    client = cluster.redis("us-east")
    wait_until(lambda: client.exists(*(f"t:{tag}" for tag in TAGS)) == 0, "both shards serve")
    assert stranded(cluster, 0) == ["t:{b}:count", "t:{bar}:count", "t:{b}:absent", "t:{b}:newer", "t:{bar}:both"]
    assert stranded(cluster, 1) == ["t:{foo}:count"]
    assert replay(cluster, 1) == [[]]
    has_alarm = lambda: any(it["id"].startswith("stranded") and it["id"].endswith("shard-1") for it in cluster.json("alarms")["alarms"])
    wait_until(lambda: not has_alarm(), "shard 1 removes the writes of shard 0")

    client.set("t:{b}:newer", "later")
    move(cluster)
    *applied, newer, both = replay(cluster, 0)
    assert applied == [[], [], []]
    assert [it["key"] for it in newer] == ["t:{b}:newer"]
    assert [(it["key"], it["in_other_shard"]) for it in both] == [("t:{foo}:both", True)]
    assert [client.get(f"t:{tag}:count") for tag in TAGS] == ["1"] * 3
    assert client.mget("t:{b}:absent", "t:{b}:newer", "t:{bar}:both", "t:{foo}:both") == ["stranded", "later", None, None]

    assert replay(cluster, 0, "--over") == [[], both]
    assert client.get("t:{b}:newer") == "stranded"
    assert (stranded(cluster, 0), stranded(cluster, 1)) == (["t:{bar}:both"], [])
