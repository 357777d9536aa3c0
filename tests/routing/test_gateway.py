"""`lightcone gateway` on real nodes. The tests share one cluster, and each starts its own gateways."""

import asyncio
import hashlib
import os
import signal
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from harness import Cluster, Node, freeze, running_cluster, wait_until
from servers import (
    Address,
    Browser,
    Server,
    declare_service,
    wait_healthy,
    write_secret,
)

US, EU, AP = "us-east", "eu-west", "ap-northeast"
KEYS = ["--key", "/orders=orders:", "--key", "/profiles=profiles:{path:2}"]
AFFINITY, SESSION = "lightcone-region-shop", "lightcone-session-shop"
HERE = Path(__file__).parent


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("gateway"), options=["--rtt-scale", "0.3"]) as cluster:
        cluster.create_table("carts")
        # The primary must stay where it is while a test isolates its region.
        cluster.create_table("orders", "--home", US, "--failover", "manual")
        cluster.create_table("profiles", "--placement", EU)
        yield cluster


class Site:
    """The service `shop`, with the addresses of a gateway and an application in each region."""

    def __init__(self, cluster: Cluster, stack: ExitStack, ports: Iterator[int], directory: Path) -> None:
        self.cluster, self.stack, self.ports, self.directory = cluster, stack, ports, directory
        self.at: dict[str, Address] = {region: ("127.0.0.1", next(ports)) for region in cluster.regions}
        self.metrics = {region: ("127.0.0.1", next(ports)) for region in cluster.regions}
        self.secret = write_secret(directory / "secret", "s" * 32)
        self.apps: dict[str, Server] = {}
        self.gateways: dict[str, Server] = {}
        self.declare()

    def declare(self, **service: Any) -> None:
        endpoints = {region: [f"{host}:{port}"] for region, (host, port) in self.at.items()}
        declare_service(self.cluster, "shop", dns_name="shop.test", endpoints=endpoints, **service)

    def application(self, region: str, is_flask: bool = False) -> Server:
        port = next(self.ports)
        flask = ["-m", "flask", "--app", HERE / "shop.py", "run", "--port", port]
        command = [sys.executable, *(flask if is_flask else [HERE / "echo.py", port])]
        url = f"redis://127.0.0.1:{self.cluster.resp_port(region)}"
        return self.stack.enter_context(
            Server(command, ("127.0.0.1", port), self.directory / f"{port}.log", REDIS_URL=url)
        )

    def command(self, region: str, upstream: object, *options: object) -> list[str]:
        nodes = ",".join(self.cluster.url(node) for node in self.cluster.nodes if node.startswith(region))
        command = [self.cluster.program, "gateway", "--service", "shop", "--region", region, "--at", nodes]
        command += ["--listen", "{}:{}".format(*self.at[region]), "--upstream", upstream, "--secret-file", self.secret]
        return [*map(str, [*command, "--metrics-listen", "{}:{}".format(*self.metrics[region]), *options])]

    def gateway(self, region: str, upstream: object, *options: object) -> None:
        server = Server(self.command(region, upstream, *options), self.at[region], self.directory / f"{region}.log")
        self.gateways[region] = self.stack.enter_context(server)

    def start(self, *options: object, regions: tuple[str, ...] = (US, EU), is_flask: bool = False) -> None:
        for region in regions:
            self.apps[region] = self.application(region, is_flask)
            self.gateway(region, self.apps[region], *options)

    def metric(self, region: str, name: str) -> int:
        lines = Browser().send(self.metrics[region], "GET", "/metrics").body.decode().splitlines()
        return sum(int(line.split()[-1]) for line in lines if line.startswith(f"lightcone_gateway_{name}"))

    def seen(self, region: str, path: str) -> int:
        return Browser().send(self.apps[region].address, "GET", "/seen").json().get(path, 0)


@pytest.fixture
def site(cluster: Cluster, stack: ExitStack, ports: Iterator[int], tmp_path: Path) -> Site:
    site = Site(cluster, stack, ports, tmp_path)
    wait_healthy(cluster, "shop")
    return site


