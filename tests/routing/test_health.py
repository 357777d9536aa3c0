"""Routing health under failures, probes, and the drill's measurement of rerouting."""

from collections.abc import Callable

from harness import Cluster, wait_until
from route_map import (
    AP,
    EU,
    PARIS,
    US,
    endpoint,
    health,
    order,
    routes,
    traffic_status,
    wait_health,
)


def test_a_dead_region_leaves_the_others_healthy_and_an_isolated_one_is_not(cluster: Cluster) -> None:
    cluster.cli("route", "create", "strict", "--max-lag", "2s")
    wait_health(cluster)
    wait_until(lambda: traffic_status(cluster, AP, "&service=strict") == 200, "the service is known everywhere")
    cluster.fault("kill", EU)
    wait_until(lambda: (cluster.http("GET", "/status")[1]["staleness_ms"] or 0) > 3000, "the strict lag grows")
    for node in (US, AP):
        wait_health(cluster, node, "strict", eu="down")
        assert traffic_status(cluster, node, "&service=strict") == 200
    cluster.fault("start", EU)
    wait_health(cluster, EU, "strict")

    cluster.fault("cut", EU)
    wait_health(cluster, US, eu="down")
    wait_health(cluster, EU, eu="degraded", us="down", ap="down")
    seen = routes(cluster, EU)
    assert (seen["isolated"], seen["regions"][EU]["lag_ms"]) == (True, None)
    assert cluster.http("GET", "/health", node=EU) == (200, {"status": "ok"})
    assert [traffic_status(cluster, EU), traffic_status(cluster, EU, "&if_isolated")] == [503, 200]
    assert [cluster.run("route", "check", node=node).returncode for node in (US, EU)] == [0, 1]
    assert order(cluster, "--location", "us-east", node=EU)[0] == EU
    cluster.fault("heal")
    wait_health(cluster)

    cluster.fault("cut", US, EU)
    wait_until(lambda: cluster.http("GET", "/status")[1]["peers"][0]["silent_ms"] > 2500, "the link is silent")
    for node in (US, EU, AP):
        wait_health(cluster, node)


def test_a_region_with_a_second_node_stays_healthy(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=(US, EU), nodes_per_region=2)
    wait_health(cluster)
    cluster.fault("kill", f"{EU}/1")
    wait_until(lambda: [node["up"] for node in routes(cluster)["regions"][EU]["nodes"]] == [False, True], "one node")
    choice = cluster.json("route", "explain", "--location", PARIS)["choices"][0]
    assert (choice["region"], choice["endpoints"]) == (EU, [f"127.0.0.1:{cluster.resp_port(f'{EU}/2')}"])
    cluster.fault("kill", f"{EU}/2")
    wait_health(cluster, eu="down")
    assert traffic_status(cluster, US) == 200


def test_failed_probes_take_a_region_out_unless_all_fail(cluster: Cluster) -> None:
    with endpoint() as us, endpoint() as eu, endpoint() as eu2:
        endpoints = [f"--endpoint={region}={it.address}" for region, it in ((US, us), (EU, eu), (EU, eu2))]
        cluster.cli("route", "create", "shop", "--probe", "/healthz", *endpoints)
        wait_until(lambda: min(us.probes, eu.probes, eu2.probes) > 1, "all endpoints are probed")
        eu.status = 500
        explain = ("route", "explain", "shop", "--location", PARIS)
        wait_until(lambda: cluster.json(*explain)["choices"][0]["endpoints"] == [eu2.address], "one endpoint is out")
        wait_until(lambda: "probe:shop" in cluster.cli("alarms", "--json", node=EU), "the alarm fires")
        eu2.status = 500
        wait_health(cluster, US, "shop", eu="down")
        assert health(cluster)[EU] == "healthy"
        assert [traffic_status(cluster, node, "&service=shop") for node in (US, EU)] == [200, 503]
        us.status = 500
        wait_health(cluster, EU, "shop", eu="down", us="down")
        assert [traffic_status(cluster, node, "&service=shop") for node in (US, EU)] == [200, 200]
        eu.status = 200
        wait_health(cluster, US, "shop", us="down")
        assert routes(cluster)["regions"][EU]["services"]["shop"]["weight"] < 100


def test_a_drill_measures_when_traffic_has_moved(cluster: Cluster) -> None:
    cluster.cli("route", "create", "shop", "--ttl", "30s")
    wait_health(cluster)
    drill = cluster.json("drill", "region-loss", EU, "--for", "5s")
    assert drill["rerouted_ms"] > 0
    assert drill["dns_moved_ms"] == drill["rerouted_ms"] + 30_000
    wait_health(cluster)
