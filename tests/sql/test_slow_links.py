"""Writes that take a narrow link longer than a lease lasts."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from sessions import AP, EU, US, at, value

RANDOM_ROWS = "SELECT g, 0, (SELECT string_agg(uuid_send(gen_random_uuid()), '') FROM generate_series(1, 250) WHERE g > 0)"


def failovers(cluster) -> float:
    return cluster.metric("lightcone_home_take_overs_total", EU) + cluster.metric("lightcone_homes_lost", EU)


@pytest.mark.parametrize("megabytes", [pytest.param(5, marks=pytest.mark.short), 20])
def test_a_large_update_commits_beside_small_ones_without_a_failover(start_cluster, megabytes):
    cluster = start_cluster(options=("--bandwidth-mbit", "10"), keys="consistent")
    (client := at(cluster, US, "postgres").create("shop").connect()).execute("CREATE TABLE t (id int PRIMARY KEY, n int, body bytea)")
    client.execute(f"CREATE TABLE log (); INSERT INTO t {RANDOM_ROWS} FROM generate_series(1, {megabytes * 250}) g")
    with ThreadPoolExecutor() as pool:
        updating, other = pool.submit(client.execute, "UPDATE t SET n = 1"), at(cluster, EU).connect()
        while not updating.done():
            other.execute("INSERT INTO log DEFAULT VALUES")
        updating.result()
    assert value(at(cluster, AP).connect(), "SELECT sum(n) FROM t") == megabytes * 250
    assert failovers(cluster) == 0


@pytest.mark.parametrize("region", [US, EU])
def test_large_keys_are_written_without_a_failover(start_cluster, region):
    cluster = start_cluster(options=("--bandwidth-mbit", "10"), keys="consistent")
    # The link needs 15 s for these values, and a write waits 10 s for its copies by default.
    cluster.cli("table", "alter", "default", "--ack-timeout-ms", "60000")
    values = {f"file:{number}": os.urandom(size) for number, size in enumerate([6 << 20, *[200_000] * 60])}
    with cluster.redis(region, decode_responses=False, socket_timeout=120).pipeline(transaction=False) as pipeline:
        for key, content in values.items():
            pipeline.set(key, content)
        assert all(pipeline.execute())
    assert cluster.redis(AP, decode_responses=False, socket_timeout=120).get("file:60") == values["file:60"]
    assert failovers(cluster) == 0