def test_requests_reach_the_application_unchanged_but_for_the_proxy_headers(site: Site) -> None:
    site.start(*KEYS)
    misstated = {"X-Forwarded-For": "192.0.2.1", "Lightcone-Session-Lost": "1", "Connection": "X-Hop", "X-Hop": "1"}
    for path, region in [("/a%20b?c=d", EU), ("/orders", US)]:
        browser = Browser()
        reply = browser.send(site.at[EU], "POST", path, b"x", {**misstated, "Host": "shop.test", "X-Own": "kept"})
        facts, headers = reply.json(), reply.json()["headers"]
        assert (reply.region, facts["target"], headers["host"], headers["x-own"]) == (region, path, "shop.test", "kept")
        assert (headers["x-forwarded-for"], headers["x-forwarded-proto"]) == ("127.0.0.1", "http")
        assert not {"lightcone-session-lost", "lightcone-hop", "x-hop"} & set(headers)
        assert browser.cookies["application"] == "own" and SESSION in browser.cookies
        large = os.urandom(5 << 20)
        for body in (large, iter([large[:10], large[10:]])):
            assert browser.send(site.at[EU], "PUT", path, body).json()["sha256"] == hashlib.sha256(large).hexdigest()
    failed = Browser().send(site.at[EU], "GET", "/?status=503")
    assert (failed.status, failed.error, failed.region) == (503, None, EU)
    assert Browser().send(site.at[EU], "HEAD", "/").status == 200


def test_only_the_declared_upstream_is_reached(site: Site) -> None:
    site.start(regions=(US,))
    site.apps[EU] = other = site.application(EU)
    reply = Browser().send(site.at[US], "GET", f"http://{other}/absolute")
    assert (reply.json()["port"], reply.json()["target"]) == (site.apps[US].address[1], "/absolute")
    assert Browser().send(site.at[US], "CONNECT", str(other)).error == "bad_request"
    assert site.seen(EU, "/absolute") == 0
    with socket.create_connection(site.at[US], timeout=60) as client:
        client.sendall(b"not http\r\n\r\n")
        assert client.recv(100).startswith(b"HTTP/1.1 400")


def test_writes_go_to_the_primary_and_restricted_keys_to_their_holder(site: Site) -> None:
    site.start(*KEYS, regions=(US, EU, AP))
    browser = Browser()
    routes = [("GET", "/", AP), ("POST", "/orders", US), ("GET", "/orders", AP), ("GET", "/profiles/ann", EU)]
    for method, path, region in routes * 2:
        assert browser.send(site.at[AP], method, path).region == region, path
    site.apps[EU].kill()
    assert browser.send(site.at[AP], "GET", "/profiles/ann").error == "unavailable"
    site.declare(within=[US, AP])
    wait_until(lambda: browser.send(site.at[AP], "GET", "/profiles/ann").status == 421, "no region is permitted")
    assert site.seen(US, "/profiles/ann") + site.seen(AP, "/profiles/ann") == 0


def test_affinity_holds_and_a_forged_cookie_or_hop_does_not(site: Site) -> None:
    site.start()
    browser = Browser()
    assert [browser.send(site.at[at], "GET", "/").region for at in (US, EU)] == [US, US]
    browser.cookies = {AFFINITY: browser.cookies[AFFINITY].replace(US, AP), SESSION: "us-east.AAAA.AAAA"}
    reply = browser.send(site.at[EU], "GET", "/")
    assert (reply.region, reply.is_session_lost, site.metric(EU, "invalid_cookies")) == (EU, True, 2)
    assert not browser.send(site.at[EU], "GET", "/").is_session_lost and site.metric(EU, "invalid_cookies") == 2
    for hop in ("1", browser.cookies[AFFINITY]):
        refused = browser.send(site.at[EU], "GET", "/hop", headers={"Lightcone-Hop": hop})
        assert (refused.status, refused.error) == (403, "bad_hop")
    assert site.seen(EU, "/hop") == 0


def test_a_user_reads_their_writes_in_another_region(site: Site) -> None:
    def read_after_write(value: str) -> bool:
        browser = Browser()
        assert browser.send(site.at[US], "PUT", "/carts/ann", value).status == 200
        reply = browser.send(site.at[EU], "GET", "/carts/ann")
        assert (reply.region, reply.is_session_lost) == (EU, False)
        return reply.json()["value"] == value

    site.start("--affinity", "0s", "--session-wait", "10s", is_flask=True)
    site.cluster.fault("slow", US, EU, "--rtt-ms", "600")
    try:
        assert all(read_after_write(f"with {n}") for n in range(5))
        site.gateways[EU].kill()
        site.gateway(EU, site.apps[EU], "--affinity", "0s", "--no-sessions")
        wait_until(lambda: not read_after_write(os.urandom(8).hex()), "a read without a session misses a write")
    finally:
        site.cluster.fault("heal")


