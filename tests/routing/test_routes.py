"""Services, policies, `route explain`, the long poll and latency reports."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import Cluster, running_cluster, wait_until
from route_map import AP, EU, PARIS, US, order, routes, traffic_status, wait_health


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c"), options=["--rtt-scale", "0.2"]) as cluster:
        wait_health(cluster)
        yield cluster


def test_a_service_is_created_altered_and_deleted(cluster: Cluster) -> None:
    endpoints = ["--endpoint", f"{US}=127.0.0.1:1", "--endpoint", f"{EU}=127.0.0.1:2"]
    cluster.cli("route", "create", "shop", "--name", "Shop.geo.example.org.", *endpoints)
    assert "already exists" in cluster.run("route", "create", "shop").stderr
    assert "already has this DNS name" in cluster.run("route", "create", "b", "--name", "shop.geo.example.org").stderr
    assert "shop.geo.example.org" in cluster.cli("route", "list")
    assert order(cluster, "shop", "--location", PARIS) == [EU, US]
    assert "has no endpoint" in cluster.cli("route", "explain", "shop", "--location", "ap-northeast-1")
    wait_until(lambda: traffic_status(cluster, AP, "&service=shop") == 503, "a region without endpoints fails")

    cluster.cli("route", "alter", "shop", "--endpoint", f"{AP}=127.0.0.1:3", "--remove", EU, "--ttl", "5s")
    shown = cluster.json("route", "show", "shop")
    assert (shown["endpoints"], shown["ttl_s"]) == ({US: ["127.0.0.1:1"], AP: ["127.0.0.1:3"]}, 5)
    assert "127.0.0.1:3" in cluster.cli("route", "show", "shop")
    cluster.cli("route", "alter", "shop", "--clear", "name")
    assert cluster.json("route", "show", "shop")["dns_name"] is None
    cluster.cli("route", "delete", "shop")
    assert "unknown service" in cluster.run("route", "explain", "shop").stderr
    assert traffic_status(cluster, US, "&service=shop") == 404


def test_each_policy_orders_the_regions(cluster: Cluster) -> None:
    def after(*change: str) -> list[str]:
        cluster.cli("route", "alter", "app", *change)
        return order(cluster, "app", "--location", PARIS, "--country", "FR", "--from", "203.0.113.9")

    cluster.cli("route", "create", "app", "--lost-to", f"{EU}={AP}:100")
    assert order(cluster, "app", "--location", PARIS) == [EU, US, AP]
    assert order(cluster, "app", "--location", PARIS, "--down", EU) == [AP, US, EU]
    assert order(cluster, "app", "--location", PARIS, "--down", f"{US},{EU},{AP}") == [EU, US, AP]
    assert "location is unknown" in cluster.cli("route", "explain", "app", "--from", "203.0.113.9")
    assert after("--rule", f"fr={US}") == [US, EU, AP]
    assert after("--clear", "rule", "--policy", "failover", "--order", f"{AP},{EU}") == [AP, EU, US]
    assert after("--policy", "weighted", "--weight", f"{EU}=0,{AP}=0")[0] == US
    assert after("--within", EU) == [EU]


def test_a_key_goes_to_its_primary_and_stays_within_its_placement(cluster: Cluster) -> None:
    cluster.create_table("users", "--home", "segment(2)")
    cluster.create_table("private", "--placement", AP)
    assert order(cluster, "--location", PARIS, "--key", f"users:{AP}:1", "--write") == [AP, EU, US]
    assert order(cluster, "--location", PARIS, "--key", f"users:{AP}:1", "--affinity", US) == [US, EU, AP]
    assert order(cluster, "--location", PARIS, "--key", "private:1", "--down", AP) == [AP]
    assert 'holds table "private"' in cluster.run("region", "drain", AP).stderr


def test_the_long_poll_returns_when_the_map_changes(cluster: Cluster) -> None:
    def poll(version: int) -> bool:
        while "polled" not in (seen := cluster.http("GET", f"/v1/routes?after={version}", node=AP)[1])["services"]:
            assert seen["version"] != version
            version = seen["version"]
        return True

    wait_until(lambda: len({routes(cluster, node)["version"] for node in (US, EU, AP)}) == 1, "the nodes agree")
    before = routes(cluster, AP)
    assert before["regions"][EU]["nodes"][0]["resp"] == f"127.0.0.1:{cluster.resp_port(EU)}"
    assert cluster.http("GET", f"/v1/routes?after={before['version']}&wait_ms=50")[0] == 200
    with ThreadPoolExecutor() as pool:
        polled = pool.submit(poll, before["version"])
        cluster.cli("route", "create", "polled")
        assert polled.result(timeout=20)


def test_reported_and_imported_round_trips_beat_distance(cluster: Cluster, tmp_path: Path) -> None:
    def first(address: str) -> str:
        return order(cluster, "fast", "--location", PARIS, "--from", address)[0]

    cluster.cli("route", "create", "fast", "--policy", "latency")
    report = {"network": "203.0.113.7", "rtt_ms": {US: 20, EU: 60}}
    assert cluster.http("POST", "/v1/routes/latencies", report, node=AP)[0] == 204
    wait_until(lambda: first("203.0.113.99") == US, "the report reaches another region")
    assert first("198.51.100.1") == EU

    file = tmp_path / "rtt.csv"
    lines = "".join(f"10.{n // 250}.{n % 250}.0/24,{AP},1\n" for n in range(2000))
    file.write_text(f"{lines}10.0.0.0/8,mars,1\n")
    assert "line 2001" in cluster.run("route", "latencies", "--import", str(file)).stderr
    assert len(cluster.json("route", "latencies")) == 1
    file.write_text(lines)
    cluster.cli("route", "latencies", "--import", str(file))
    assert first("10.7.249.1") == AP
    cluster.cli("route", "latencies", "--clear")
    assert first("10.7.249.1") == EU


@pytest.mark.parametrize(
    ("command", "error"),
    [
        ("route create Shop", "invalid service name"),
        ("route create bad --policy closest", "policies: nearest"),
        ("route create bad --endpoint mars=127.0.0.1:1", 'region "mars" does not exist'),
        ("route create bad --within mars", "neither a region nor a jurisdiction"),
        (f"route create bad --endpoint {US}=127.0.0.1:1 --within {EU}", "no region with an endpoint"),
        (f"route create bad --endpoint {US}=127.0.0.1:1 --probe healthz", "invalid probe"),
        (f"route create bad --lost-to {EU}={US}:70", "100% in total"),
        ("route create bad --ttl 0s", "TTL"),
        ("route alter bad --ttl 5s", "unknown service"),
        ("route explain --location 91,0", "latitude"),
        ("route explain --down mars", "does not exist"),
        ("region drain mars", "does not exist"),
        (f"canary start {EU} --steps 25,5", "rising weights"),
        (f"canary abort {EU}", "no canary is running"),
    ],
)
def test_bad_input_is_refused(cluster: Cluster, command: str, error: str) -> None:
    done = cluster.run(*command.split())
    assert done.returncode != 0
    assert error in done.stderr
    assert "bad" not in routes(cluster)["services"]


def test_bad_bodies_are_refused(cluster: Cluster) -> None:
    assert cluster.http("PUT", "/v1/services/bad", {"polcy": "latency"})[0] == 400
    assert cluster.http("POST", "/v1/routes/latencies", {"rtt_ms": {US: -1}})[0] == 400
    assert cluster.http("POST", "/v1/routes/latencies", {"rtt_ms": {"mars": 1}})[0] == 404
    assert cluster.http("PUT", f"/v1/regions/{EU}/weight", {"weight": 101})[0] == 400
    assert cluster.http("GET", "/health?service=shop")[0] == 400
