"""The health endpoints, as HAProxy, ExaBGP's health check and redis-py's `MultiDBClient` use them."""

import base64
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Cluster, Node, wait_until
from route_map import AP, EU, US, wait_health

# The other suites need an earlier redis-py, so these packages get their own directory.
PACKAGES = ["redis==8.2.1", "pybreaker==1.4.1", "exabgp==5.0.15"]


@pytest.fixture(scope="module")
def with_packages(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    directory = tmp_path_factory.mktemp("packages")
    install = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile", "--target", directory]
    subprocess.run([*install, *PACKAGES], timeout=200, check=True)
    return {**os.environ, "PYTHONPATH": str(directory)}


@contextmanager
def running(command: list[Any], **options: Any) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def haproxy(directory: Path, sections: list[str]) -> Iterator[None]:
    defaults = ["global", "maxconn 100", "defaults", "mode tcp", "timeout connect 1s", "timeout client 1m"]
    (directory / "haproxy.cfg").write_text("\n".join([*defaults, "timeout server 1m", *sections, ""]))
    with running(["haproxy", "-db", "-f", directory / "haproxy.cfg"]):
        yield


def test_haproxy_leaves_a_drained_isolated_or_dead_region(cluster: Cluster, tmp_path: Path) -> None:
    def wait_for(region: str) -> None:
        def reached() -> str:
            with redis.Redis(host="127.0.0.1", port=port, decode_responses=True, socket_timeout=2) as client:
                return client.config_get("lightcone-region")["lightcone-region"]

        wait_until(lambda: reached() == region, f"HAProxy connects to {region}")

    port, ports = cluster.base_port + 40, {region: cluster.resp_port(region) for region in (EU, US, AP)}
    servers = [f"server {name} 127.0.0.1:{it} check port {it + 50} inter 250 fall 2" for name, it in ports.items()]
    listen = ["listen lightcone", f"bind 127.0.0.1:{port}", "balance first", "option httpchk GET /health?for=traffic"]
    with haproxy(tmp_path, [*listen, *servers]):
        wait_for(EU)
        cluster.cli("region", "drain", EU, "--no-wait")
        wait_for(US)
        cluster.cli("region", "undrain", EU)
        wait_for(EU)
        cluster.fault("cut", EU)
        wait_for(US)
        cluster.fault("heal")
        cluster.fault("kill", US)
        wait_for(EU)


def test_exabgp_withdraws_the_route_of_a_drained_region(
    cluster: Cluster, tmp_path: Path, with_packages: dict[str, str]
) -> None:
    """The health check only prints commands for ExaBGP. It changes no interface and opens no BGP session."""

    def wait_for(action: str) -> None:
        wait_until(lambda: f"{action} route 192.0.2.1/32" in ["", *output.read_text().splitlines()][-1], action)

    cluster.cli("route", "create", "shop")
    check, output = f"{cluster.program} route check shop --at {cluster.url(EU)}", tmp_path / "commands"
    command = [sys.executable, "-m", "exabgp", "healthcheck", "--cmd", check, "--ip", "192.0.2.1/32", "--no-ip-setup"]
    command += ["--withdraw-on-down", "--no-ack", "--no-syslog", "--interval", "0.5", "--fast-interval", "0.2"]
    with output.open("w") as file, running(command, stdout=file, env=with_packages):
        wait_for("announce")
        cluster.cli("region", "drain", EU, "--no-wait")
        wait_for("withdraw")
        cluster.cli("region", "undrain", EU)
        wait_for("announce")


def test_redis_py_leaves_a_drained_or_isolated_region(
    cluster: Cluster, tmp_path: Path, with_packages: dict[str, str]
) -> None:
    def region_in_use() -> str:
        assert client.stdin and client.stdout
        print(file=client.stdin, flush=True)
        region = client.stdout.readline().strip()
        assert region, "a command of the client failed"
        return region

    # The client uses one port for the health checks of all regions, so each region gets a loopback address.
    port, hosts, sections = cluster.base_port + 40, {EU: "127.0.0.2", US: "127.0.0.3"}, []
    for region, host in hosts.items():
        sections += [f"listen {region}", f"bind {host}:{port}", f"server a 127.0.0.1:{cluster.resp_port(region) + 50}"]
    command = [sys.executable, Path(__file__).with_name("multidb_client.py"), str(port)]
    command += [f"http://{host}={cluster.resp_port(region)}" for region, host in hosts.items()]
    wait_health(cluster, EU)
    wait_health(cluster, US)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with haproxy(tmp_path, sections), running(command, env=with_packages, **pipes) as client:
        assert region_in_use() == EU
        cluster.cli("region", "drain", EU, "--no-wait")
        wait_until(lambda: region_in_use() == US, "the client leaves the drained region")
        cluster.cli("region", "undrain", EU)
        wait_until(lambda: region_in_use() == EU, "the client returns")
        cluster.fault("cut", EU)
        wait_until(lambda: region_in_use() == US, "the client leaves the isolated region")


def test_the_lag_check_fails_only_in_a_region_that_lags_more_than_another(cluster: Cluster) -> None:
    def status(node: str, tolerance_ms: int) -> int:
        query = f"extend_check=lag&availability_lag_tolerance_ms={tolerance_ms}"
        return cluster.http("GET", f"/v1/bdbs/1/availability?{query}", node=node)[0]

    wait_until(lambda: status(EU, 0) == 200, "a tolerance that no region meets takes no region out")
    cluster.fault("slow", EU, AP, "--rtt-ms", "600")
    cluster.fault("slow", EU, US, "--rtt-ms", "600")
    wait_until(lambda: any(status(EU, ms) == 503 for ms in range(600, 900, 50)), "the region lags at some moment")
    wait_until(lambda: status(EU, 5000) == 200, "the region is within a wider tolerance")


def test_basic_authentication_works_only_for_the_health_check(node: Node) -> None:
    def status(path: str, password: str) -> int:
        credentials = base64.b64encode(f"any:{password}".encode()).decode()
        return node.http("GET", path, {"Authorization": f"Basic {credentials}"})[0]

    token = "0123456789abcdef0123456789abcdef"
    node.write_secret("token", token)
    node.configure('token_file = "token"')
    node.start()
    wait_until(lambda: status("/v1/bdbs/1/availability", token) == 200, "the node is available")
    assert [status("/v1/bdbs", token), status("/v1/bdbs", "wrong"), status("/v1/routes", token)] == [200, 401, 401]
    assert [status("/v1/bdbs/2/availability", token), node.http("GET", "/health?for=traffic")[0]] == [404, 200]
