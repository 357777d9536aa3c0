"""Workloads whose data stays the same size must keep their cost, memory and disk use, however long they run."""

import statistics
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import Cluster, wait_until
from harness.pipeline import Command, Pipeline

Workloads = dict[str, Callable[[int], list[Command]]]

COLLECTIONS: Workloads = {
    "capped list": lambda i: [["LPUSH", "l", i], ["LTRIM", "l", 0, 99]],
    "capped stream": lambda i: [["XADD", "s", "MAXLEN", "~", 100, "*", "a", i]],
    "reliable queue": lambda i: [["LPUSH", "in", i], ["LMOVE", "in", "busy", "RIGHT", "LEFT"], ["LREM", "busy", 1, i]],
    "sliding window": lambda i: [["ZADD", "w", i, i], ["ZREMRANGEBYSCORE", "w", 0, i - 100], ["ZCARD", "w"]],
    "set pop": lambda i: [["SADD", "p", i], ["SPOP", "p"]],
    "hash churn": lambda i: [["HSET", "h", i, 1], ["HDEL", "h", i - 10], ["HGETALL", "h"]],
    "recreated key": lambda i: [["SADD", "r", i], ["SMEMBERS", "r"], ["DEL", "r"]],
    "expiring keys": lambda i: [["SET", f"e:{i}", i, "PX", 50]],
}
COORDINATION_FREE: Workloads = {
    "bounded counter": lambda i: [["QUOTA.ADD", "stock", 2], ["QUOTA.RESERVE", "stock", 2]],
    "rate limit": lambda i: [["RATELIMIT", f"limit:{i % 3}", 1000, 200]],
    "merge function": lambda i: [["SET", f"merged:{i % 5}", i], ["GET", f"merged:{i % 5}"]],
}
GREATEST = """lua(return function(key, versions)
  local greatest = 0
  for _, version in ipairs(versions) do greatest = math.max(greatest, tonumber(version.value)) end
  return tostring(greatest)
end)"""
REGIONS = ["us-east", "eu-west"]
STEPS, BATCH = 10_000, 500
LEDGER_BYTES, CACHE_BYTES = 64 << 10, 1 << 20


def cpu_seconds(cluster: Cluster, node: str) -> float:
    """Processor time, which does not depend on the machine's other work as elapsed time does."""
    info = cluster.redis(node).info("cpu")
    return float(info["used_cpu_sys"]) + float(info["used_cpu_user"])


def run_round(cluster: Cluster, workloads: Workloads, writers: Sequence[str], steps: range) -> list[float]:
    """Runs steps of all workloads at each writer. Returns the processor time of each node, relative to the client's.

    The client does the same work in every round, so the ratio does not follow the changing speed of a shared machine.
    """
    before, client_before = [cpu_seconds(cluster, node) for node in cluster.nodes], time.thread_time()
    with ExitStack() as stack:
        clients = [stack.enter_context(Pipeline(cluster.resp_port(node))) for node in writers]
        for start in steps[::BATCH]:
            commands = [c for i in range(start, start + BATCH) for step in workloads.values() for c in step(i)]
            for client in clients:
                client.run(commands)
    client_s = time.thread_time() - client_before
    cluster.wait_converged()
    nodes_s = [cpu_seconds(cluster, node) - seconds for node, seconds in zip(cluster.nodes, before, strict=True)]
    print(f"client {client_s:.2f} s, nodes {[round(seconds, 2) for seconds in nodes_s]}")
    return [seconds / client_s for seconds in nodes_s]


