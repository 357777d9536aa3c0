"""Alarms fire for real faults, and `lightcone availability` and drills count the commands that these faults cost."""

import json
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import redis
from harness import Cluster, Node, wait_until
from primaries import alarms, create


def counts(cluster: Cluster, node: str) -> dict[str, tuple[int, int]]:
    report = json.loads(cluster.run("availability", "--json", node=node).stdout)
    return {table["table"]: (table["succeeded"], table["failed"]) for table in report["tables"]}


def test_a_partition_costs_availability_and_causes_conflicts(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"], options=["--rtt-scale", "0.1"])
    cluster.create_table("orders", "--home", "us-east")
    here, there = cluster.redis("us-east"), cluster.redis("eu-west")
    for is_transaction in (False, True):
        pipeline = there.pipeline(transaction=is_transaction)
        for _ in range(20):
            pipeline.incr("orders:n")
        pipeline.execute()
    with pytest.raises(redis.ResponseError, match="WRONGTYPE"):
        here.hget("orders:n", "field")
    wait_until(lambda: counts(cluster, "us-east")["orders"] == (21, 0), "pipelines and transactions are counted")
    assert "met" in cluster.cli("availability")

    cluster.fault("cut", "us-east", "eu-west")
    for client in (here, there):
        client.mset({f"cart{number}": str(client) for number in range(150)})
    wait_until(lambda: "region-lost:us-east" in alarms(cluster, "eu-west"), "the partition is noticed")
    with pytest.raises(redis.ResponseError, match="NOHOME"):
        there.incr("orders:n")
    assert "did not respond" in cluster.run("availability").stdout
    cluster.fault("heal")
    wait_until(lambda: "conflicts:default" in alarms(cluster, "us-east"), "the conflicts raise an alarm")
    wait_until(lambda: counts(cluster, "us-east")["orders"] == (21, 1), "the other node's failure is counted")
    missed = cluster.run("availability", "--window", "1h")
    assert (missed.returncode, missed.stderr) == (1, "lightcone: below the target of 99.99 %: orders\n")
    assert cluster.run("availability", "--target", "95").returncode == 0
    assert cluster.run("availability", "--table", "default").returncode == 0


@pytest.mark.short
def test_the_metrics_token_can_be_replaced_and_availability_outlives_a_restart(node: Node) -> None:
    node.start()
    node.redis().set("a", 1)
    node.stop()
    node.write_secret("http.token", "full")
    node.write_secret("metrics.token", "first")
    node.configure('token_file = "http.token"\nmetrics_token_file = "metrics.token"')
    node.start()

    def get(path: str, token: str) -> tuple[int, Any]:
        return node.http("GET", path, {"Authorization": f"Bearer {token}"})

    assert get("/v1/availability", "full")[1]["tables"] == [{"table": "default", "succeeded": 1, "failed": 0}]
    assert [get(path, "first")[0] for path in ("/metrics", "/status")] == [200, 401]
    node.write_secret("metrics.token", "second")
    wait_until(lambda: get("/metrics", "second")[0] == 200, "the new token is loaded")
    assert get("/metrics", "first")[0] == 401


def test_packet_loss_and_a_dead_node_raise_alarms(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"], nodes_per_region=2)
    cluster.fault("loss", "us-east/1", "eu-west/1", "--percent", "10")
    cluster.fault("kill", "eu-west/2")
    lossy, dead = (cluster.http("GET", "/status", node="eu-west/1")[1]["node_id"], "node-lost:eu-west/")
    wait_until(lambda: any(name.startswith(dead) for name in alarms(cluster, "us-east/1")), "the dead node", 90)
    wait_until(lambda: f"packet-loss:eu-west/{lossy}" in alarms(cluster, "us-east/1"), "the lossy link", 90)
    assert not any(name.startswith("packet-loss") for name in alarms(cluster, "us-east/2"))


def test_different_settings_and_a_node_without_writes_raise_alarms_on_peers(new_node: Callable[..., Node]) -> None:
    first = new_node(keys="active-active")
    first.start()
    second = new_node("eu-west", first)
    second.configure("[limits]\nvalue_bytes_max = 4096")
    second.start()
    third = new_node("ap-northeast", first)
    third.start()
    wait_until(lambda: len(first.http("GET", "/status")[1]["control_plane"]["voters"]) == 3, "three nodes vote")
    third.stop()
    shutil.rmtree(third.directory / "data")
    third.start(healthy=False)
    text = wait_until(lambda: first.alarms().get("config:limits.value_bytes_max"), "the setting differs", 90)
    assert text == "limits.value_bytes_max is 8388608 on this node, but 4096 on node 2 of eu-west"
    wait_until(lambda: "no-writes" in third.alarms(), "the node with the new disk reports itself", 60)
    wait_until(lambda: "no-writes:ap-northeast/3" in first.alarms(), "its peer reports it", 60)
    assert [name for name in first.alarms() if name.startswith("config")] == ["config:limits.value_bytes_max"]


def test_a_drill_counts_refused_clients_and_only_acknowledged_writes(cluster: Cluster) -> None:
    create(cluster, "orders", "eu-west", "--ack", "regions(2)")
    client, refused = cluster.redis("eu-west"), 0
    with ThreadPoolExecutor() as pool:
        drill = pool.submit(cluster.run, "drill", "region-loss", "eu-west", "--for", "5s", "--json")
        while not drill.done():
            try:
                client.incr("orders:n")
            except redis.RedisError:
                refused += 1
    report = json.loads(drill.result().stdout)
    assert "orders" not in [table["table"] for table in report["would_have_lost"]["tables"]]
    assert report["failed_commands"]["orders"] >= refused > 0


def test_a_drill_is_refused_for_a_table_that_only_its_region_stores(cluster: Cluster) -> None:
    cluster.cli("table", "create", "payroll", "--home", "eu-west", "--placement", "eu-west")
    drill = ("drill", "region-loss", "eu-west", "--dry-run")
    refused = cluster.run(*drill)
    assert refused.returncode != 0 and "payroll because of failover=manual" in refused.stderr
    cluster.cli(*drill, "--accept-stop")
