"""The catalogue stays changeable down to one node, and reaches every node that any path reaches."""

import json
import shutil
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import combinations
from typing import Any

import pytest
import redis
from harness import Cluster, Node, wait_until

FIVE_REGIONS = ("us-east", "eu-west", "ap-northeast", "us-west", "eu-north")


def control_plane(node: Node) -> dict[str, Any]:
    return node.http("GET", "/status")[1]["control_plane"]


def start_voters(new_node: Callable[..., Node], *regions: str) -> list[Node]:
    """Starts a node in each of these regions, and waits until all of them vote. The first one leads."""
    nodes: list[Node] = []
    for region in regions:
        nodes.append(new_node(region, nodes[0] if nodes else None, keys="active-active"))
        nodes[-1].start()
    ids = list(range(1, len(nodes) + 1))
    wait_until(lambda: all(control_plane(node)["voter_nodes"] == ids for node in nodes), "every node votes")
    return nodes


def succeed(node: Node, *arguments: str) -> Any:
    done = node.run(*arguments, "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def wait_until_changeable(node: Node, table: str = "after") -> None:
    def is_created() -> bool:
        # An attempt that has timed out may be committed later.
        return any(node.run("table", action, table).returncode == 0 for action in ("create", "show"))

    wait_until(is_created, "a table can be created", timeout_s=90)


@pytest.mark.parametrize(("asked", "removed"), [(0, 1), (0, 0), (1, 0), (1, 1)])
def test_one_of_two_nodes_is_removed_and_stopped(new_node: Callable[..., Node], asked: int, removed: int) -> None:
    nodes = start_voters(new_node, "us-east", "us-east")
    assert "still_voting" not in succeed(nodes[asked], "region", "remove-node", str(removed + 1))
    nodes[removed].stop()
    remaining = nodes[1 - removed]
    assert control_plane(remaining)["voter_nodes"] == [2 - removed]
    wait_until_changeable(remaining)
    assert "continues the control plane alone" not in remaining.log.read_text()


@pytest.mark.short
def test_a_removed_node_does_not_tell_clients_to_retry(new_node: Callable[..., Node]) -> None:
    home, removed = start_voters(new_node, "us-east", "eu-west")
    succeed(home, "table", "create", "orders", "--writers", "home(us-east)")
    wait_until(lambda: removed.run("table", "show", "orders").returncode == 0, "the table is known")
    succeed(home, "region", "remove", "eu-west")
    wait_until(lambda: "this node rejects reads and writes" in removed.log.read_text(), "the node learns of its removal")
    for key in ("orders:1", "plain"):
        with pytest.raises(redis.ResponseError, match="^UNAVAILABLE .* removed from the cluster"):
            removed.redis().set(key, "late")
        assert home.redis().get(key) is None


def test_a_removed_node_disconnects_waiting_clients(new_node: Callable[..., Node]) -> None:
    remaining, removed = start_voters(new_node, "us-east", "eu-west")

    def send(line: str) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", removed.port), timeout=30)
        connection.sendall(f"{line}\r\n".encode())
        return connection

    def wait_closed(connection: socket.socket) -> None:
        with connection:
            while connection.recv(1024):
                pass

    reads = ["XREAD BLOCK 0 STREAMS log $", "WAIT 5 0", "SUBSCRIBE news"]
    observer = removed.redis()
    waiting = [send(line) for line in ["BLPOP jobs 0", *reads]]
    wait_until(lambda: observer.info()["blocked_clients"] == 3 and observer.pubsub_channels(), "the clients wait")
    succeed(remaining, "region", "remove", "eu-west")
    for connection in waiting:
        wait_closed(connection)
    wait_closed(send("WAIT 5 0"))
    for line in ("XREAD BLOCK 0 STREAMS log $", "SUBSCRIBE news", "PUBLISH news late", "GET log"):
        with send(line) as connection:
            assert connection.recv(1024).startswith(b"-UNAVAILABLE this node was removed"), line
    assert observer.ping()


def test_a_node_that_was_removed_during_a_partition_learns_it_when_its_links_heal(cluster: Cluster) -> None:
    cluster.fault("cut", "ap-northeast")
    wait_until(lambda: cluster.run("region", "remove-node", "3").returncode == 0, "the node is removed")
    cluster.fault("heal", "--no-wait")
    wait_until(lambda: cluster.http("GET", "/health", node="ap-northeast")[0] == 503, "the node learns of its removal")
    with pytest.raises(redis.ResponseError, match="removed from the cluster"):
        cluster.redis("ap-northeast").set("late", 1)


def test_a_region_with_most_of_the_votes_is_removed(new_node: Callable[..., Node]) -> None:
    *removed, remaining = start_voters(new_node, "us-east", "us-east", "eu-west")
    assert "still_voting" not in succeed(remaining, "region", "remove", "us-east")
    for node in removed:
        node.stop()
    wait_until_changeable(remaining)


def test_a_removed_node_whose_vote_is_needed_is_named_and_can_be_lost(new_node: Callable[..., Node]) -> None:
    first, removed, down = start_voters(new_node, "us-east", "eu-west", "us-east")
    down.stop()
    wait_until(lambda: first.http("GET", "/status")[1]["peers"][1]["silent_ms"] > 3000, "the leader misses node 3")
    assert succeed(first, "region", "remove", "eu-west")["still_voting"] == [2]
    succeed(first, "table", "create", "meanwhile")
    removed.stop()
    wait_until(lambda: "catalogue:removal" in first.alarms(), "the alarm fires", timeout_s=90)
    assert "lightcone region remove eu-west --without-majority" in first.run("status").stdout
    succeed(first, "region", "remove", "eu-west", "--without-majority", "--cluster", "shop")
    wait_until_changeable(first)
    assert "warning" not in control_plane(first)


def test_one_of_two_nodes_is_reinitialized(new_node: Callable[..., Node]) -> None:
    first, second = start_voters(new_node, "us-east", "us-east")
    succeed(first, "region", "reinitialize-node", "2")
    wait_until_changeable(first)
    wait_until(lambda: second.run("table", "show", "after").returncode == 0, "node 2 follows", timeout_s=90)
    wait_until(lambda: control_plane(first)["voter_nodes"] == [1, 2], "node 2 votes again")
    wait_until(lambda: second.redis().set("key", "value"), "node 2 accepts writes")


def test_a_node_that_has_missed_a_replaced_disk_does_not_stop_its_node(new_node: Callable[..., Node]) -> None:
    first, replaced, third, fourth, absent = start_voters(new_node, *FIVE_REGIONS)
    succeed(absent, "table", "create", "before")
    for node in absent, replaced:
        node.stop()
    shutil.rmtree(replaced.config.parent / "data")
    succeed(first, "region", "reinitialize-node", "2")
    replaced.start()
    wait_until(lambda: replaced.redis().set("key", "before"), "node 2 accepts writes")
    wait_until(lambda: 2 in control_plane(replaced)["voter_nodes"], "node 2 votes again")
    for node in replaced, first, third, fourth:
        node.stop()
    for node in replaced, absent:
        node.start(healthy=False)
    wait_until(lambda: any(peer["up"] for peer in absent.http("GET", "/status")[1]["peers"]), "the two are linked")
    # Without a leader, node 2 asks for votes, and after five seconds for its registration.
    time.sleep(8)
    for node in first, third, fourth:
        node.start(healthy=False)
    wait_until_changeable(absent)
    wait_until(lambda: replaced.redis().set("key", "after"), "node 2 still accepts writes", timeout_s=30)
    assert "another data directory" not in absent.log.read_text()


def leader_of(cluster: Cluster) -> str:
    return wait_until(lambda: cluster.json("status")["control_plane"]["leader"], "a leader is known")


def test_the_catalogue_crosses_a_chain_of_regions(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=FIVE_REGIONS[:4], options=("--rtt-scale", "0.1"))
    leader = leader_of(cluster)
    chain = [leader, *(region for region in cluster.regions if region != leader)]
    for one, other in combinations(range(4), 2):
        if other > one + 1:
            cluster.fault("cut", chain[one], chain[other])
    wait_until(lambda: cluster.run("table", "create", "far", node=chain[-1]).returncode == 0, "the far end proposes")
    for region in chain:
        wait_until(lambda at=region: cluster.run("table", "show", "far", node=at).returncode == 0, f"{region} has it")


def test_a_node_that_is_cut_from_the_leader_learns_of_a_failover(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(nodes_per_region=2)
    leader = leader_of(cluster)
    home, third = (region for region in cluster.regions if region != leader)
    cluster.create_table("seats", "--preset", "external", "--home", home)
    neighbour = cluster.redis(f"{home}/2")
    wait_until(lambda: neighbour.set("seats:1", "ann"), "the table accepts writes")
    cluster.fault("cut", home, leader)
    cluster.fault("kill", f"{home}/1")
    wait_until(lambda: cluster.redis(third).set("seats:2", "bob"), "the table fails over", timeout_s=60)
    wait_until(lambda: neighbour.set("seats:3", "kim"), "the neighbour writes again", timeout_s=60)


def test_a_node_that_is_cut_from_the_leader_releases_orphaned_locks(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=FIVE_REGIONS)
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)")
    leader = leader_of(cluster)
    coordinator, participant, bystander, _ = (region for region in cluster.regions if region != leader)
    source, target = f"accounts:{coordinator}:main", f"accounts:{participant}:main"
    for key in (source, target):
        wait_until(lambda key=key: cluster.redis(bystander).set(key, 0), "the table accepts writes")
    cluster.fault("cut", leader, participant)

    def transfer() -> None:
        client = cluster.redis(coordinator)
        with suppress(redis.ConnectionError):
            while True:
                with suppress(redis.ResponseError):
                    client.pipeline().decr(source).incr(target).execute()

    for _ in range(4):
        threading.Thread(target=transfer, daemon=True).start()
    wait_until(lambda: int(cluster.redis(participant).get(target)) >= 5, "transfers commit", timeout_s=60)
    cluster.fault("kill", coordinator)
    wait_until(lambda: cluster.redis(participant).set(f"{source}:probe", 1), "the failover is known", timeout_s=60)
    balances = wait_until(lambda: cluster.redis(bystander).mget(source, target), "the keys are unlocked", timeout_s=60)
    assert sum(map(int, balances)) == 0
