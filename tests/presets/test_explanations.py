"""What `table show` says about a table agrees with what its clients see."""

import statistics
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import redis
from harness import Cluster, wait_until
from harness.clients import call
from harness.links import partitioned
from latencies import TABLES, round_trips_ms, write_command, writes_and_reads
from operations import EU, REGIONS, US, show

# How close a node's measured round trip must come to the emulated one: less than the difference between two distances.
SLACK_MS, SLACK_SHARE = 25, 0.2


@pytest.fixture(autouse=True)
def tables(cluster: Cluster) -> None:
    for table, dials in TABLES.items():
        cluster.create_table(table, *dials)


def explanation(cluster: Cluster, region: str, table: str) -> dict[str, Any]:
    return show(cluster, region, table)["explanation"]


def test_the_estimated_latency_is_the_round_trip_to_the_last_region_that_a_command_needs(cluster: Cluster) -> None:
    for table in TABLES:
        for region, times in writes_and_reads(cluster, table, 5).items():
            for kind, samples in times.items():
                assert_estimate(cluster, region, table, kind, statistics.median(samples))


def assert_estimate(cluster: Cluster, region: str, table: str, kind: str, median_ms: float) -> None:
    """Neither the clients nor the node measure less than light needs."""
    distances_ms = [0, *sorted(round_trips_ms(cluster)[region].values())]

    def is_right() -> bool:
        shown = explanation(cluster, region, table)
        emulated = distances_ms[shown["write_acks" if kind == "write" else "read_answers"] - 1]
        floor = next(row for row in shown["floors"] if row["region"] == region)
        least, estimate = floor[f"{kind}_floor_ms"], floor[f"{kind}_measured_ms"]
        assert median_ms >= max(least, emulated * (1 - SLACK_SHARE)), (table, kind, region)
        return estimate is not None and least <= estimate and abs(estimate - emulated) <= SLACK_MS + emulated * SLACK_SHARE

    wait_until(is_right, f"{region} estimates a {kind} of {table}")


def test_tables_survive_the_loss_of_as_many_regions_as_they_claim(cluster: Cluster) -> None:
    def succeeds(region: str, *words: str) -> bool:
        try:
            call(cluster, region, *words)
        except redis.ResponseError:
            return False
        return True

    def assert_as_claimed(table: str) -> None:
        shown = explanation(cluster, EU, table)
        for region, lost in (US, 2), (EU, 1):
            key = f"{table}:{region}"
            writes, reads = succeeds(region, *write_command(key)), succeeds(region, "GET", key)
            assert (writes, reads) == (shown["failures_write"] >= lost, shown["failures_read"] >= lost), key
            if lost == 2 and writes and reads:
                assert shown["pacelc"].startswith("PA"), key

    with partitioned(cluster, US), ThreadPoolExecutor() as pool:
        list(pool.map(assert_as_claimed, TABLES))
        shown = explanation(cluster, US, "geode")
        assert shown["rpo_writes"] > 0 and str(shown["rpo_writes"]) in shown["rpo"]
        assert explanation(cluster, US, "sure")["rpo_writes"] == 0
    wait_until(lambda: all(explanation(cluster, each, "geode")["rpo_writes"] == 0 for each in REGIONS), "no write is at risk")
