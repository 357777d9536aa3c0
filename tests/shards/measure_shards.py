"""Processor time per write with 1, 2 and 4 shards. The target is a difference of at most 10 %.

    LIGHTCONE=target/release/lightcone target/python/bin/python -m pytest -s tests/shards/measure_shards.py

One region. redis-benchmark writes to one shard after another, as a cluster client would, so that every process has the
same batches and the machine's few cores are not overbooked. The idle time of the other shards is included. The last
column is a plain client, whose commands are forwarded.
"""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from harness.ports import port_block
from sharded import Sharded

WRITES = int(os.environ.get("WRITES", "400000"))
ROUNDS = 3


def processor_s(cluster: Sharded) -> float:
    stats = (Path(f"/proc/{cluster.pid(node)}/stat").read_text().rpartition(")")[2].split() for node in cluster.nodes)
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def microseconds(cluster: Sharded, targets: list[tuple[int, str]]) -> float:
    before = processor_s(cluster)
    for port, prefix in targets:
        load = ["-p", port, "-n", WRITES // len(targets), "-c", 16, "-P", 16, "-r", 100_000 // len(targets), "-q"]
        command = ["redis-benchmark", *map(str, load), "SET", f"{prefix}__rand_int__", "x" * 100]
        subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, timeout=60, check=True)
    return (processor_s(cluster) - before) / WRITES * 1e6


def test_processor_time_per_write(tmp_path: Path) -> None:
    print("\nshards  µs per write  ratio  µs through one node")
    baseline = None
    for shards in (1, 2, 4):
        (tmp_path / str(shards)).mkdir()
        with ExitStack() as stack:
            # Four shards need more than one block of ports.
            base_port = stack.enter_context(port_block(2))
            cluster = Sharded(tmp_path / str(shards), base_port, ["us-east"], shards)
            stack.callback(cluster.stop)
            cluster.wait_ready()
            ports = [cluster.resp_port(node) for node in cluster.nodes]
            targets = [(port, "{" + cluster.key(shard, "t") + "}") for shard, port in enumerate(ports)]
            microseconds(cluster, targets)
            direct = median(microseconds(cluster, targets) for _ in range(ROUNDS))
            forwarded = microseconds(cluster, [(ports[0], "plain")])
            baseline = baseline or direct
            print(f"{shards:6}  {direct:12.2f}  {direct / baseline:5.2f}  {forwarded:19.2f}")
