"""Measures the time of a failover and the pause of a planned move. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/homes/measure_failover.py [--kills 50] [-k move]

The times are printed, and only errors and lost writes fail.
"""

import itertools
import math
import os
import signal
import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
import redis
from harness import Cluster, wait_until
from home_tables import HOME, REGIONS, call, create

TABLES = {"local": ["--home", HOME], "majority": ["--home", HOME, "--ack", "majority"]}


class Writer(threading.Thread):
    """Increments a counter, and notes when each write was sent and answered."""

    def __init__(self, cluster: Cluster, region: str, table: str, delay_s: float) -> None:
        super().__init__(daemon=True)
        self.client, self.region, self.table, self.delay_s = cluster.redis(region), region, table, delay_s
        self.writes: list[tuple[float, float]] = []
        self.errors: list[str] = []
        self.ending = threading.Event()

    def run(self) -> None:
        self.ending.wait(self.delay_s)
        while not self.ending.wait(0.01):
            sent = time.monotonic()
            try:
                self.client.incr(f"{self.table}:n")
                self.writes.append((sent, time.monotonic()))
            except redis.RedisError as error:
                self.errors.append(str(error))

    def slowest(self) -> tuple[float, float]:
        return max(self.writes, key=lambda write: write[1] - write[0])

    def latencies_after(self, moment: float) -> list[float]:
        return [answered - sent for sent, answered in self.writes if sent > moment]


@contextmanager
def writing(cluster: Cluster, regions: list[str], clients: int) -> Iterator[list[Writer]]:
    """Writers of each table in each region. They start at different times, so that some write meets the worst moment."""
    writers = [Writer(cluster, region, table, 0.05 * n) for region in regions for table in TABLES for n in range(clients)]
    for writer in writers:
        writer.start()
    try:
        wait_until(lambda: all(writer.writes for writer in writers), "every client writes")
        yield writers
    finally:
        for writer in writers:
            writer.ending.set()
        for writer in writers:
            writer.join()
    assert not [error for writer in writers for error in writer.errors]


@pytest.fixture(scope="module", autouse=True)
def tables(cluster: Cluster) -> None:
    for table, dials in TABLES.items():
        create(cluster, table, *dials)


def move(cluster: Cluster, region: str) -> None:
    first, *others = TABLES
    order = {"writers": f"home({region})", "with": others}
    wait_until(lambda: cluster.http("PATCH", f"/v1/tables/{first}", order, node=region)[0] == 200, f"a move to {region}")


def summary(times_s: list[float]) -> str:
    p99 = sorted(times_s)[math.ceil(len(times_s) * 0.99) - 1]
    return f"{len(times_s)} times, median {statistics.median(times_s) * 1000:.0f} ms, p99 {p99 * 1000:.0f} ms"


def test_pause_of_a_move(cluster: Cluster) -> None:
    """The pause is the time that the slowest write takes beyond the usual latency from its region to the new home."""
    pauses: dict[str, list[float]] = {table: [] for table in TABLES}
    tour = [REGIONS[index] for index in (1, 0, 2, 1, 2, 0, 1)]
    move(cluster, tour[0])
    for old, new in itertools.pairwise(tour):
        with writing(cluster, REGIONS, clients=4) as writers:
            began = time.monotonic()
            move(cluster, new)
            moved = time.monotonic()
            wait_until(lambda moved=moved: all(len(it.latencies_after(moved)) >= 3 for it in writers), "writes continue")
        for table, times in pauses.items():
            beyond = (max(it.latencies_after(began)) - statistics.median(it.latencies_after(moved)) for it in writers if it.table == table)
            times.append(max(beyond))
        print(f"\n{old} to {new}:", *(f"ack={table} {times[-1] * 1000:.0f} ms" for table, times in pauses.items()), end="")
    rtt_ms = max(peer["rtt_ms"] for region in REGIONS for peer in cluster.http("GET", "/status", node=region)[1]["peers"])
    print(f"\nlargest round trip: {rtt_ms:.0f} ms")
    for table, times in pauses.items():
        print(f"pause of a move, ack={table}: {summary(times)}")


def test_time_of_a_failover(cluster: Cluster, request: pytest.FixtureRequest) -> None:
    """From the kill until a write has succeeded in both other regions. Every second primary is the Raft leader too."""
    times: dict[tuple[str, bool], list[float]] = {key: [] for key in itertools.product(TABLES, (True, False))}
    first: dict[str, list[float]] = {table: [] for table in TABLES}
    for kill in range(request.config.getoption("kills")):
        leader = wait_until(lambda: cluster.http("GET", "/status")[1]["control_plane"]["leader"], "a leader")
        home = leader if kill % 2 == 0 else [region for region in REGIONS if region != leader][kill // 2 % 2]
        others = [region for region in REGIONS if region != home]
        move(cluster, home)
        before = int(call(cluster, home, "INCR", "majority:n"))
        with writing(cluster, others, clients=1) as writers:
            os.kill(cluster.pid(home), signal.SIGKILL)
            killed = time.monotonic()
            wait_until(lambda killed=killed: all(it.writes[-1][1] > killed + 0.6 for it in writers), "writes resume")
        cluster.fault("start", home)
        for table in TABLES:
            resumed = [it.slowest()[1] - killed for it in writers if it.table == table]
            times[table, home == leader].append(max(resumed))
            first[table].append(min(resumed))
        print(f"\n{home} killed, leader {leader}:", *(f"ack={it} {times[it, home == leader][-1]:.2f} s" for it in TABLES), end="")
        acknowledged = sum(len(it.writes) for it in writers if it.table == "majority")
        after = wait_until(lambda home=home: call(cluster, home, "INCR", "majority:n"), f"{home} is back")
        assert after == before + acknowledged + 1
    print()
    for table in TABLES:
        print(f"failover, ack={table}: {summary(times[table, True] + times[table, False])}")
        print(f"  with the Raft leader: {summary(times[table, True])}")
        print(f"  until the first region writes: {summary(first[table])}")
