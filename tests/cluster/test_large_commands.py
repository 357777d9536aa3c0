"""Commands on large collections: their results, and their effect on other clients."""

import threading
import time
from collections.abc import Callable, Iterable

import pytest
from harness import Cluster
from harness.pipeline import Command, Pipeline

REGIONS = ["us-east", "eu-west"]
FILLS: dict[str, Callable[[range], list[Command]]] = {
    "list": lambda numbers: [["RPUSH", "big", *numbers]],
    "hash": lambda numbers: [["HSET", "big", *twice(numbers)]],
    "set": lambda numbers: [["SADD", "big", *numbers]],
    "sorted set": lambda numbers: [["ZADD", "big", *twice(numbers)]],
    "stream": lambda numbers: [["XADD", "big", f"{number + 1}-0", "f", number] for number in numbers],
}


def twice(numbers: Iterable[int]) -> list[int]:
    return [number for number in numbers for _ in range(2)]


def fill(cluster: Cluster, kind: str, count: int) -> None:
    with Pipeline(cluster.resp_port(REGIONS[0])) as client:
        for first in range(0, count, 1000):
            client.run(FILLS[kind](range(first, first + 1000)))
    cluster.wait_converged()


def test_a_large_deletion_keeps_concurrent_writes_and_survives_a_crash(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "sorted set", 20_000)
    cluster.fault("cut", *REGIONS)
    cluster.redis("eu-west").zadd("big", {"concurrent": 1})
    client = cluster.redis("us-east")
    assert client.delete("big") == 1
    client.zadd("big", {"later": 2})
    cluster.fault("kill", "us-east")
    cluster.fault("start", "us-east")
    cluster.fault("heal")
    cluster.wait_converged()
    for region in REGIONS:
        assert cluster.redis(region).zrange("big", 0, -1) == ["concurrent", "later"]
        assert cluster.metric("lightcone_divergences_total", region) == 0


def test_a_long_read_shows_one_moment(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "list", 60_000)
    done = threading.Event()

    def rotate() -> None:
        client = cluster.redis("us-east")
        while not done.is_set():
            client.lmove("big", "big", "LEFT", "RIGHT")

    writer = threading.Thread(target=rotate)
    writer.start()
    try:
        with Pipeline(cluster.resp_port("us-east")) as client:
            replies = [[int(element) for element in client.run([["LRANGE", "big", 0, -1]])[0]] for _ in range(4)]
    finally:
        done.set()
        writer.join()
    assert replies[0][0] != replies[-1][0], "the list was rotated meanwhile"
    for reply in replies:
        assert reply == [(reply[0] + offset) % 60_000 for offset in range(60_000)]


def longest_wait(cluster: Cluster, command: Command) -> float:
    """Runs a command, and returns the longest wait of another client in any region until the regions agree."""
    done, waits = threading.Event(), [0.0]

    def stand_by(region: str) -> None:
        with Pipeline(cluster.resp_port(region)) as client:
            while not done.wait(0.002):
                start = time.monotonic()
                client.run([["DEL", "absent"]])
                waits.append(time.monotonic() - start)

    bystanders = [threading.Thread(target=stand_by, args=[region]) for region in REGIONS]
    for bystander in bystanders:
        bystander.start()
    try:
        cluster.redis_cli(REGIONS[0], *command)
        # An expired key is deleted a moment later.
        time.sleep(1)
        cluster.wait_converged()
    finally:
        done.set()
        for bystander in bystanders:
            bystander.join()
    return max(waits)


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "commands"),
    [
        ("list", ["LRANGE big 0 -1", "LTRIM big 0 9"]),
        ("hash", ["HGETALL big", "DEL big"]),
        ("set", ["SMEMBERS big", "PEXPIRE big 1"]),
        ("sorted set", ["ZRANGE big 0 -1", "SET big value"]),
        ("stream", ["XINFO STREAM big", "XTRIM big MAXLEN 10"]),
    ],
)
def test_a_million_elements_delay_no_other_client(
    start_cluster: Callable[..., Cluster], kind: str, commands: list[str]
) -> None:
    """The limit is wide, because the machine may be busy. Each of these removals takes seconds element by element."""
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, kind, 1_000_000)
    for command in commands:
        assert longest_wait(cluster, command.split()) < 0.4, command