def disk_bytes(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def allocated_bytes(cluster: Cluster, node: str) -> int:
    """Resident memory without the program's own pages. The kernel evicts those at any time, which would hide a leak."""
    pid = cluster.redis(node).info("server")["process_id"]
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return int(status["RssAnon"].split()[0]) << 10


def restart_with_small_caches(cluster: Cluster, processes: list[subprocess.Popen[bytes]]) -> None:
    """Each flush adds a few blocks to the store's cache, and each block keeps a page of the allocator in use. With the
    dev cluster's smallest cache, memory therefore rises for 200 rounds before it is steady."""
    for node in REGIONS:
        cluster.fault("kill", node)
        config = cluster.directory(node) / "node.toml"
        config.write_text(config.read_text().replace("[storage]\n", f"[storage]\ncache_bytes = {CACHE_BYTES}\n"))
        processes.append(subprocess.Popen([cluster.program, "server", "--config", config], stderr=subprocess.DEVNULL))
    wait_until(lambda: all(cluster.redis(node).set("ready", 1) for node in REGIONS), "the nodes take writes")
    assert all(cluster.redis(node).info("memory")["clean_rows_bytes_max"] == CACHE_BYTES for node in REGIONS)


def assert_steady(
    start: Callable[[], Cluster], workloads: Workloads, writers: Sequence[str], rounds: int, slack_mib: int
) -> Cluster:
    """`slack_mib` is the most by which the peak of memory may rise from the first half of the run to the second."""

    def run(cluster: Cluster, number: int) -> list[float]:
        return run_round(cluster, workloads, writers, range(number * STEPS, (number + 1) * STEPS))

    old, memory, disk = start(), [], []
    for number in range(rounds):
        run(old, number)
        memory.append(max(allocated_bytes(old, node) for node in old.nodes))
        disk.append(max(disk_bytes(old.directory(node) / "data" / "records") for node in old.nodes))
        print(f"memory {memory[-1] / 2**20:.0f} MiB, records {disk[-1] / 2**20:.0f} MiB")
    # Buffers with a limit fill up during the first half.
    half = rounds // 2
    assert max(memory[half:]) < max(memory[:half]) + (slack_mib << 20), memory
    assert 0 < max(disk[half:]) < max(disk[:half]) + (4 << 20), disk

    # Other programs can double the nodes' cost, so the old cluster takes turns with a new one.
    new = start()
    turns = [(run(old, rounds + number), run(new, number)) for number in range(3)]
    for index, node in enumerate(old.nodes):
        assert statistics.median(late[index] / early[index] for late, early in turns) < 1.5, f"{node}: {turns}"
    return old


@pytest.mark.timeout(3600)
def test_mixed_churn_keeps_its_cost_memory_and_disk_use(start_cluster: Callable[..., Cluster]) -> None:
    assert_steady(lambda: start_cluster(regions=REGIONS), COLLECTIONS, REGIONS[:1], rounds=24, slack_mib=32)


@pytest.mark.timeout(3600)
def test_quotas_conflicts_and_a_feed_keep_their_cost_memory_and_disk_use(start_cluster: Callable[..., Cluster]) -> None:
    processes: list[subprocess.Popen[bytes]] = []

    def start() -> Cluster:
        cluster = start_cluster(regions=REGIONS, options=["--memory-percent", "0.2"])
        restart_with_small_caches(cluster, processes)
        # The conflict ledger grows until it is full. Under its default limit, that growth would hide a leak.
        cluster.create_table("merged", "--merge", GREATEST, "--ledger-bytes-max", str(LEDGER_BYTES))
        cluster.redis("us-east").execute_command("QUOTA.CREATE", "stock", 1_000_000)
        cluster.wait_converged()
        follow = [cluster.program, "changes", "merged", "--follow", "--at", cluster.url("eu-west")]
        processes.append(subprocess.Popen(follow, stdout=subprocess.DEVNULL))
        return cluster

    try:
        # Each half has to include a compaction of the records, which happens every 25 to 37 rounds.
        cluster = assert_steady(start, COORDINATION_FREE, REGIONS, rounds=160, slack_mib=8)
        assert all(process.poll() is None for process in processes), "a node or a feed has ended"
        for node in cluster.nodes:
            assert cluster.metric("lightcone_conflicts_evicted_total", node) > 0
            assert cluster.metric("lightcone_conflict_bytes", node) <= LEDGER_BYTES
        assert "conflicts:merged" not in cluster.run("alarms").stdout
    finally:
        for process in processes:
            process.kill()
            process.wait()
