"""A pipeline of any reads and writes takes one round trip to its primary, and keeps its order through a failover."""

import select
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import redis
from harness import Cluster, running_cluster, wait_until
from harness.links import heal
from harness.pipeline import Command, Pipeline, encoded

HOME, NEAR, FAR = "us-east", "eu-west", "ap-northeast"
INCREMENT = "return redis.call('INCR', KEYS[1])"


def mixed(key: str, count: int) -> tuple[list[Command], list[Any]]:
    """Commands that add 3 to a counter in three writes, and their replies if the counter is at `count`."""

    def text(more: int) -> bytes:
        return b"%d" % (count + more)

    steps = [
        (("GET", key), text(0)),
        (("INCR", key), count + 1),
        (("GET", key), text(1)),
        (("PING",), b"PONG"),
        (("SETNX", key, 0), 0),
        (("MULTI",), b"OK"),
        (("INCR", key), b"QUEUED"),
        (("GET", key), b"QUEUED"),
        (("EXEC",), [count + 2, text(2)]),
        (("MGET", key, f"{key}:absent"), [text(2), None]),
        (("EVAL", INCREMENT, 1, key), count + 3),
    ]
    return [command for command, _ in steps], [reply for _, reply in steps]


def repeated(key: str, count: int, times: int) -> tuple[list[Command], list[Any]]:
    parts = [mixed(key, count + 3 * turn) for turn in range(times)]
    return [command for commands, _ in parts for command in commands], [reply for _, replies in parts for reply in replies]


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Writes wait for all three regions if their connection asks for that, and for as long as a test withholds one."""
    with running_cluster(tmp_path_factory.mktemp("c"), keys="consistent") as cluster:
        cluster.cli("table", "alter", "default", "--ack-timeout-ms", "60000")
        cluster.create_table("global", "--preset", "global", "--home", HOME, "--ack-timeout-ms", "60000")
        yield cluster


@pytest.mark.parametrize(
    ("region", "key", "setup"),
    [
        pytest.param(NEAR, "n", [], id="outside", marks=pytest.mark.short),
        pytest.param(NEAR, "n", [("SELECT", 3)], id="another-database"),
        pytest.param(NEAR, "n", [("AUTH", "ann", "secret")], id="limited-user"),
        pytest.param(NEAR, "global:n", [], id="global"),
        pytest.param(HOME, "n", [], id="home"),
        pytest.param(HOME, "global:n", [], id="global-home"),
    ],
)
def test_the_primary_executes_a_whole_pipeline_before_its_first_reply(shared: Cluster, region: str, key: str, setup: list[Command]) -> None:
    if setup and setup[0][0] == "AUTH":
        shared.redis(region).execute_command("ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~n*")
    times = 2 if region == HOME else 20
    commands, expected = repeated(key, 1, times)

    def entries() -> int:
        return sum(shared.status(HOME)["applied"].values())

    with Pipeline(shared.resp_port(region)) as client:
        client.run([*setup, ("SESSION", "ACK", "all"), ("SET", key, 0)])
        before = entries()
        shared.fault("cut", FAR)
        try:
            # The second part arrives while the first command is waiting already.
            parts = [[("INCR", key), *commands]] if region == HOME else [[("INCR", key), *commands[:7]], commands[7:]]
            for part in parts:
                client.socket.sendall(b"".join(map(encoded, part)))
                wait_until(lambda: entries() > before, "the first write is executed")
            wait_until(lambda: entries() >= before + 1 + 3 * times, "all writes are executed")
            assert not select.select([client.socket], [], [], 0)[0], "the first reply lacks a region"
        finally:
            heal(shared)
        assert [client.read() for _ in range(1 + len(commands))] == [1, *expected]


def test_reads_are_sent_behind_a_read_that_waits(shared: Cluster) -> None:
    with Pipeline(shared.resp_port(NEAR)) as client:
        client.run([("SESSION", "ACK", "all"), ("DEL", "last")])
        shared.fault("cut", FAR)
        try:
            shared.redis(HOME).set("read", "x")
            client.socket.sendall(encoded(("GET", "read")) * 500 + encoded(("SET", "last", 1)))
            wait_until(lambda: shared.redis(HOME).get("last"), "the write behind the reads is executed")
            assert not select.select([client.socket], [], [], 0)[0], "the first read lacks a region"
        finally:
            heal(shared)
        assert [client.read() for _ in range(501)] == [b"x"] * 500 + [b"OK"]


def test_commands_that_cannot_be_sent_ahead_keep_their_places(shared: Cluster) -> None:
    client = shared.redis(FAR, single_connection_client=True)
    lines = """DEL a q; SET a 1; SELECT 1; SET a 2; GET a; LPUSH q x; LMPOP 1 q LEFT; SELECT 0; GET a; MULTI; SET a 3; NOSUCH; EXEC; GET a
        WATCH a; SET a 4; MULTI; SET a 5; EXEC; GET a; MULTI; SET a 6; DISCARD; RPUSH q y; BLPOP q 5; LLEN q; LPUSH a x; MULTI; LLEN a; INCR a; EXEC"""
    commands = [line.split() for line in lines.replace("\n", ";").split(";")]

    def read() -> Any:
        try:
            return repr(client.connection.read_response())
        except redis.ResponseError as error:
            return str(error)

    one_by_one = [client.connection.send_command(*words) or read() for words in commands]
    client.connection.send_packed_command(client.connection.pack_commands(commands))
    assert [read() for _ in commands][1:] == one_by_one[1:]


def test_a_pipeline_of_large_reads_is_answered(shared: Cluster) -> None:
    value = b"x" * 1_000_000
    with Pipeline(shared.resp_port(NEAR)) as client:
        client.run([("SET", "large", value)])
        assert client.run([("GET", "large")] * 80 + [("DEL", "large")]) == [value] * 80 + [1]


def test_pipelines_keep_their_order_through_a_failover(start_cluster: Callable[..., Cluster]) -> None:
    """One of the clients' regions becomes the primary, and the other one turns to it."""
    cluster = start_cluster(keys="consistent")
    counts = {(region, f"n:{region}:{number}"): 0 for region in (NEAR, FAR) for number in range(6)}
    is_over = threading.Event()

    def count_up(region: str, key: str) -> None:
        with Pipeline(cluster.resp_port(region)) as client:
            client.run([("SET", key, 0)])
            while not is_over.is_set():
                commands, expected = repeated(key, counts[region, key], 2)
                assert client.run(commands) == expected
                counts[region, key] += 6

    with ThreadPoolExecutor(len(counts)) as pool:
        clients = [pool.submit(count_up, *place) for place in counts]

        def wait_for_progress() -> None:
            before = dict(counts)
            wait_until(lambda: any(it.done() for it in clients) or all(counts[it] > before[it] + 12 for it in counts), "all clients go on")

        try:
            wait_for_progress()
            cluster.fault("kill", HOME)
            wait_for_progress()
        finally:
            is_over.set()
    for client in clients:
        client.result()
