"""Subscriptions cost the same however many there are, and slow subscribers cannot fill a node's memory."""

import socket
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import Cluster, wait_until
from primaries import status

NODE = "us-east"


@pytest.fixture
def cluster(start_cluster: Callable[..., Cluster]) -> Cluster:
    return start_cluster(regions=[NODE])


def stalled_subscriber(cluster: Cluster, stack: ExitStack, channel: str) -> None:
    connection = stack.enter_context(socket.socket())
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.connect(("127.0.0.1", cluster.resp_port(NODE)))
    connection.sendall(f"SUBSCRIBE {channel}\r\n".encode())
    assert connection.recv(100).endswith(b":1\r\n")


@pytest.mark.short
def test_the_slowest_subscribers_are_disconnected_when_all_together_exceed_the_limit(cluster: Cluster) -> None:
    client, payload = cluster.redis(NODE), "x" * 7_000_000
    limit = status(cluster, NODE)["memory"]["unread_messages_bytes_max"]
    fitting = limit // len(payload)
    with ExitStack() as stack, client.pubsub() as reader:
        reader.subscribe("live")
        assert reader.get_message(timeout=30)
        for number in range(fitting + 3):
            stalled_subscriber(cluster, stack, f"room:{number}")
            assert client.publish(f"room:{number}", payload) == 1
            assert status(cluster, NODE)["memory"]["unread_messages_bytes"] <= limit
            assert client.publish("live", number) == 1
            assert reader.get_message(timeout=30)["data"] == str(number)
        wait_until(lambda: fitting // 2 <= len(client.pubsub_channels("room:*")) <= fitting, "some subscribers are left")
    wait_until(lambda: status(cluster, NODE)["memory"]["unread_messages_bytes"] == 0, "the messages are freed")


def test_subscribers_share_one_copy_of_a_message(cluster: Cluster) -> None:
    client, payload = cluster.redis(NODE), "x" * 7_000_000
    with ExitStack() as stack:
        readers = [stack.enter_context(cluster.redis(NODE, protocol=protocol).pubsub()) for protocol in (2, 3)]
        for reader in readers:
            reader.psubscribe("n*")
            assert reader.get_message(timeout=30)
        for _ in range(60):
            stalled_subscriber(cluster, stack, "news")
        before = status(cluster, NODE)["memory"]["resident_bytes"]
        assert (client.publish("news", payload), client.publish("news", "small")) == (62, 62)
        for reader in readers:
            assert [reader.get_message(timeout=30)["data"] for _ in range(2)] == [payload, "small"]
        assert status(cluster, NODE)["memory"]["resident_bytes"] - before < 100 << 20
        assert client.pubsub_numsub("news", "other") == [("news", 60), ("other", 0)]


def test_a_subscription_costs_the_same_however_many_the_connection_has(cluster: Cluster) -> None:
    def cpu_ticks() -> int:
        fields = Path(f"/proc/{cluster.pid(NODE)}/stat").read_text().rpartition(")")[2].split()
        return int(fields[11]) + int(fields[12])

    def cost(subscribe: Callable[..., None], first: int, count: int) -> int:
        before = cpu_ticks()
        subscribe(*(f"room:{number}" for number in range(first, first + count)))
        for _ in range(count):
            assert subscriber.get_message(timeout=60)
        return cpu_ticks() - before

    with cluster.redis(NODE).pubsub() as subscriber:
        early = cost(subscriber.subscribe, 0, 5000)
        cost(subscriber.psubscribe, 0, 40_000)
        assert cost(subscriber.subscribe, 5000, 5000) < early * 3 + 20
        assert cost(subscriber.unsubscribe, 5000, 5000) < early * 3 + 20
