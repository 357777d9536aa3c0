"""In a table with a home, counters and rate limits are exact from every region."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, wait_until
from harness.clients import call, error

HOME, NEAR, FAR = "us-east", "eu-west", "ap-northeast"
YEAR_MS = 366 * 86_400_000


def test_two_regions_get_exactly_the_units_through_a_failover(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(keys="consistent")
    call(cluster, FAR, "QUOTA.CREATE", "stock", 80)
    left: list[int] = []
    verdicts: list[str] = []

    def sell(region: str) -> None:
        client = cluster.redis(region)
        with pytest.raises(redis.ResponseError, match="SOLDOUT"):
            while True:
                left.append(client.execute_command("QUOTA.RESERVE", "stock", 1, "WAIT", 100))
                verdicts.append(client.execute_command("RATELIMIT", "api", 50, YEAR_MS)[4])

    with ThreadPoolExecutor() as pool:
        sellers = [pool.submit(sell, region) for region in (NEAR, FAR) * 2]
        wait_until(lambda: len(left) >= 8 or sellers[0].done(), "the sale begins")
        cluster.fault("kill", HOME)
    for seller in sellers:
        seller.result()
    assert sorted(left) == list(range(80))
    assert sorted(verdicts) == ["allowed"] * 50 + ["exhausted"] * 30
    status, counter = cluster.http("GET", "/v1/tables/default/records/stock/quota", node=FAR)
    assert (status, counter["reserved"], counter["frozen"]) == (200, 80, 0)


def test_a_counter_keeps_its_units_when_its_table_gets_and_loses_a_home(cluster: Cluster) -> None:
    def reserve(region: str, units: int) -> int:
        return wait_until(lambda: [call(cluster, region, "QUOTA.RESERVE", "stock", units, "WAIT", 5000)], "units are reserved")[0]

    call(cluster, HOME, "QUOTA.CREATE", "stock", 90)
    assert reserve(FAR, 10) == 80
    cluster.cli("table", "alter", "default", "--writers", "consensus")
    assert reserve(NEAR, 70) == 10
    assert error(cluster, FAR, "QUOTA.RESERVE", "stock", 11).startswith("SOLDOUT")
    cluster.cli("table", "alter", "default", "--preset", "full-geode")
    assert reserve(FAR, 10) == 0
