"""Compares cached reads and writes of a bucket node with a local one. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone WEED=target/seaweedfs-4.18/bin/weed pytest -s tests/bucket/measure_throughput.py

The two nodes are measured in turn, so that noise affects both. `REQUESTS` sets the size of a round.
"""

import os
import statistics
import subprocess
from collections.abc import Callable

from harness import Node
from nodes import configure
from seaweedfs import SeaweedFs

REQUESTS = int(os.environ.get("REQUESTS", "300000"))
KEYS = REQUESTS // 3
LOADS = {
    "GET": ("get", 1, 4, KEYS),
    "GET, pipelined": ("get", 16, 1, KEYS),
    "SET": ("set", 1, 4, KEYS),
    "SET, pipelined": ("set", 16, 1, KEYS),
    "SET of new keys, pipelined (not cached)": ("set", 16, 2, 1 << 30),
}


def rate(node: Node, command: str, pipeline: int, divisor: float, keys: int) -> float:
    options = ["-p", node.port, "-t", command, "-P", pipeline, "-n", int(REQUESTS / divisor), "-c", 64, "-d", 160, "-r", keys]
    command_line = ["redis-benchmark", "-h", "127.0.0.1", *map(str, options), "--csv"]
    output = subprocess.run(command_line, capture_output=True, text=True, timeout=120, check=True).stdout
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def test_throughput(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    local, remote = new_node(), new_node()
    configure(remote, bucket=s3.settings(prefix))
    for node in (local, remote):
        node.start()
        rate(node, "set", 16, 0.5, KEYS)
        # The restart moves the records into the store, and the reads bring them into the cache.
        node.stop()
        node.start()
        rate(node, "get", 16, 0.5, KEYS)
    for name, load in LOADS.items():
        rounds = [(rate(local, *load), rate(remote, *load)) for _ in range(3)]
        on_disk, in_bucket = (statistics.median(rates) for rates in zip(*rounds, strict=True))
        ratios = ", ".join(f"{second / first:.2f}" for first, second in rounds)
        print(f"\n{name}: {on_disk:,.0f}/s local, {in_bucket:,.0f}/s with a bucket; ratios {ratios}")
