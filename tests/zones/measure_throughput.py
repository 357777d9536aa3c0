"""Durable writes per second with `ack=local` and `ack=zones(2)`, in turns on the same nodes. No check runs this file:

    LIGHTCONE=target/release/lightcone pytest -s tests/zones/measure_throughput.py [--regions 1] [--turns 3]

It needs `lc-bench` beside that program. Servers and load share the machine's processors.
"""

import csv
import json
import subprocess
from collections import defaultdict
from pathlib import Path
from statistics import median

import pytest
from harness import Cluster, running_cluster, wait_converged, wait_until

# Both load generators write to keys with this prefix.
TABLE = "key"
ACKS = ("local", "zones(2)")
REGIONS = ["eu-west", "us-east", "ap-northeast"]


def test_throughput(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    options = pytestconfig.option
    rates: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with running_cluster(tmp_path, regions=REGIONS[: options.regions], nodes_per_region=2) as cluster:
        wait_until(lambda: cluster.run("table", "create", TABLE, "--ack", "zones(2)").returncode == 0, "the table is created")
        for ack in ACKS * options.turns:
            set_ack(cluster, ack)
            for name, rate in measure(cluster, options.connections, options.writes).items():
                rates[name][ack].append(rate)
            wait_converged(cluster)
    for name, by_ack in rates.items():
        local, zones = by_ack.values()
        print(f"{name}: {shown(local)} with {ACKS[0]}, {shown(zones)} with {ACKS[1]}: {median(zones) / median(local):.2f}x")


def set_ack(cluster: Cluster, ack: str) -> None:
    def has_it(node: str) -> bool:
        status, table = cluster.http("GET", f"/v1/tables/{TABLE}", node=node)
        return status == 200 and table["policy"]["ack"] == ack

    cluster.cli("table", "alter", TABLE, "--ack", ack)
    wait_until(lambda: all(map(has_it, cluster.nodes)), f"every node has ack={ack}")


def measure(cluster: Cluster, connections: int, writes: int) -> dict[str, float]:
    """Writes per second, one by one from many connections, and in pipelines of 256 from 16."""
    port = cluster.resp_port(REGIONS[0])
    single = f"redis-benchmark -p {port} -c {connections} -n {writes} -d 160 -r 1000000 -t set --csv"
    rows = list(csv.DictReader(subprocess.check_output(single.split(), text=True).splitlines()))
    fill = [cluster.program.with_name("lc-bench"), "fill", "--port", str(port), "--keys", str(writes)]
    filled = json.loads(subprocess.check_output(fill))
    return {"one by one": float(rows[0]["rps"]), "in pipelines": filled["keys"] / filled["seconds"]}


def shown(rates: list[float]) -> str:
    return f"{median(rates):,.0f} /s ({min(rates):,.0f} to {max(rates):,.0f})"
