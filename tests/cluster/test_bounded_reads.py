"""Reads and writes depend only on the regions that their table's policy needs."""

from typing import Any

import pytest
import redis
from harness import Cluster, wait_until


def reply(client: redis.Redis, *command: str) -> Any:
    """The reply, or the text of the error."""
    try:
        return client.execute_command(*command)
    except redis.RedisError as error:
        return str(error)


def is_stale(client: redis.Redis, *command: str) -> bool:
    return str(reply(client, *command)).startswith("STALE ")


def write_users(cluster: Cluster) -> None:
    cluster.create_table("users", "--preset", "home-region")
    for region in cluster.regions:
        client = cluster.redis(region)
        wait_until(lambda c=client, r=region: reply(c, "SET", f"users:{r}:1", r) is True, f"{region} takes writes")


def test_a_primary_with_its_lease_meets_any_bound(cluster: Cluster) -> None:
    write_users(cluster)
    read = ("WITH", "READ", "bounded(1ms)", "GET", "users:eu-west:1")
    for client in map(cluster.redis, ("eu-west", "us-east")):
        wait_until(lambda c=client: all(reply(c, *read) == "eu-west" for _ in range(20)), "twenty reads in a row succeed")


def test_a_failed_region_stops_only_what_needs_it(cluster: Cluster) -> None:
    write_users(cluster)
    cluster.create_table("pair", "--placement", "us-east,eu-west", "--ack", "all", "--read", "bounded(5s)")
    cluster.create_table("local", "--placement", "us-east", "--read", "bounded(5s)")
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.fault("kill", "ap-northeast")
    wait_until(lambda: is_stale(us, "WITH", "READ", "bounded(6s)", "GET", "plain"), "the failed region is stale")

    keys = [f"users:{region}:1" for region in cluster.regions]
    for client in (us, eu):
        wait_until(lambda c=client: reply(c, "MGET", *keys) == cluster.regions, "keys of all homes are read")
        receipt = client.execute_command("RECEIPT", "LAST")
        assert receipt[receipt.index("staleness-ms") + 1] <= 5500
        for level in ("strong", "quorum(2)", "session"):
            wait_until(lambda c=client, n=level: reply(c, "WITH", "READ", n, "GET", keys[1]) == "eu-west", level)
        wait_until(lambda c=client: reply(c, "SET", keys[2], "ap-northeast") is True, "the failed home is replaced")
        wait_until(lambda c=client: reply(c, "SET", "pair:1", "x") is True, "a restricted table takes writes")
        assert client.get("pair:1") == "x"
    assert cluster.http("GET", "/v1/tables/users/records/eu-west:1")[0] == 200

    assert is_stale(us, "MGET", "local:1", "plain"), "every region writes the default table"
    assert is_stale(us, "WITH", "READ", "bounded(5s)", "SCAN", "0"), "a scan shows the default table"


@pytest.mark.short
def test_an_isolated_primary_does_not_serve_what_a_failover_has_replaced(cluster: Cluster) -> None:
    write_users(cluster)
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.fault("cut", "eu-west")
    wait_until(lambda: reply(us, "SET", "users:eu-west:1", "new") is True, "the failover completes")
    wait_until(lambda: is_stale(eu, "GET", "users:eu-west:1"), "the old primary refuses bounded reads")
    with pytest.raises(redis.ResponseError, match="STALE "):
        eu.pipeline().get("users:eu-west:1").execute()
    assert us.pipeline().get("users:eu-west:1").execute() == ["new"]
    assert us.get("users:eu-west:1") == "new"
    cluster.fault("heal")
    wait_until(lambda: reply(eu, "GET", "users:eu-west:1") == "new", "the old primary catches up")


def test_with_two_regions_the_surviving_primary_serves_its_own_keys(start_cluster: Any) -> None:
    cluster = start_cluster(regions=("us-east", "eu-west"))
    write_users(cluster)
    us = cluster.redis("us-east")
    cluster.fault("kill", "eu-west")
    wait_until(lambda: is_stale(us, "GET", "users:eu-west:1"), "the failed primary is stale")
    assert us.get("users:us-east:1") == "us-east"
