"""No single node's failure blocks a failover while a majority is alive."""

from collections.abc import Callable
from pathlib import Path

import pytest
from harness import Cluster, wait_until
from primaries import Counting, create, incr, status, temporary
from restoring import restore_cluster

Start = Callable[..., Cluster]


@pytest.mark.parametrize(
    ("regions", "nodes", "ack"),
    [(("us-east", "eu-west"), 2, "regions(2)"), pytest.param(("eu-west",), 3, "zones(2)", marks=pytest.mark.short)],
)
def test_a_neighbour_takes_over_in_fewer_than_three_regions(
    start_cluster: Start, regions: tuple[str, ...], nodes: int, ack: str
) -> None:
    cluster = start_cluster(regions=regions, nodes_per_region=nodes)
    create(cluster, "orders", "eu-west", "--ack", ack)
    assert cluster.json("table", "show", "orders")["policy"]["failover"] == "auto"
    with Counting(cluster, "eu-west/2", "orders:n") as counting:
        cluster.fault("kill", "eu-west/1")
        wait_until(lambda: temporary(cluster, "orders", "eu-west/2"), "another node is the primary")
        counting.wait_for_more()
    counting.assert_nothing_lost()
    assert [region for region, _ in temporary(cluster, "orders", "eu-west/2")] == ["eu-west"]


def test_two_equal_regions_keep_their_primaries_when_they_are_partitioned(start_cluster: Start) -> None:
    cluster = start_cluster(regions=("us-east", "eu-west"), nodes_per_region=2)
    create(cluster, "orders", "eu-west")
    cluster.fault("cut", "us-east", "eu-west")
    with pytest.raises(Exception, match="NOHOME|closed"):
        cluster.redis("us-east").incr("orders:elsewhere")
    assert incr(cluster, "eu-west/2", "orders:n") >= 1
    assert temporary(cluster, "orders", "us-east") == []


def test_an_operator_fails_over_to_a_neighbour(start_cluster: Start) -> None:
    cluster = start_cluster(regions=("us-east", "eu-west"), nodes_per_region=2)
    create(cluster, "orders", "eu-west", "--failover", "manual")
    cluster.fault("kill", "eu-west/1")
    take = ("home", "take", "orders", "--to", "eu-west")
    wait_until(lambda: cluster.run(*take, node="eu-west/2").returncode == 0, "home take succeeds")
    assert incr(cluster, "eu-west/2", "orders:n") >= 1


@pytest.mark.parametrize("failed", ["eu-west", "eu-west/1"])
def test_a_dead_node_in_a_surviving_region_does_not_block_a_failover(start_cluster: Start, failed: str) -> None:
    cluster = start_cluster(nodes_per_region=2)
    create(cluster, "orders", "eu-west", "--ack", "majority")
    dead = status(cluster, "us-east/2")["node_id"]
    with Counting(cluster, "ap-northeast", "orders:n") as counting:
        cluster.fault("kill", "us-east/2")
        wait_until(lambda: dead in status(cluster, "eu-west")["homes"]["excluded"], "the primary excludes the node")
        wait_until(lambda: has_voters(cluster, dead), "the dead node has no vote in the control plane")
        counting.wait_for_more()
        cluster.fault("kill", failed)
        wait_until(lambda: temporary(cluster, "orders", "ap-northeast"), "another node is the primary")
        counting.wait_for_more()
    counting.assert_nothing_lost()


def has_voters(cluster: Cluster, dead: int) -> bool:
    return dead not in status(cluster, "eu-west")["control_plane"]["voter_nodes"]


def test_a_restored_primary_is_replaced_before_its_first_write(cluster: Cluster, tmp_path: Path) -> None:
    create(cluster, "orders", "eu-west", "--ack", "all")
    count = incr(cluster, "eu-west", "orders:n")
    cluster.cli("backup", "--region", "eu-west", "--to", str(tmp_path), node="eu-west")
    restore_cluster(cluster, "--from", tmp_path)
    cluster.cli("table", "alter", "orders", "--ack", "regions(2)")
    cluster.fault("kill", "eu-west")
    wait_until(lambda: temporary(cluster, "orders", "us-east"), "another node is the primary")
    assert incr(cluster, "us-east", "orders:n") == count + 1
