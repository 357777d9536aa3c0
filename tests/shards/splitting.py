"""Writers and checks that the tests and the measurement of splits share."""

import json
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

import redis
from harness import Cluster, wait_until

Status = Callable[[], dict[str, Any]]


class Writer(threading.Thread):
    """Calls `write` with 0, 1, 2, ... until it is stopped, and keeps each outcome."""

    def __init__(self, write: Callable[[int], object], pause_s: float = 0.05) -> None:
        super().__init__(daemon=True)
        self.write, self.pause_s, self.is_stopping = write, pause_s, False
        self.acknowledged: list[int] = []
        self.errors: list[str] = []
        self.longest_s = 0.0
        self.start()

    def run(self) -> None:
        number = 0
        while not self.is_stopping:
            began = time.monotonic()
            try:
                self.write(number)
                self.acknowledged.append(number)
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                self.errors.append(f"{type(error).__name__}: {error}")
                time.sleep(0.05)
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            number += 1
            time.sleep(self.pause_s)

    def stop(self) -> None:
        self.is_stopping = True
        self.join(timeout=60)
        assert not self.is_alive(), "a write never returned"


def wait_for_progress(writers: Sequence[Writer], writes: int = 10) -> None:
    goals = [len(writer.acknowledged) + writes for writer in writers]
    for writer, goal in zip(writers, goals, strict=True):
        wait_until(lambda it=writer, goal=goal: len(it.acknowledged) >= goal, f"writes, not {writer.errors[-1:]}")


def statuses(cluster: Cluster) -> list[Status]:
    return [lambda node=node: cluster.http("GET", "/status", node=node)[1] for node in cluster.nodes]


def wait_for_shards(
    nodes: Sequence[Status], expected: Sequence[Sequence[int]] | None = None
) -> dict[tuple[int, ...], int]:
    """Waits until the nodes form groups of peers with equal records. Returns the number of keys of each group."""

    def groups() -> dict[tuple[int, ...], int]:
        seen: dict[tuple[int, ...], list[tuple[str, str, int]]] = {}
        for status in (node() for node in nodes):
            members = tuple(sorted([status["node_id"], *(peer["node_id"] for peer in status["peers"])]))
            if not status["digest_pending"] and all(peer["up"] for peer in status["peers"]):
                state = (json.dumps(status["applied"]), status["digest"], status["keys"])
                seen.setdefault(members, []).append(state)
        is_whole = sum(map(len, seen.values())) == len(nodes)
        agree = all(len(states) == len(members) and len(set(states)) == 1 for members, states in seen.items())
        if not is_whole or not agree or (expected is not None and set(seen) != set(map(tuple, expected))):
            # `wait_until` retries after this error, and reports the last one.
            raise OSError(f"the nodes differ: {seen}")
        return {members: states[0][2] for members, states in seen.items()}

    return wait_until(groups, "every shard converges", timeout_s=60)


def read_all(client: redis.Redis, keys: Sequence[str]) -> list[Any]:
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.get(key)
    return pipeline.execute()


def enable_shards(cluster: Cluster) -> None:
    cluster.cli("shard", "enable")
    wait_until(lambda: cluster.run("shard", "split", "--dry-run").returncode == 0, "the shard can be split")
