"""Clients that never read, stop half-way, request too much or stay idle take bounded memory, and others are served meanwhile."""

import random
import time

import pytest
import redis
from bystander import bystander
from harness import wait_until
from harness.servers import MIB, Server
from harness.waiting import TIMEOUT_S
from limits import BUFFERS_MIB, CLIENTS_MAX, SLACK_MIB
from resident import Watch
from rude import Rude


def buffered_bytes(node: Server) -> int:
    return node.status()["memory"]["client_buffers_bytes"]


def stopped(node: Server, *reasons: str) -> int:
    """How many clients were closed or refused for these reasons."""
    counts = dict(node.status()["pressure"]["clients_stopped"])
    return sum(counts[reason] for reason in reasons)


def deaf_clients(node: Server, count: int) -> list[Rude]:
    """Connections that have each requested twenty replies of 12 MiB."""
    keys = [f"large{part}" for part in range(12)]
    for key in keys:
        node.redis().set(key, random.randbytes(MIB))
    deaf = [Rude(node.port) for _ in range(count)]
    for client in deaf:
        client.send(f"MGET {' '.join(keys)}\r\n".encode() * 20)
    return deaf


def close_all(node: Server, clients: list[Rude]) -> None:
    for client in clients:
        client.close()
    wait_until(lambda: buffered_bytes(node) == 0, "all buffers are freed")


@pytest.mark.short
def test_clients_that_never_read_share_one_limit(node: Server) -> None:
    with Watch(node.process.pid) as watch, bystander(node.port, writes=True):
        deaf = deaf_clients(node, 60)
        wait_until(lambda: buffered_bytes(node) > BUFFERS_MIB * MIB / 2, "their replies fill the buffers")
        # Nothing closes these clients, so a server that waited for them would never answer.
        assert node.redis().set("beside", 1) and node.redis().get("beside") == "1"
        # Unbounded buffers would keep growing in this time.
        time.sleep(2)
        assert 0 < buffered_bytes(node) <= BUFFERS_MIB * MIB
    watch.assert_growth_below(BUFFERS_MIB + SLACK_MIB, 60 * 12)
    close_all(node, deaf)
    assert_operators_see_memory(node)


def assert_operators_see_memory(node: Server) -> None:
    info = node.redis().info("memory")
    assert (info["maxmemory"], info["maxmemory_policy"]) == (0, "noeviction")
    assert info["used_memory_rss"] > MIB and "journal_pending_bytes" in info
    settings = node.redis().config_get("max*", "client-*", "timeout")
    assert settings["maxmemory-clients"] == str(BUFFERS_MIB * MIB)
    assert settings["client-output-buffer-limit"].startswith("normal 0 ")
    metrics = node.http("GET", "/metrics")[1]
    for name in ["resident_bytes", "client_buffers_bytes", "link_unread_bytes", "clients_stopped_total", "writes_waited_total"]:
        assert f"\nlightcone_{name}" in metrics


def test_the_stall_timeout_closes_clients_that_stop_reading_or_sending(node: Server) -> None:
    node.stop()
    node.set("resp", stall_timeout_ms=2000)
    node.start()
    deaf = deaf_clients(node, 3)
    wait_until(lambda: stopped(node, "replies_not_taken") == len(deaf), "clients that do not read are closed and counted")
    wait_until(lambda: "did not read its replies" in node.log.read_text(), "the log says why")

    unfinished = b"*3\r\n$3\r\nSET\r\n$4\r\nhalf\r\n$8000000\r\n" + b"x" * 7_000_000
    with Watch(node.process.pid) as watch, bystander(node.port, writes=True):
        senders = [Rude(node.port) for _ in range(26)]
        for client in senders:
            client.start(unfinished)
        wait_until(lambda: stopped(node, "request_not_finished", "no_room_for_request") >= 26, "they are closed and counted")
    watch.assert_growth_below(BUFFERS_MIB + SLACK_MIB, 26 * 7)
    close_all(node, senders)
    assert node.redis().get("half") is None


@pytest.mark.short
def test_the_largest_value_passes_and_larger_replies_come_in_pages(node: Server) -> None:
    client, largest = node.redis(decode_responses=False, socket_timeout=TIMEOUT_S), random.randbytes(8 * MIB)
    fields = [f"picture{number}".encode() for number in range(6)]
    with Watch(node.process.pid) as watch, bystander(node.port, writes=False):
        for field in fields:
            client.hset("album", field, largest)
        is_intact = client.hget("album", "picture5") == largest
        assert is_intact
        with pytest.raises(redis.ResponseError, match="^TOOLARGE"):
            client.hgetall("album")
        with pytest.raises(redis.ResponseError, match="HSCAN"):
            client.hvals("album")
        pages = {field: value == largest for field, value in client.hscan_iter("album", count=1000)}
        assert pages == dict.fromkeys(fields, True)
        with pytest.raises(redis.ResponseError, match="^TOOLARGE"):
            client.hmget("album", ["picture0"] * 1000)
        one_byte_more = Rude(node.port)
        one_byte_more.send(b"*3\r\n$3\r\nSET\r\n$1\r\nv\r\n$8388609\r\n")
        assert b"invalid bulk length" in one_byte_more.rest()
        with pytest.raises(redis.ResponseError, match="^TOOLARGE"):
            client.set(b"k" * 20_000, 1)
    watch.assert_growth_below(2 * (16 + 16) + BUFFERS_MIB + SLACK_MIB, 8_000)


def test_a_thousand_idle_clients_keep_little_memory(node: Server) -> None:
    text = b"e" * 100
    with Watch(node.process.pid) as watch, bystander(node.port, writes=True):
        idle = [Rude(node.port) for _ in range(1000)]
        for client in idle:
            client.start(b"ECHO %s\r\n" % text * 300)
        assert all(client.take(len(b"$100\r\n%s\r\n" % text) * 300) for client in idle)
        count = node.status()["clients"]
        assert count >= 1000
        wait_until(lambda: watch.now_bytes / len(idle) < 96 << 10, "each client keeps less than 96 KiB")
        more = [Rude(node.port) for _ in range(CLIENTS_MAX - count + 1)]
        assert any(b"max number of clients" in client.rest() for client in reversed(more[-3:]))
        assert node.status()["pressure"]["clients_refused"] > 0
    for client in idle + more:
        client.close()
    wait_until(lambda: node.status()["clients"] < 50, "all of them have left")
