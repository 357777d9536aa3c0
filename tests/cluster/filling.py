"""Writes large collections, and many keys."""

from collections.abc import Callable, Iterable

from harness import Cluster
from harness.pipeline import Command, Pipeline

REGIONS = ["us-east", "eu-west"]
FILLS: dict[str, Callable[[range], list[Command]]] = {
    "list": lambda numbers: [["RPUSH", "big", *numbers]],
    "hash": lambda numbers: [["HSET", "big", *twice(numbers)]],
    "set": lambda numbers: [["SADD", "big", *numbers]],
    "sorted set": lambda numbers: [["ZADD", "big", *twice(numbers)]],
    "keys": lambda numbers: [["MSET", *twice(numbers)]],
    "stream": lambda numbers: [["XADD", "big", f"{number + 1}-0", "f", number] for number in numbers],
}


def twice(numbers: Iterable[int]) -> list[int]:
    return [number for number in numbers for _ in range(2)]


def write(cluster: Cluster, kind: str, count: int, key: str, region: str = REGIONS[0]) -> None:
    with Pipeline(cluster.resp_port(region)) as client:
        for first in range(0, count, 1000):
            commands = FILLS[kind](range(first, first + 1000))
            client.run([[key if word == "big" else word for word in command] for command in commands])


def fill(cluster: Cluster, kind: str, count: int, key: str = "big") -> None:
    write(cluster, kind, count, key)
    cluster.wait_converged()


def keys(prefix: str, count: int = 10_000) -> list[str]:
    return [f"{prefix}{number}:name" for number in range(count)]
