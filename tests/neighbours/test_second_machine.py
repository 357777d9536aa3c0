"""A region's second machine, as docs/operate/several-machines.md describes it, in a cluster made by `cluster init` and `join`.

Nodes 1, 2 and 3 are in three regions, and node 4 is the neighbour of node 2.
"""

import json
import random
import re
import shutil
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from harness import wait_until
from harness.logs import log_lines
from harness.pipeline import Pipeline
from harness.servers import Server, Servers, running_servers

REGIONS = ["us-east", "eu-west", "ap-south"]
ONE_WAY_MS = 100
VOTERS = re.compile(r"^(\S+) .*the control plane's voters have changed.*\{([\d, ]*)\}")


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[Servers]:
    """Three regions with one node each. After the test all nodes must have the same records."""
    with running_servers(tmp_path) as servers:
        servers.create(REGIONS[0], keys="active-active").start()
        for region in REGIONS[1:]:
            join(servers, region, "a").start()
        wait_for_voters(servers, {1, 2, 3})
        yield servers
        servers.wait_converged()
        assert not servers.logged_errors()


@pytest.mark.short
def test_a_neighbour_gets_the_records_votes_and_returns_the_records(servers: Servers) -> None:
    keys = 20_000
    first, second, third = servers.nodes
    fill(servers, keys)
    neighbour = join(servers, second.region, "b")
    start_empty(neighbour, keys)
    assert_records_came_from(neighbour, second)
    wait_until(lambda: zones(first, second.region) == {2: "a", 4: "b"}, "`region list` shows both zones")
    wait_for_voters(servers, {1, 2, 3})

    replace_voter(servers, second, neighbour)
    # Node 1 is the only former voter that is left, so this change needs the neighbour's vote.
    third.kill()
    first.commit("table", "create", "counted")
    third.start()

    shutil.rmtree(second.data)
    first.cli("region", "renew-node", "2")
    start_empty(second, keys)
    assert_records_came_from(second, neighbour)
    reinitialize_founder(servers, keys)


def test_a_cluster_continues_after_the_loss_of_most_voters(servers: Servers) -> None:
    keys = 1000
    first, second, third = servers.nodes
    fill(servers, keys)
    neighbour = join(servers, second.region, "b")
    start_empty(neighbour, keys)
    replace_voter(servers, second, neighbour)
    shutil.rmtree(second.data)
    first.commit("region", "renew-node", "2")
    start_empty(second, keys)

    for node in third, neighbour:
        node.kill()
    # This is refused as long as the dead nodes may only be late.
    first.commit("region", "remove-node", "4", "--without-majority", "--cluster", "shop")
    servers.nodes.remove(neighbour)
    for node in first, second:
        assert node.redis().set(f"left:{node.id}", 1)
    first.commit("table", "create", "again")
    third.start()
    wait_for_voters(servers, {1, 2, 3})
    reinitialize_founder(servers, keys)


def join(servers: Servers, region: str, zone: str) -> Server:
    """The new node is not started. Its links to the other regions that its node.toml names are slow."""
    node = servers.create(region, inviter=servers.nodes[0], options=("--zone", zone))
    named = {peer["node_id"] for peer in node.settings["peers"]}
    for other in servers.nodes:
        if other.region != region and other.id in named:
            node.set_link(other, one_way_ms=ONE_WAY_MS)
    return node


def fill(servers: Servers, keys: int) -> None:
    """Writes records that cannot be compressed much, and waits until node 2 has them."""
    values = random.Random(1)
    with Pipeline(servers.nodes[0].port) as pipeline:
        for at in range(0, keys, 1000):
            pipeline.run([("SET", f"key:{number}", values.randbytes(60).hex()) for number in range(at, at + 1000)])
    wait_until(lambda: servers.nodes[1].redis().dbsize() == keys, "node 2 has the records")


def start_empty(node: Server, keys: int) -> None:
    node.spawn()
    wait_for_records(node, keys)


def wait_for_records(node: Server, keys: int) -> None:
    """A node without records refuses clients until it has them, so no client misses one."""

    def is_healthy() -> bool:
        with suppress(redis.RedisError):
            assert node.redis().get(f"key:{keys - 1}") is not None
        return node.http("GET", "/health")[0] == 200

    wait_until(is_healthy, f"{node} serves clients")
    assert node.redis().dbsize() >= keys


def assert_records_came_from(node: Server, neighbour: Server) -> None:
    received = {peer["node_id"]: peer["wire_received_bytes"] for peer in node.status()["peers"]}
    from_neighbour = received.pop(neighbour.id)
    assert from_neighbour > 4 * sum(received.values())


def replace_voter(servers: Servers, voter: Server, neighbour: Server) -> None:
    """Kills node 2. Its neighbour accepts every write, and soon votes in its place."""
    voter.kill()
    errors: list[redis.RedisError] = []

    def is_replaced() -> bool:
        try:
            neighbour.redis().set(f"meanwhile:{time.time_ns()}", 1)
        except redis.RedisError as error:
            errors.append(error)
        return voters(servers) == {1, 3, 4}

    wait_until(is_replaced, "node 4 votes instead of node 2")
    assert not errors


def reinitialize_founder(servers: Servers, keys: int) -> None:
    """Node 1 loses its disk. Its node.toml names no other node, and it is the only node of its region."""
    founder = servers.nodes[0]
    founder.kill()
    shutil.rmtree(founder.data)
    founder.start(healthy=False)
    # In this time the node would have created a cluster of its own.
    until = time.monotonic() + 8
    while time.monotonic() < until:
        for command in ("GET", "key:1"), ("SET", "astray", 1):
            with pytest.raises(redis.RedisError):
                founder.redis().execute_command(*command)
        time.sleep(0.1)
    servers.nodes[2].cli("region", "renew-node", "1")
    wait_for_records(founder, keys)
    wait_until(lambda: 1 in voters(servers), "node 1 votes again")


def zones(node: Server, region: str) -> dict[int, str]:
    regions = json.loads(node.cli("region", "list", "--json"))["regions"]
    return {node["node_id"]: node["zone"] for each in regions if each["name"] == region for node in each["nodes"]}


def voters(servers: Servers) -> set[int]:
    """The nodes that vote on the catalogue, as a leader has last logged them."""
    matches = [VOTERS.search(line) for node in servers.created for line in log_lines(node.log)]
    _, latest = max((match.groups() for match in matches if match), default=("", ""))
    return {int(number) for number in latest.split(",") if number}


def wait_for_voters(servers: Servers, wanted: set[int]) -> None:
    servers.wait_until(lambda: voters(servers) == wanted, f"the voters are {wanted}")
