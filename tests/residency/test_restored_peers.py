"""Nodes under `[[peers]]` are restored, and the only one whose backup is from after an erasure is late or lost."""

import re
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from harness import Cluster, wait_until
from restoring import Node, Nodes, lightcone

COUNT = ("WITH", "ID", "once", "INCRBY", "count", 5)


@pytest.fixture
def peers(start_cluster: Callable[..., Cluster], nodes: Nodes, tmp_path: Path) -> list[Node]:
    """Three restored nodes that have not started. The second has the latest backup."""
    cluster = start_cluster(options=("--rtt-scale", "0.1"))
    peers = [Node(region, cluster.directory(region), cluster.resp_port(region)) for region in cluster.regions]
    nodes.all += peers
    us, eu, ap = peers
    us.redis.set("ann", "private")
    cluster.wait_converged()
    for node in (us, ap, eu):
        node.url = cluster.url(node.region)
        if node is eu:
            assert (eu.redis.incr("count"), eu.redis.execute_command(*COUNT)) == (1, 6)
            eu.cli("erase", "ann")
        node.cli("backup", "--region", node.region, "--to", tmp_path / node.region)
    cluster.stop()
    for node in peers:
        node.config.write_text(re.sub(r"world_port = \d+\n", "", node.config.read_text()))
    restore(peers, tmp_path)
    return peers


def restore(peers: list[Node], backups: Path, *options: object) -> None:
    for node in peers:
        node.stop(is_crash=True)
        shutil.rmtree(node.data)
        node.restore("--from", backups / node.region, *options)


def spawn(*peers: Node) -> None:
    for node in peers:
        node.spawn()


def wait_refusing(node: Node, reason: str) -> None:
    def refuses() -> bool:
        with pytest.raises(redis.RedisError) as refusal:
            node.redis.get("ann")
        if reason not in str(refusal.value):
            raise refusal.value
        return True

    wait_until(refuses, f"{node.region} says: {reason}")


def first_read(node: Node) -> object:
    return wait_until(lambda: [node.redis.get("ann")], f"{node.region} serves clients")[0]


def remove_second(at: Node) -> None:
    wait_until(lambda: lightcone("region", "remove-node", 2, "--at", at.url).returncode == 0, "node 2 is removed")


def test_a_late_peer_is_awaited_and_cannot_be_restored_twice(peers: list[Node], tmp_path: Path) -> None:
    us, eu, ap = peers
    spawn(us, ap)
    wait_refusing(us, "waits for that of node 2")
    time.sleep(12)  # Longer than the wait for a node that is not awaited.
    wait_refusing(ap, "waits for that of node 2")
    lost = wait_until(lambda: [name for name in us.alarms() if name.startswith("region-lost")], "the alarm")
    assert lost == [f"region-lost:{eu.region}"]
    eu.spawn()
    assert [first_read(node) for node in peers] == [None] * 3
    assert wait_until(lambda: us.redis.execute_command(*COUNT), "the retry") == 6
    restore([eu], tmp_path)
    eu.spawn()
    wait_refusing(eu, "restore each of them again")


def test_the_removal_of_a_peer_that_never_started_ends_the_wait(peers: list[Node]) -> None:
    us, _, ap = peers
    spawn(us, ap)
    wait_refusing(us, "remove-node 2")
    remove_second(us)
    assert first_read(us) == first_read(ap) == "private"


def test_a_waiting_peer_replaces_a_failed_leader(peers: list[Node]) -> None:
    def leader_at(node: Node) -> str:
        return wait_until(lambda: node.get("/status")["control_plane"]["leader"], "a leader is elected")

    us, eu, ap = peers
    spawn(us, eu)
    for node in (us, eu):
        wait_refusing(node, "waits for that of node 3")
    leader, follower = (us, eu) if leader_at(us) == us.region else (eu, us)
    follower.stop(is_crash=True)
    # A founder has this file if its peer wins the race to bootstrap the Raft group.
    (follower.data / "raft-newcomer").touch()
    follower.spawn()
    wait_refusing(follower, "waits for that of node 3")
    leader.stop(is_crash=True)
    ap.spawn()
    assert leader_at(ap) in (follower.region, ap.region)
    leader.spawn()
    assert [first_read(node) for node in peers] == [None] * 3


def test_the_removal_of_an_unmerged_node_brings_no_erased_value_back(peers: list[Node], tmp_path: Path) -> None:
    us, eu, ap = peers
    spawn(us, eu)
    # It has reported its backup, and sends no records while it waits.
    wait_refusing(eu, "waits for that of node 3")
    eu.stop(is_crash=True)
    ap.spawn()
    wait_refusing(us, "if that node is lost, restore all nodes again")
    remove_second(us)
    for node in (us, ap):
        wait_refusing(node, "may have erased values")
    restore([us, ap], tmp_path, "--erasures", tmp_path / eu.region / "erasures.json", "--wait-for", "none")
    spawn(us, ap)
    assert first_read(us) is None and first_read(ap) is None
