"""Drains and canaries."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pytest
from harness import Cluster, wait_until
from route_map import (
    AP,
    EU,
    PARIS,
    US,
    endpoint,
    order,
    routes,
    traffic_status,
    wait_health,
)

KEYS = ("orders:n", f"users:{EU}:n", "manual:n", "visits")


@contextmanager
def repeating(action: Callable[[], object]) -> Iterator[None]:
    """Repeats an action in the background. An exception in it fails the test."""
    done = threading.Event()

    def repeat() -> None:
        while not done.wait(0.02):
            action()

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        running.result()


def drain(cluster: Cluster) -> Any:
    return cluster.http("GET", f"/v1/regions/{EU}/drain")[1]


def create_tables(cluster: Cluster) -> None:
    cluster.create_table("orders", "--home", EU)
    cluster.create_table("users", "--home", "segment(2)")
    cluster.create_table("manual", "--home", EU, "--failover", "manual")
    wait_health(cluster)


@pytest.mark.short
def test_a_drain_fails_no_request_and_undrain_returns_the_primaries(cluster: Cluster) -> None:
    create_tables(cluster)
    clients, counts = {region: cluster.redis(region) for region in cluster.regions}, dict.fromkeys(KEYS, 0)

    def write() -> None:
        region = cluster.http("GET", f"/v1/routes/explain?location={PARIS}")[1]["choices"][0]["region"]
        for key in KEYS:
            clients[region].incr(key)
            counts[key] += 1

    with repeating(write):
        wait_until(lambda: counts["visits"] > 3, "the client writes")
        assert drain(cluster)["primaries"] == ["manual", "orders", "users"]
        assert "safe to stop" in cluster.cli("region", "drain", EU, "--timeout", "60s")
        assert (traffic_status(cluster, EU), drain(cluster)["primaries"]) == (503, [])
        wait_until(lambda: drain(cluster)["connections"] == 0, "the idle connection is closed")
        cluster.terminate(EU)
        cluster.fault("start", EU)
        wait_health(cluster, eu="draining")
        assert drain(cluster)["primaries"] == []
        cluster.cli("region", "undrain", EU)
        wait_until(lambda: drain(cluster)["primaries"] == ["manual", "orders", "users"], "the primaries return")
        assert order(cluster, "--location", PARIS)[0] == EU
    wait_until(lambda: [int(clients[US].get(key)) for key in KEYS] == list(counts.values()), "every write counts once")
    assert cluster.http("GET", "/status")[1]["homes"]["writes_stranded"] == 0


def test_a_drained_region_serves_its_last_clients_and_takes_part_in_a_failover(cluster: Cluster) -> None:
    cluster.create_table("orders", "--home", US)
    cluster.create_table("audit", "--ack", "all")
    client = cluster.redis(EU)
    with repeating(lambda: client.incr("visits")):
        stuck = cluster.run("region", "drain", EU, "--timeout", "13s")
        assert stuck.returncode == 1
        assert "still draining: clients were active" in stuck.stderr
    assert "do not stop it: table audit needs 3 regions" in cluster.cli("region", "drain", EU)
    cluster.fault("kill", US)
    wait_until(lambda: cluster.redis(AP).incr("orders:n"), "the table fails over")


def test_a_canary_needs_requests_and_rolls_back_by_itself(cluster: Cluster) -> None:
    def canary() -> Any:
        return cluster.json("canary", "status")["canaries"][0]

    def report(failed: int) -> None:
        for region, count in ((EU, failed), (US, 0)):
            cluster.http("POST", "/v1/routes/requests", {"succeeded": 10, "failed": count}, node=region)

    start = ("canary", "start", EU, "--steps", "5,50,100", "--step-time", "1s", "--min-requests", "20")
    cluster.cli("region", "drain", EU, "--no-wait")
    cluster.cli(*start, "--no-wait")
    assert "already running" in cluster.run("canary", "start", US).stderr
    wait_health(cluster)
    since = cluster.http("GET", "/status")[1]["uptime_s"]
    wait_until(lambda: cluster.http("GET", "/status")[1]["uptime_s"] > since + 3, "several steps could have passed")
    assert (canary()["step"], routes(cluster)["regions"][EU]["weight"]) == (1, 5)
    client = cluster.redis(EU)
    with repeating(lambda: client.get("page")):
        wait_until(lambda: canary()["state"] == "promoted", "the canary passes", timeout_s=60)
    assert canary()["weight"] == 100

    with repeating(lambda: report(failed=1)):
        done = cluster.run(*start)
    assert done.returncode == 1
    assert "rolled back at step 1 of 3, weight 0; 9.1% of its application requests failed" in done.stdout
    assert order(cluster, "--location", PARIS, "--affinity", EU)[-1] == EU
    wait_until(lambda: traffic_status(cluster, EU) == 503, "load balancers leave the region")
    wait_until(lambda: f"canary:{EU}" in cluster.cli("alarms", "--json"), "the alarm fires")
    assert cluster.metric("lightcone_routing_weight", EU) == 0

    with endpoint() as us, endpoint() as eu:
        eu.status = 500
        endpoints = (f"--endpoint={US}={us.address}", f"--endpoint={EU}={eu.address}")
        cluster.cli("route", "create", "shop", "--probe", "/healthz", *endpoints)
        assert "service shop is down" in cluster.run(*start).stdout
        cluster.cli("route", "delete", "shop")
    cluster.cli(*start, "--no-wait")
    assert "aborted" in cluster.cli("canary", "abort", EU)
    cluster.cli("region", "weight", EU, "100")
    assert order(cluster, "--location", PARIS)[0] == EU


@pytest.mark.short
def test_a_canary_is_rolled_back_when_its_region_dies_with_the_leader(cluster: Cluster) -> None:
    wait_health(cluster)
    leader = wait_until(lambda: cluster.http("GET", "/status")[1]["control_plane"]["leader"], "there is a leader")
    other = next(region for region in cluster.regions if region != leader)
    cluster.cli("canary", "start", leader, "--no-wait", node=other)
    cluster.fault("kill", leader)
    wait_until(lambda: routes(cluster, other)["regions"][leader]["weight"] == 0, "the next leader rolls back")
    assert "the region is down" in cluster.cli("canary", "status", node=other)


def test_a_canary_is_rolled_back_when_its_commands_become_slow(cluster: Cluster) -> None:
    cluster.create_table("orders", "--home", AP)
    eu, us = cluster.redis(EU), cluster.redis(US)
    for _ in range(1000):
        eu.get("page")
    wait_health(cluster)
    with repeating(lambda: us.get("page")), repeating(lambda: eu.incr("orders:n")):
        done = cluster.run("canary", "start", EU, "--step-time", "30s", "--min-requests", "20")
    assert "rolled back at step 1 of 3, weight 0; its p99 is above" in done.stdout
    assert "its weight is 0" in cluster.cli("region", "undrain", EU)


def test_a_drain_moves_consensus_tables_out_of_a_region_with_two_nodes(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(nodes_per_region=2, options=["--rtt-scale", "0.3"])
    for preset in ("external", "global"):
        cluster.create_table(preset, "--preset", preset, "--home", EU)
    client = cluster.redis(US)
    wait_until(lambda: client.incr("external:n") and client.incr("global:n"), "the tables take writes")
    with repeating(lambda: [client.incr("external:n"), client.incr("global:n")]):
        assert "safe to stop" in cluster.cli("region", "drain", EU, "--timeout", "60s")
        cluster.cli("region", "undrain", EU)
        wait_until(lambda: drain(cluster)["primaries"] == ["external", "global"], "the primaries return")
