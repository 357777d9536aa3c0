"""Whether a node slows down with its age or its size. No check runs this file; name it on a quiet machine with 8 GiB of memory:

    LIGHTCONE=target/release/lightcone pytest -s tests/volume/measure_growth.py

The keys are written by `target/release/lc-bench`.
"""

import statistics
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import Cluster, Node, wait_until
from test_churn import COLLECTIONS, run_round

LC_BENCH = Path(__file__).parents[2] / "target/release/lc-bench"


@pytest.mark.timeout(1800)
def test_a_million_steps(cluster: Cluster) -> None:
    workloads = {name: COLLECTIONS[name] for name in ("capped list", "hash churn")}
    costs = [run_round(cluster, workloads, ["us-east"], range(at, at + 10_000)) for at in range(0, 1_000_000, 10_000)]
    for index, node in enumerate(cluster.nodes):
        last = statistics.median(cost[index] for cost in costs[-5:])
        print(f"{node}: the last steps cost {last / costs[0][index]:.2f}x of the first 10,000")
    cluster.fault("kill", "us-east")
    start = time.monotonic()
    cluster.fault("start", "us-east")
    wait_until(lambda: cluster.redis("us-east").lpush("l", "x"), "a write succeeds")
    print(f"a write succeeded {time.monotonic() - start:.1f} s after the start")


def resident_bytes(node: Node) -> int:
    return int(node.redis().info("memory")["used_memory_rss"])


def gets_per_second(node: Node, keys: int) -> float:
    options = ["-p", node.port, "-t", "get", "-P", 16, "-c", 64, "-n", 1_500_000, "-r", keys, "--csv"]
    output = subprocess.run(["redis-benchmark", *map(str, options)], capture_output=True, text=True, check=True).stdout
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


@pytest.mark.timeout(1800)
def test_ten_million_keys(new_node: Callable[..., Node]) -> None:
    nodes = {1_000_000: new_node(), 10_000_000: new_node()}
    for keys, node in nodes.items():
        node.configure(f"[storage]\ncache_bytes = {6 << 30}")
        node.start()
        subprocess.run([LC_BENCH, "fill", "--port", str(node.port), "--keys", str(keys)], check=True)
    # The last flushes and compactions.
    time.sleep(15)
    turns = [[gets_per_second(node, keys) for keys, node in nodes.items()] for _ in range(5)]
    few, many = (statistics.median(rates) for rates in zip(*turns, strict=True))
    small, large = map(resident_bytes, nodes.values())
    print(f"\nGET: {few:,.0f} and {many:,.0f} /s, {many / few:.2f}x; {(large - small) / 9e6:.0f} bytes for each key")
