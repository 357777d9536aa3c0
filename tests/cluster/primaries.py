"""Observations that the failover tests share: the primary of a table, alarms, and clients that count."""

import threading
from typing import Any, Self

import redis
from harness import Cluster, wait_until


def status(cluster: Cluster, node: str) -> Any:
    return cluster.http("GET", "/status", node=node)[1]


def fences(cluster: Cluster) -> list[str]:
    """The fences that the nodes have written. A node writes one before any failover."""
    return [file.read_text() for file in sorted(cluster.data.glob("*/data/seals"))]


def temporary(cluster: Cluster, table: str, node: str) -> list[tuple[str, int]]:
    """The regions and ids of a table's temporary primaries, as `node` knows them."""
    shown = cluster.http("GET", f"/v1/tables/{table}", node=node)[1]
    return [(primary["region"], primary["node"]) for primary in shown["temporary_primaries"]]


def alarms(cluster: Cluster, node: str) -> dict[str, str]:
    return {alarm["id"]: alarm["text"] for alarm in cluster.http("GET", "/v1/alarms", node=node)[1]["alarms"]}


def incr(cluster: Cluster, node: str, key: str) -> int:
    """Retries an increment until it is acknowledged. An attempt that failed may have counted too."""
    return wait_until(lambda: cluster.redis(node).incr(key), f"{node} can write {key}", timeout_s=45)


def create(cluster: Cluster, table: str, home: str, *options: str) -> None:
    """Creates a table, and makes sure that it has its usual primary: a lease can expire on a busy machine."""
    cluster.create_table(table, "--home", home, *options)
    incr(cluster, cluster.regions[0], f"{table}:{cluster.regions[0]}:first")
    if temporary(cluster, table, cluster.regions[0]):
        cluster.cli("home", "move", table, "--to", home)


class Counting:
    """Increments a key without a pause, and keeps the replies and the errors."""

    def __init__(self, cluster: Cluster, node: str, key: str) -> None:
        self.client, self.key = cluster.redis(node), key
        self.replies: list[int] = []
        self.errors: list[str] = []
        self.done = threading.Event()
        self.thread = threading.Thread(target=self.count, daemon=True)

    def count(self) -> None:
        while not self.done.wait(0.005):
            try:
                self.replies.append(self.client.incr(self.key))
            except redis.RedisError as error:
                self.errors.append(repr(error))

    def wait_for_more(self) -> None:
        before = len(self.replies)
        wait_until(lambda: len(self.replies) >= before + 3, f"increments of {self.key} are acknowledged")

    def assert_nothing_lost(self) -> None:
        """A discarded write would make a later reply repeat its number."""
        assert self.replies == sorted(set(self.replies))

    def __enter__(self) -> Self:
        self.thread.start()
        self.wait_for_more()
        return self

    def __exit__(self, *_: object) -> None:
        self.done.set()
        self.thread.join()