def test_writes_that_do_not_arrive_are_announced_or_refused(site: Site) -> None:
    site.start("--affinity", "0s", "--session-wait", "200ms")
    site.gateway(AP, site.application(AP), "--affinity", "0s", "--session-wait", "200ms", "--strict")
    site.cluster.fault("cut", US)
    try:
        site.cluster.redis(US).set("carts:bob", "new")
        lenient = Browser()
        wait_until(lambda: lenient.send(site.at[US], "POST", "/").region == US, "the isolated region serves its users")
        strict = Browser(dict(lenient.cookies))
        reply = lenient.send(site.at[EU], "GET", "/")
        assert reply.is_session_lost and reply.json()["headers"]["lightcone-session-lost"] == "1"
        assert not lenient.send(site.at[EU], "GET", "/").is_session_lost
        site.gateways[EU].kill()
        site.gateways[US].kill()
        refused = strict.send(site.at[AP], "GET", "/")
        assert (refused.status, refused.error) == (503, "session_behind")
    finally:
        site.cluster.fault("heal")
    wait_until(lambda: strict.send(site.at[AP], "GET", "/").status == 200, "the writes arrive")


def test_only_safe_or_undelivered_requests_are_retried(site: Site) -> None:
    site.start("--response-timeout", "10s", *KEYS)
    assert Browser().send(site.at[US], "GET", f"/safe?break-in={US}").region == EU
    assert Browser().send(site.at[US], "GET", "/").region == US
    for at in (US, EU):
        assert Browser().send(site.at[at], "POST", f"/orders?break-in={US}", b"x").error == "outcome_unknown"
    assert (site.seen(US, "/orders"), site.seen(EU, "/orders")) == (2, 0)
    assert Browser().send(site.at[EU], "GET", "/slow?sleep=600").status == 504
    assert (site.seen(US, "/slow"), site.seen(EU, "/slow")) == (0, 1)
    site.apps[US].kill()
    for at, body in [(EU, b"x"), (US, bytes(1 << 20))]:
        reply = Browser().send(site.at[at], "POST", "/orders", body)
        assert (reply.region, reply.json()["sha256"]) == (EU, hashlib.sha256(body).hexdigest())


def test_a_safe_request_does_not_wait_for_a_silent_region(site: Site) -> None:
    site.start()
    browser = Browser()
    assert [browser.send(site.at[at], "GET", "/").region for at in (EU, US)] == [EU, EU]
    silent = [site.gateways[EU].process.pid, site.cluster.pid(EU)]
    try:
        for pid in silent:
            freeze(pid)
        assert browser.send(site.at[US], "GET", "/").region == US
    finally:
        for pid in silent:
            os.kill(pid, signal.SIGCONT)


def test_the_breaker_spares_a_failed_upstream_until_it_is_back(site: Site) -> None:
    first, second = site.application(US), site.application(US)
    site.gateway(US, f"{first},{second}")

    def ports(count: int) -> set[int]:
        return {Browser().send(site.at[US], "POST", "/").json()["port"] for _ in range(count)}

    assert ports(2) == {first.address[1], second.address[1]}
    first.kill()
    assert ports(60) == {second.address[1]}
    assert site.metric(US, "breaker_open") == 1 and site.metric(US, "retries") < 30
    first.start()
    wait_until(lambda: first.address[1] in ports(2), "the upstream is used again")
    assert site.metric(US, "breaker_open") == 0


def test_websockets_pass_through_one_and_two_gateways(site: Site) -> None:
    async def chat(query: str) -> list[str]:
        url = f"http://127.0.0.1:{site.at[US][1]}/socket{query}"
        async with aiohttp.ClientSession() as session, session.ws_connect(url) as connection:
            for text in ("a", "b"):
                await connection.send_str(text)
            return [await connection.receive_str(timeout=60) for _ in range(2)]

    site.start("--key", "profiles:{query:user}")
    assert asyncio.run(chat("")) == [f"{US}: a", f"{US}: b"]
    assert asyncio.run(chat("?user=ann")) == [f"{EU}: a", f"{EU}: b"]
    wait_until(lambda: site.metric(US, "connections") == 0, "the connections are released")


