"""Drills and availability in a cluster with several shards."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from harness import wait_until
from sharded import Sharded, sharded

US, EU, AP = "us-east", "eu-west", "ap-northeast"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), regions=(US, EU, AP)) as cluster:
        cluster.create_table("orders", "--preset", "external", "--home", EU)
        yield cluster


def test_a_drill_isolates_the_region_in_every_shard(cluster: Sharded) -> None:
    keys = [cluster.key(shard, "orders:") for shard in (0, 1)]

    def primaries() -> set[str]:
        client, found = cluster.redis(US, protocol=3, single_connection_client=True), set()
        client.execute_command("RECEIPT ON")
        for key in keys:
            found.add(client.execute_command("INCR", key)[1].get("decided-by", US))
        return found

    assert cluster.http("GET", "/v1/drill")[1] is None
    assert cluster.http("POST", "/v1/drill", {"region": EU, "for_ms": 600_000})[1]["state"] == "running"
    assert cluster.http("POST", "/v1/drill", {"region": EU}, node=f"{US}/s1")[0] == 409
    wait_until(lambda: cluster.http("GET", "/v1/drill")[1]["tables"][0]["decided_by"] and EU not in primaries(), "failovers")
    assert cluster.http("DELETE", "/v1/drill", node=f"{US}/s1")[0] == 200
    wait_until(lambda: cluster.http("GET", "/v1/drill")[1]["ended_ms"], "the drill ends")
    assert primaries() == {EU}

    report = json.loads(cluster.run("drill", "region-loss", EU, "--for", "8s", "--json").stdout)
    [table] = report["tables"]
    assert (report["state"], table["lost"], table["is_back"]) == ("done", 0, True), report
    assert table["first_write_ms"] is not None


def test_a_drill_begins_in_no_shard_if_one_refuses_it(cluster: Sharded) -> None:
    before = cluster.http("GET", "/v1/drill")[1]
    cluster.fault("kill", f"{AP}/s1")
    wait_until(lambda: cluster.run("drill", "region-loss", EU, "--dry-run").returncode, "the loss is noticed")
    assert "shard 1: a drill requires every node" in cluster.run("drill", "region-loss", EU).stderr
    assert cluster.http("GET", "/v1/drill")[1] == before
    cluster.fault("start", f"{AP}/s1")


def test_availability_counts_the_commands_that_did_not_reach_their_shard(cluster: Sharded) -> None:
    cluster.create_table("carts")
    client, key = cluster.redis(AP), cluster.key(1, "carts:")
    cluster.fault("kill", f"{AP}/s1")
    for command in (("GET", key), ("WITH", "ID", "a", "SET", key, 1)):
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE"):
            client.execute_command(*command)

    def failed() -> list[int]:
        return [it["failed"] for it in cluster.http("GET", "/v1/availability")[1]["tables"] if it["table"] == "carts"]

    wait_until(lambda: failed() == [2], "both failures are counted")


@pytest.mark.short
def test_no_command_is_forwarded_to_a_node_that_was_removed_during_a_partition(tmp_path: Path) -> None:
    """That node takes part in no erasure, and its writes reach nobody."""
    with sharded(tmp_path, regions=(US, EU, AP)) as cluster:
        client, key = cluster.redis(AP), cluster.key(1, "person:")
        client.set(key, "private")

        def is_refused() -> bool:
            try:
                client.get(key)
            except redis.ResponseError as error:
                return str(error).startswith("UNAVAILABLE")
            return False

        cluster.fault("cut", f"{AP}/s1")
        wait_until(lambda: cluster.run("region", "remove-node", "3", "--shard", "1").returncode == 0, "the removal")
        wait_until(is_refused, "the other shard stops using the node", 60)
        assert cluster.json("erase", key, "--now")["state"] == "purged"
        cluster.fault("heal")
        assert is_refused()
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE"):
            client.set(key, "lost")
        assert cluster.json("erase", "status", node=f"{AP}/s0")["erasures"][-1]["state"] == "purged"
