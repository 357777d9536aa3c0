"""Measures TPC-H and TPC-C beside a PostgreSQL with durable commits. `cargo xtask bench --only sql` runs it.

`MEASURE_SCALE` is the scale factor of TPC-H. `MEASURE_WAREHOUSES` and `MEASURE_SECONDS` give the size of TPC-C.
"""

import os
import statistics
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import tpcc
import tpch
from databases import Database
from harness import running_cluster
from measure_targets import REGION, SECONDS, servers  # noqa: F401
from sessions import AP, EU, US, at

SCALE = float(os.environ.get("MEASURE_SCALE", "0.05"))
WAREHOUSES = int(os.environ.get("MEASURE_WAREHOUSES", "3"))
RUNS = 3


def processor_ms(connection: psycopg.Connection, pid: int, query: str) -> float:
    """The least that all threads of a process use for a query."""

    def used() -> dict[Path, int]:
        return {task: int((task / "schedstat").read_text().split()[0]) for task in Path(f"/proc/{pid}/task").iterdir()}

    def run() -> float:
        before = used()
        connection.execute(query, prepare=False)
        return sum(now - before.get(task, 0) for task, now in used().items()) / 1e6

    return min(run() for _ in range(RUNS))


def test_tpch(servers):  # noqa: F811
    tpch.load([servers.postgresql, servers.lightcone], SCALE)
    # Without workers, one process has all of PostgreSQL's time. Compiling only slows these queries down.
    theirs = servers.postgresql.connect(options="-c max_parallel_workers_per_gather=0 -c jit=off")
    ours, ratios = servers.lightcone.connect(), []
    for number, query in enumerate(tpch.QUERIES, 1):
        assert ours.execute(query).fetchall() == theirs.execute(query).fetchall(), query
        expected, found = processor_ms(theirs, theirs.info.backend_pid, query), processor_ms(ours, servers.cluster.pid(REGION), query)
        ratios.append(found / expected)
        print(f"\nQ{number}: PostgreSQL {expected:.0f} ms, Lightcone {found:.0f} ms, ratio {ratios[-1]:.2f}", end="", flush=True)
    print(f"\nTPC-H at scale {SCALE}: geometric mean {statistics.geometric_mean(ratios):.2f} (target: at most 1.5)")
    print(f"worst query {max(ratios):.2f} (target: at most 5)")


def test_tpcc(servers, tmp_path):  # noqa: F811
    def rate(server: Database) -> float:
        (company := tpcc.Company(WAREHOUSES)).create(server)
        orders = company.run(server, tmp_path, SECONDS, clients=8)
        assert tpcc.violations(server) == {}
        return orders

    servers.report("TPC-C, new orders a minute", servers.each(rate), "at least 1.2")


def test_tpcc_in_three_regions(tmp_path):
    company = tpcc.Company(WAREHOUSES, (US, EU, AP))
    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor() as pool:
        (database := at(cluster, US, "postgres").create("measured")).alter(f'SET PRIMARY REGION "{US}"')
        company.create(database)
        rates = pool.map(lambda it: company.run(at(cluster, company.regions[it], "measured"), tmp_path, SECONDS, 8, it), range(3))
        print("\nTPC-C, new orders a minute:", ", ".join(f"{region} {rate:.0f}" for region, rate in zip(company.regions, rates)))
        assert tpcc.violations(database) == {}