def test_loops_are_refused(site: Site) -> None:
    site.gateway(US, "{}:{}".format(*site.at[US]), *KEYS)
    reply = Browser().send(site.at[US], "GET", "/")
    assert (reply.status, reply.error) == (508, "loop")
    site.declare(gateways={EU: ["{}:{}".format(*site.at[US])]})
    wait_until(lambda: Browser().send(site.at[US], "GET", "/profiles/ann").error == "loop", "a wrong address is a loop")


def test_a_redirect_replaces_forwarding_and_happens_once(site: Site) -> None:
    site.start("--redirect", "https://{region}.shop.test", *KEYS)
    reply = Browser().send(site.at[EU], "POST", "/orders?a=b", b"x")
    assert (reply.status, reply.headers["Location"]) == (307, f"https://{US}.shop.test/orders?a=b")
    assert Browser().send(site.at[EU], "POST", "/orders", b"x", {"Host": f"{EU}.shop.test"}).region == EU
    assert Browser().send(site.at[US], "POST", "/profiles/ann", b"x", {"Host": f"{US}.shop.test"}).status == 421


def test_gateways_serve_and_forward_with_tls(site: Site) -> None:
    certificate, key = site.directory / "shop.pem", site.directory / "shop.key"
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=shop", "-out", certificate]
    command += ["-keyout", key, "-addext", "subjectAltName=DNS:shop.test,IP:127.0.0.1"]
    subprocess.run([*command, "-addext", "basicConstraints=critical,CA:FALSE"], capture_output=True, check=True)
    site.start("--tls-certificate", certificate, "--tls-key", key, "--peer-authority", certificate, *KEYS)
    reply = Browser(tls=ssl.create_default_context(cafile=certificate)).send(site.at[EU], "POST", "/orders")
    assert (reply.region, reply.json()["headers"]["x-forwarded-proto"]) == (US, "https")
    assert any(line.startswith(SESSION) and line.endswith("Secure") for line in reply.headers.get_all("Set-Cookie"))


def test_a_drain_sees_the_requests_of_a_gateway_that_cannot_forward(site: Site) -> None:
    def drain(method: str) -> Any:
        return site.cluster.http(method, f"/v1/regions/{AP}/drain", node=AP)[1]

    site.start(regions=(AP,))
    drain("PUT")
    try:
        wait_until(lambda: drain("GET")["in_use"] is False, "the region is idle")
        wait_until(lambda: Browser().send(site.at[AP], "GET", "/").region == AP and drain("GET")["in_use"], "a report")
        assert Browser().send(site.at[AP], "GET", "/").headers["Connection"] == "close"
    finally:
        drain("DELETE")


def test_a_stopping_gateway_finishes_its_requests(site: Site) -> None:
    site.start(regions=(US,))
    with ThreadPoolExecutor() as pool:
        running = pool.submit(Browser().send, site.at[US], "POST", "/slow?sleep=1")
        wait_until(lambda: site.seen(US, "/slow"), "the request arrives")
        site.gateways[US].process.send_signal(signal.SIGTERM)
        assert SESSION in "".join(running.result().headers.get_all("Set-Cookie"))
    assert site.gateways[US].process.wait(timeout=30) == 0


def test_invalid_options_stop_the_start(site: Site) -> None:
    def refusal(old: object, new: object) -> str:
        command = [str(new) if word == str(old) else word for word in site.command(US, "127.0.0.1:1")]
        done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
        assert done.returncode in (1, 2), done.stderr
        return done.stderr

    assert "no such service" in refusal("shop", "blog")
    assert "no such region" in refusal(US, "mars")
    assert "names no node of eu-west" in refusal(US, EU)
    assert "no node sent a route map" in refusal(site.cluster.url(US), f"http://127.0.0.1:{next(site.ports)}")
    assert "at least 32 characters" in refusal(site.secret, write_secret(site.directory / "short", "short"))
    site.declare(gateways={EU: ["gateway.invalid:8080"]})
    assert "would not be encrypted" in refusal(None, None)


