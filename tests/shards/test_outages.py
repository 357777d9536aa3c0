"""Drills and availability in a cluster with several shards."""

import json
import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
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


@pytest.mark.parametrize("fault", [pytest.param(signal.SIGKILL, marks=pytest.mark.short), signal.SIGSTOP])
def test_another_region_serves_the_shard_of_a_failed_node_unless_a_placement_forbids_it(tmp_path: Path, fault: int) -> None:
    with sharded(tmp_path, regions=(US, EU, AP)) as cluster, cluster.redis(f"{EU}/s1").pubsub() as subscriber:
        cluster.create_table("local", "--placement", US)
        cluster.create_table("foreign", "--placement", f"{EU},{AP}")
        client, key, pid = cluster.redis(US), cluster.key(1, "cart:"), cluster.pid(f"{US}/s1")
        cluster.redis(EU).set(foreign := cluster.key(1, "foreign:"), "private")
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=30)["type"] == "subscribe"
        os.kill(pid, fault)
        try:
            wait_until(lambda: client.get(key) is None, "another region serves the shard")
            assert client.pipeline().incr(key).incr(key).execute() == [1, 2]
            with pytest.raises(redis.ResponseError, match="placement forbids"):
                client.keys()
            client.config_set("notify-keyspace-events", "E$")
            with client.pubsub() as notified:
                notified.subscribe("__keyevent@0__:set")
                assert notified.get_message(timeout=30)["type"] == "subscribe"
                client.set(key, 3)
                cluster.redis(EU).set(foreign, "changed")
                assert (notified.get_message(timeout=30)["data"], notified.get_message(timeout=1)) == (key, None)
            client.publish("news", "hello")
            assert subscriber.get_message(timeout=30)["data"] == "hello"
            with pytest.raises(redis.ResponseError, match="UNAVAILABLE.*placement forbids"):
                client.set(cluster.key(1, "local:"), "private")
            with pytest.raises(redis.ResponseError, match="UNAVAILABLE|ELSEWHERE"):
                client.get(foreign)
        finally:
            if fault == signal.SIGSTOP:
                os.kill(pid, signal.SIGCONT)


@pytest.mark.short
def test_a_cluster_client_keeps_a_shard_whose_node_in_its_region_has_failed(tmp_path: Path) -> None:
    with sharded(tmp_path, regions=(US, EU, AP)) as cluster:
        client, key = redis.RedisCluster("127.0.0.1", cluster.resp_port(US) + 25), cluster.key(1, "cart:")
        assert client.incr(key) == 1
        wait_until(lambda: cluster.redis(EU).get(key), "the other regions have the key")
        cluster.fault("kill", f"{US}/s1")
        wait_until(lambda: client.get(key) == b"1", "another region serves the shard")
        assert client.incr(key) == 2 and client.eval("return redis.call('INCR', KEYS[1])", 1, key) == 3
        with cluster.direct(US).pubsub() as subscriber:
            subscriber.ssubscribe(key)
            assert subscriber.get_message(timeout=30)["type"] == "ssubscribe"
            cluster.redis(EU).spublish(key, "hello")
            assert subscriber.get_message(timeout=30)["data"] == "hello"
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE"):
            list(client.scan_iter())
        cluster.fault("start", f"{US}/s1")
        wait_until(lambda: client.get(key) == b"3" and len(client.get_primaries()) == 2, "the client returns to the node")


def test_a_shard_stays_in_its_region_until_both_of_its_nodes_there_have_failed(tmp_path: Path) -> None:
    with sharded(tmp_path, regions=(US, EU, AP), nodes_per_region=2) as cluster:
        cluster.create_table("local", "--placement", US)
        client, key, local = cluster.redis(US), cluster.key(1, "cart:"), cluster.key(1, "local:")
        os.kill(cluster.pid(f"{US}/s1/1"), signal.SIGKILL)
        wait_until(lambda: client.set(local, "private"), "the other node of the region serves the shard")
        os.kill(cluster.pid(f"{US}/s1/2"), signal.SIGKILL)
        wait_until(lambda: client.set(key, 1), "another region serves the shard")
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE.*placement forbids"):
            client.get(local)


def test_a_narrower_placement_ends_the_blocked_commands_of_other_regions(tmp_path: Path) -> None:
    with sharded(tmp_path, regions=(US, EU, AP)) as cluster, ThreadPoolExecutor() as pool:
        cluster.create_table("jobs")
        keys = [cluster.key(shard, "jobs:") for shard in (0, 1)]
        cluster.fault("kill", f"{EU}/s1")
        wait_until(lambda: cluster.redis(EU).llen(keys[1]) == 0, "another region serves the shard")
        blocked = [pool.submit(cluster.redis(EU, socket_timeout=100).blpop, key, 90) for key in keys]
        nodes = (f"{EU}/s0", f"{US}/s1", f"{AP}/s1")
        wait_until(lambda: sum(cluster.redis(it).info("clients")["blocked_clients"] for it in nodes) >= 2, "both block")
        cluster.fault("start", f"{EU}/s1")
        narrow = ("table", "alter", "jobs", "--placement", f"{US},{AP}")
        wait_until(lambda: cluster.run(*narrow).returncode == 0, "the table is narrowed")
        for key in keys:
            cluster.redis(US).rpush(key, "private")
        assert all(isinstance(it.exception(timeout=30), redis.RedisError) for it in blocked)
        assert [cluster.redis(US).llen(key) for key in keys] == [1, 1]


def test_availability_counts_the_commands_that_did_not_reach_their_shard(cluster: Sharded) -> None:
    cluster.create_table("carts", "--placement", AP)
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
        cluster.fault("cut", f"{AP}/s1")
        cluster.redis(f"{US}/s1").set(later := cluster.key(1, "later:"), "news")
        wait_until(lambda: cluster.run("region", "remove-node", "3", "--shard", "1").returncode == 0, "the removal")
        wait_until(lambda: client.get(later), "the other shard uses another region instead", 60)
        assert cluster.json("erase", key, "--now")["state"] == "purged"
        cluster.fault("heal")
        assert client.get(key) is None and client.set(later, "kept")
        wait_until(lambda: cluster.redis(f"{US}/s1").get(later) == "kept", "the write reaches the shard")
        assert cluster.json("erase", "status", node=f"{AP}/s0")["erasures"][-1]["state"] == "purged"
