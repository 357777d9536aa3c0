"""Routing health under failures, probes, and the drill's measurement of rerouting."""

import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path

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
        for node in (US, EU, AP):
            wait_until(lambda node=node: f"{eu.address} in {EU}" in cluster.cli("alarms", "--json", node=node), "an alarm")
        assert "probe:shop" in cluster.cli("alarms", "--json", node=EU)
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


def test_a_drained_or_dead_region_is_left_although_all_probes_fail(cluster: Cluster) -> None:
    def wait_order(*expected: str) -> None:
        wait_until(lambda: order(cluster, "shop", "--location", PARIS) == list(expected), f"the order is {expected}")

    with endpoint() as us, endpoint() as eu:
        endpoints = [f"--endpoint={US}={us.address}", f"--endpoint={EU}={eu.address}"]
        cluster.cli("route", "create", "shop", "--probe", "/no-such-page", *endpoints)
        wait_health(cluster, US, "shop", eu="down", us="down")
        wait_order(EU, US)
        cluster.cli("region", "drain", EU, "--no-wait")
        wait_order(US, EU)
        for node in (US, EU, AP):
            wait_until(lambda node=node: f"drain:{EU}" in cluster.cli("alarms", "--json", node=node), "an alarm")
        cluster.cli("region", "undrain", EU)
        wait_order(EU, US)
        cluster.fault("kill", EU)
        wait_order(US, EU)


def test_probes_speak_tls_and_send_the_chosen_host(cluster: Cluster, tmp_path: Path) -> None:
    certificate, key, names = tmp_path / "shop.pem", tmp_path / "shop.key", []
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=unrelated"]
    subprocess.run([*command, "-out", certificate, "-keyout", key], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    tls.sni_callback = lambda _socket, name, _context: names.append(name)
    with endpoint(tls) as us:
        cluster.cli("route", "create", "shop", "--name", "shop.test", "--probe", "/healthz", f"--endpoint={US}={us.address}")
        wait_until(lambda: us.probes > 4 and us.host == "shop.test", "the node finds out that it needs TLS")
        wait_health(cluster, US, "shop")
        cluster.cli("route", "alter", "shop", "--probe", "https://www.test/healthz")
        wait_until(lambda: us.host == "www.test", "the probe has the chosen host")
        assert set(names) == {"shop.test", "www.test"}
        us.status = 503
        wait_health(cluster, US, "shop", us="down")


def test_a_drill_measures_when_traffic_has_moved(cluster: Cluster) -> None:
    cluster.cli("route", "create", "shop", "--ttl", "30s")
    wait_health(cluster)
    drill = cluster.json("drill", "region-loss", EU, "--for", "5s")
    assert drill["rerouted_ms"] > 0
    assert drill["dns_moved_ms"] == drill["rerouted_ms"] + 30_000
    wait_health(cluster)