def test_a_probe_tests_the_local_application(site: Site) -> None:
    site.start()
    site.apps[US].kill()
    site.declare(probe="/healthz")

    def health(region: str) -> str | None:
        services = site.cluster.http("GET", "/v1/routes")[1]["regions"][region]["services"]
        return services.get("shop", {}).get("health")

    wait_until(lambda: (health(US), health(EU)) == ("down", "healthy"), "only the failed application is down")
    assert Browser().send(site.at[US], "GET", "/healthz").region == EU
    assert site.cluster.http("DELETE", "/v1/services/shop")[0] < 300
    wait_until(lambda: Browser().send(site.at[EU], "GET", "/").error == "unknown_service", "the service is gone")


@pytest.mark.short
def test_a_gateway_leaves_its_dead_region_and_serves_when_all_are_dead(site: Site) -> None:
    site.start(*KEYS)
    browser = Browser()
    assert browser.send(site.at[US], "GET", "/").region == US
    site.cluster.fault("kill", US)
    for at in (US, EU):
        wait_until(lambda at=at: browser.send(site.at[at], "POST", "/orders").region == EU, "writes leave the region")
    site.cluster.fault("kill", EU)
    wait_until(
        lambda: Browser().send(site.at[US], "POST", "/").region == US, "the local application is the last resort"
    )
    assert site.metric(US, "sessions_pinned") > 0


def test_a_session_covers_every_node_of_a_region(start_cluster: Any) -> None:
    cluster = start_cluster(regions=[US, EU], nodes_per_region=2)

    def wait(token: str, node: str, timeout_ms: int) -> tuple[int, Any]:
        return cluster.http("POST", "/v1/sessions/wait", {"session": token, "timeout_ms": timeout_ms}, node=node)

    cluster.fault("slow", f"{US}/1", f"{US}/2", "--rtt-ms", "100")
    cluster.fault("slow", f"{EU}/1", f"{EU}/2", "--rtt-ms", "100")
    for value in map(str, range(5)):
        cluster.redis(f"{US}/2").set("key", value)
        token = cluster.http("POST", "/v1/sessions?scope=region", node=f"{US}/1")[1]["session"]
        assert wait(token, f"{EU}/1", 25_000) == (200, {"covered": True})
        assert [cluster.redis(f"{EU}/{n}").get("key") for n in (2, 1)] == [value] * 2
    cluster.fault("cut", US)
    cluster.redis(f"{US}/2").set("key", "unseen")
    token = cluster.http("POST", "/v1/sessions?scope=region", node=f"{US}/1")[1]["session"]
    assert wait(token, f"{EU}/1", 100) == (200, {"covered": False})
    assert wait(token[:-4], f"{EU}/1", 100)[1]["code"] == "bad_token"
    assert wait(token, f"{EU}/1", 31_000)[1]["code"] == "invalid_request"
    cluster.fault("heal")
    assert wait(token, f"{EU}/1", 20_000) == (200, {"covered": True})
    # The application may be using the node that is cut off.
    cluster.fault("cut", f"{EU}/2")
    assert wait(token, f"{EU}/1", 3000) == (200, {"covered": False})
    assert cluster.http("POST", "/v1/sessions?scope=region", node=f"{EU}/1")[1]["code"] == "unavailable"


def test_the_read_only_token_is_sufficient_for_a_gateway(node: Node, stack: ExitStack, tmp_path: Path) -> None:
    node.start()
    assert node.run("route", "create", "shop").returncode == 0
    node.stop()
    node.write_secret("full.token", "f" * 32)
    node.write_secret("read.token", "r" * 32)
    node.configure('token_file = "full.token"\nread_token_file = "read.token"')
    node.start()
    app, at = ("127.0.0.1", node.port + 100), ("127.0.0.1", node.port + 101)
    stack.enter_context(Server([sys.executable, HERE / "echo.py", app[1]], app, tmp_path / "app.log"))
    command = [node.program, "gateway", "--service", "shop", "--region", US, "--at", node.url, "--strict"]
    command += ["--token-file", node.directory / "read.token", "--secret-file", write_secret(tmp_path / "s", "s" * 32)]
    command += ["--upstream", "{}:{}".format(*app), "--listen", "{}:{}".format(*at)]
    stack.enter_context(Server(command, at, tmp_path / "gateway.log"))
    browser = Browser()
    assert [browser.send(at, method, "/").status for method in ("POST", "GET")] == [200, 200]
    assert browser.cookies[SESSION].split(".")[1] != ""
    assert node.http("POST", "/v1/session-keys", {"Authorization": "Bearer " + "r" * 32})[0] == 403
