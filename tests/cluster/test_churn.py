"""Workloads whose data stays the same size must keep their cost, memory and disk use, however long they run."""

import statistics
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import Cluster
from harness.pipeline import Command, Pipeline

WORKLOADS: dict[str, Callable[[int], list[Command]]] = {
    "capped list": lambda i: [["LPUSH", "l", i], ["LTRIM", "l", 0, 99]],
    "capped stream": lambda i: [["XADD", "s", "MAXLEN", "~", 100, "*", "a", i]],
    "reliable queue": lambda i: [["LPUSH", "in", i], ["LMOVE", "in", "busy", "RIGHT", "LEFT"], ["LREM", "busy", 1, i]],
    "sliding window": lambda i: [["ZADD", "w", i, i], ["ZREMRANGEBYSCORE", "w", 0, i - 100], ["ZCARD", "w"]],
    "set pop": lambda i: [["SADD", "p", i], ["SPOP", "p"]],
    "hash churn": lambda i: [["HSET", "h", i, 1], ["HDEL", "h", i - 10], ["HGETALL", "h"]],
    "recreated key": lambda i: [["SADD", "r", i], ["SMEMBERS", "r"], ["DEL", "r"]],
    "expiring keys": lambda i: [["SET", f"e:{i}", i, "PX", 50]],
}
BATCH = 500


def cpu_seconds(cluster: Cluster, node: str) -> float:
    """Processor time, which does not depend on the machine's other work as elapsed time does."""
    info = cluster.redis(node).info("cpu")
    return float(info["used_cpu_sys"]) + float(info["used_cpu_user"])


def run_round(cluster: Cluster, first: int, steps: int) -> list[float]:
    """Runs steps of all workloads in the first region. Returns the processor time of each node, relative to the client's.

    The client does the same work in every round, so the ratio does not follow the changing speed of a shared machine.
    """
    before, client_before = [cpu_seconds(cluster, node) for node in cluster.nodes], time.thread_time()
    with Pipeline(cluster.resp_port(cluster.nodes[0])) as client:
        for start in range(first, first + steps, BATCH):
            client.run([c for i in range(start, start + BATCH) for step in WORKLOADS.values() for c in step(i)])
    client_s = time.thread_time() - client_before
    cluster.wait_converged()
    nodes_s = [cpu_seconds(cluster, node) - seconds for node, seconds in zip(cluster.nodes, before, strict=True)]
    print(f"client {client_s:.2f} s, nodes {[round(seconds, 2) for seconds in nodes_s]}")
    return [seconds / client_s for seconds in nodes_s]


def disk_bytes(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


@pytest.mark.long
@pytest.mark.timeout(900)
def test_mixed_churn_keeps_its_cost_memory_and_disk_use(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"])
    rounds, steps = 24, 10_000
    costs, memory, disk = [], [], []
    for number in range(rounds):
        costs.append(run_round(cluster, number * steps, steps))
        memory.append(max(cluster.metric("lightcone_resident_bytes", node) for node in cluster.nodes))
        disk.append(max(disk_bytes(cluster.directory(node) / "data" / "records") for node in cluster.nodes))
    for index, node in enumerate(cluster.nodes):
        early, late = (statistics.median(cost[index] for cost in part) for part in (costs[:3], costs[-3:]))
        assert late < 1.5 * early, f"{node}: {[round(cost[index], 2) for cost in costs]}"
    # Buffers with a limit fill up during the first half.
    half = rounds // 2
    assert max(memory[half:]) < max(memory[:half]) + (32 << 20), memory
    assert 0 < max(disk[half:]) < max(disk[:half]) + (4 << 20), disk
