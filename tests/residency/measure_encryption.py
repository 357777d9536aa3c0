"""Compares the throughput of a node with and without encryption. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/residency/measure_encryption.py

The two nodes are measured in turn, so that noise affects both. `REQUESTS` sets the size of a round.
"""

import os
import statistics
import subprocess
from collections.abc import Callable
from pathlib import Path

from encryption import KeyFile, set_section
from harness import Node

REQUESTS = int(os.environ.get("REQUESTS", "400000"))
LOADS = {"SET": ("set", 1, 4), "SET, pipelined": ("set", 16, 1), "GET, pipelined": ("get", 16, 1)}


def rate(node: Node, command: str, pipeline: int, divisor: int) -> float:
    options = ["-p", node.port, "-t", command, "-P", pipeline, "-n", REQUESTS // divisor, "-c", 64, "-d", 160]
    command_line = ["redis-benchmark", "-h", "127.0.0.1", *map(str, options), "-r", "1000000", "--csv"]
    output = subprocess.run(command_line, capture_output=True, text=True, timeout=120, check=True).stdout
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def test_throughput(new_node: Callable[..., Node], tmp_path: Path) -> None:
    plain, encrypted = new_node(), new_node()
    set_section(encrypted, KeyFile(tmp_path / "region.key").section)
    plain.start()
    encrypted.start()
    for name, load in LOADS.items():
        rounds = [(rate(plain, *load), rate(encrypted, *load)) for _ in range(5)]
        without, with_encryption = (statistics.median(rates) for rates in zip(*rounds, strict=True))
        ratios = ", ".join(f"{second / first:.2f}" for first, second in rounds)
        print(f"\n{name}: {without:,.0f}/s plain, {with_encryption:,.0f}/s encrypted; ratios {ratios}")
