"""Measures an edge's hits and invalidations, and the Rust client's failover. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/routing/measure_edge.py

The figures are printed, and only errors fail.
"""

import csv
import os
import signal
import statistics
import subprocess
import time

import pytest
from edges import Edge, Link, Raw
from harness import Cluster, Node, wait_until
from rust_client import Shell

KEYS = 10_000


def benchmark(port: int, test: str, *options: str) -> dict[str, str]:
    command = ["redis-benchmark", "-p", str(port), "-t", test, "-r", str(KEYS), "-d", "160", "--csv", *options]
    output = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
    return next(csv.DictReader(line for line in output.splitlines() if line.startswith('"')))


def test_a_hit_beside_a_local_read(node: Node) -> None:
    node.start()
    benchmark(node.port, "set", "-n", "60000", "-P", "32")
    with Edge([node.port]) as edge:
        benchmark(edge.port, "get", "-n", "60000", "-P", "32")
        for options in ("-c 1 -n 5000", "-c 64 -n 40000", "-c 64 -P 16 -n 200000"):
            runs = [[benchmark(port, "get", *options.split()) for port in (node.port, edge.port)] for _ in range(3)]
            local, hit = (statistics.median(float(run[side]["rps"]) for run in runs) for side in (0, 1))
            print(f"\nGET {options}: node {local:,.0f}/s, edge {hit:,.0f}/s, ratio {hit / local:.2f}", end="")
        assert edge.info()["fills"] <= KEYS


def test_the_time_until_an_invalidation(node: Node) -> None:
    """From sending a write to the node until the edge has dropped the key. The relay's own overhead counts too."""
    node.start()
    one_way_ms, excess_ms = 40, []
    with Link(node.port, one_way_ms) as link, Edge([link.port]) as edge:
        reader, writer = Raw(edge.port), Raw(node.port)
        for number in range(100):
            assert reader("GET k") == (str(number - 1) if number else None)
            began = time.monotonic()
            writer.send(f"SET k {number}")
            while "cache_entries:0" not in reader("INFO edge"):
                time.sleep(0.0002)
            excess_ms.append((time.monotonic() - began) * 1000 - one_way_ms)
            writer.reply()
    excess_ms.sort()
    print(f"\ninvalidated after the one-way delay + {excess_ms[49]:.1f} ms (median), + {excess_ms[98]:.1f} ms (p99)")


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "frozen"])
@pytest.mark.parametrize("table", ["default", "homed"])
def test_the_time_until_the_rust_client_writes_again(cluster: Cluster, fault: signal.Signals, table: str) -> None:
    """The client writes without a pause, so its session has writes that are lost with the region."""
    cluster.create_table("homed", "--home", "us-east", "--ack", "majority")
    with Link(cluster.resp_port("eu-west"), 40) as far, Shell([cluster.resp_port("us-east"), far.port]) as client:
        wait_until(lambda: client(f"INCR {table}:n").isdigit() and client.region == "us-east", "the client writes")
        pid, errors = cluster.pid("us-east"), 0
        time.sleep(2)
        for _ in range(20):
            client(f"INCR {table}:n")
        began = time.monotonic()
        os.kill(pid, fault)
        try:
            while not client(f"INCR {table}:n").isdigit() or client.region == "us-east":
                errors += 1
                assert errors < 100
            took_s = time.monotonic() - began
        finally:
            if fault == signal.SIGSTOP:
                os.kill(pid, signal.SIGKILL)
        print(
            f"\n{fault.name}, table {table}: wrote after {took_s:.2f} s; {errors} errors, {client.sessions_lost} sessions lost"
        )
