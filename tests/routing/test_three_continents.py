"""Users on three continents find their gateway by DNS and use an unchanged Flask application, while an edge in a fourth
place serves prices. One region is drained, one is isolated, and one is killed.

The test prints the counts that docs/routing/gateway.md shows. Users never retry, and keep a DNS answer for its TTL.
"""

import bisect
import http.client
import itertools
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import redis
from dig import BERLIN, NEW_YORK, TOKYO, dig
from harness import Cluster, wait_until
from servers import Browser, Reply, Server, declare_service, wait_healthy

US, EU, AP = "us-east", "eu-west", "ap-northeast"
GATEWAYS = {US: "127.0.1.1", EU: "127.0.1.2", AP: "127.0.1.3"}
CITIES = {US: NEW_YORK, EU: BERLIN, AP: TOKYO}
PROFILE_REGIONS = (US, EU)
NAME, TTL_S, EDGE_AGE_S_MAX = "app.lightcone.test", 2, 2


@dataclass
class Event:
    """One request. Its outcome is `ok`, `error`, `forbidden`, `stale`, or `session lost` if that was announced."""

    actor: str
    kind: str
    start: float
    end: float
    outcome: str
    detail: str = ""


class Actor(threading.Thread):
    """Repeats `step` until it is stopped."""

    def __init__(self, name: str, events: list[Event]) -> None:
        super().__init__(name=name, daemon=True)
        self.events, self.stopping = events, threading.Event()

    def run(self) -> None:
        for number in itertools.count(1):
            if self.stopping.wait(0.05):
                return
            self.step(number)

    def step(self, number: int) -> None:
        raise NotImplementedError

    def record(self, kind: str, start: float, outcome: str, detail: str = "") -> None:
        self.events.append(Event(self.name, kind, start, time.monotonic(), outcome, detail))


class User(Actor):
    def __init__(self, region: str, events: list[Event], dns_port: int, gateway_port: int) -> None:
        super().__init__(region, events)
        self.subnet, self.browser, self.gateway_port = CITIES[region], Browser(), gateway_port
        self.name_servers = itertools.cycle(range(dns_port, dns_port + 3))
        self.address, self.expiry, self.cart = "", 0.0, 0
        self.orders: list[int] = []

    def step(self, number: int) -> None:
        if self.request("PUT", f"/carts/{self.name}", str(number)):
            self.cart = number
        self.request("GET", f"/carts/{self.name}")
        self.request("GET", f"/profiles/{self.name}")
        if reply := self.request("POST", "/orders"):
            self.orders.append(reply.json()["number"])

    def request(self, method: str, path: str, body: str | None = None) -> Reply | None:
        kind, start = f"{method} /{path.split('/')[1]}", time.monotonic()
        try:
            reply = self.browser.send((self.resolve(), self.gateway_port), method, path, body)
        except (OSError, http.client.HTTPException) as error:
            self.record(kind, start, "error", type(error).__name__)
            return None
        if reply.is_session_lost:
            self.cart = 0
        if kind == "GET /profiles" and reply.region not in (*PROFILE_REGIONS, None):
            outcome = "forbidden"
        elif reply.status != 200:
            outcome = "error"
        elif kind == "GET /carts" and int(reply.json()["value"] or 0) < self.cart:
            outcome = "stale"
        else:
            outcome = "session lost" if reply.is_session_lost else "ok"
        self.record(kind, start, outcome, f"{reply.status} {reply.error or reply.region}")
        return reply if reply.status == 200 else None

    def resolve(self) -> str:
        while time.monotonic() >= self.expiry and not self.stopping.is_set():
            response = dig(next(self.name_servers), NAME, "+time=1", subnet=self.subnet)
            if response.answers:
                self.address, self.expiry = response.answers[0], time.monotonic() + response.ttl_s
        return self.address


class Shopper(Actor):
    """Raises a price in the region that stays healthy, and reads it at the edge."""

    def __init__(self, events: list[Event], edge_port: int, region: redis.Redis) -> None:
        super().__init__("edge", events)
        self.edge, self.region = redis.Redis("127.0.0.1", edge_port, socket_timeout=10, retry=None), region
        self.written_at: list[float] = []

    def step(self, number: int) -> None:
        if number % 10 == 1:
            self.region.set("prices:tea", len(self.written_at) + 1)
            self.written_at.append(time.monotonic())
        start = time.monotonic()
        try:
            price = int(self.edge.get("prices:tea") or 0)
        except redis.RedisError as error:
            self.record("GET prices", start, "error", str(error).split()[0])
            return
        promised = bisect.bisect(self.written_at, start - EDGE_AGE_S_MAX)
        self.record("GET prices", start, "ok" if price >= promised else "stale")


def seconds_until(condition: Callable[[], object], what: str, start: float) -> float:
    wait_until(condition, what, timeout_s=60)
    return time.monotonic() - start


def print_counts(name: str, events: list[Event], start: float, dns_s: float) -> None:
    for who, own in [
        ("users", [it for it in events if it.actor != "edge"]),
        ("edge", [it for it in events if it.actor == "edge"]),
    ]:
        counts, errors = Counter(it.outcome for it in own), [it for it in own if it.outcome == "error"]
        last = f", the last after {max(it.end for it in errors) - start:.1f} s" if errors else ""
        print(
            f"{name}, {who}: {len(own)} requests, {counts['error']} errors{last}, {counts['forbidden']} forbidden routes, "
            f"{counts['stale']} stale reads, {counts['session lost']} sessions lost"
        )
        problems = Counter((it.actor, it.kind, it.outcome, it.detail) for it in own if it.outcome != "ok")
        for problem, count in problems.items():
            print(f"    {count} x {': '.join(problem)}")
    for user in CITIES:
        writes = [it.end for it in events if (it.actor, it.kind, it.outcome != "error") == (user, "POST /orders", True)]
        print(
            f"    longest pause between orders near {user}: {max(b - a for a, b in itertools.pairwise([start, *writes])):.1f} s"
        )
    print(f"    out of the other regions' DNS answers after {dns_s:.1f} s")


def test_a_drain_an_isolation_and_a_kill(
    start_cluster: Callable[..., Cluster], stack: ExitStack, ports: Iterator[int], tmp_path: Path
) -> None:
    dns_port, _, _, gateway_port, edge_port = itertools.islice(ports, 5)
    app_ports = dict(zip(CITIES, ports))
    options = ["--dns", "--dns-base", dns_port, "--gateway-port", gateway_port]
    options += ["--app", ",".join(f"127.0.0.1:{port}" for port in app_ports.values()), "--probe", "/healthz"]
    options += ["--gateway-option=--key=/orders=orders:", "--gateway-option=--key=/profiles=profiles:{path:2}"]
    options += ["--edge", "sa-east", "--edge-port", edge_port, f"--edge-option=--max-age={EDGE_AGE_S_MAX}s"]
    cluster = start_cluster(options=[*map(str, options)])
    apps = {}
    for region, port in app_ports.items():
        command = [sys.executable, "-m", "flask", "--app", Path(__file__).with_name("shop.py"), "run", "--port", port]
        url = f"redis://127.0.0.1:{cluster.resp_port(region)}"
        apps[region] = stack.enter_context(
            Server(command, ("127.0.0.1", port), tmp_path / f"{region}.log", REDIS_URL=url)
        )
    cluster.create_table("orders", "--home", US, "--ack", "majority")
    cluster.create_table("profiles", "--placement", ",".join(PROFILE_REGIONS))
    service = cluster.http("GET", "/v1/routes")[1]["services"]["app"]
    declare_service(cluster, "app", **{**service, "ttl_s": TTL_S})
    wait_healthy(cluster, "app")
    for region, city in CITIES.items():
        assert dig(dns_port, NAME, subnet=city).answers == [GATEWAYS[region]]

    events: list[Event] = []
    users = [User(region, events, dns_port, gateway_port) for region in CITIES]
    shopper = Shopper(events, edge_port, cluster.redis(EU))
    wait_until(lambda: shopper.edge.get("prices:none") is None, "the edge is connected")
    for actor in [*users, shopper]:
        actor.start()
        stack.callback(actor.join)
        stack.callback(actor.stopping.set)

    def next_requests() -> list[Event]:
        """Waits for two DNS TTLs, and until everybody has made new requests of every kind. Returns these requests."""
        start = time.monotonic()
        time.sleep(2 * TTL_S)

        def requests() -> list[Event]:
            new = [it for it in events if it.start > start]
            actors = Counter(it.actor for it in new)
            return new if all(actors[it] >= 4 for it in [*CITIES, "edge"]) else []

        return wait_until(requests, "everybody makes requests")

    def all_succeed() -> bool:
        return all(it.outcome != "error" for it in next_requests())

    def phase(name: str, region: str, fault: Callable[[], object]) -> list[Event]:
        wait_until(all_succeed, f"all is well before the {name}", timeout_s=60)
        start, others = time.monotonic(), [dns_port + n for n, other in enumerate(CITIES) if other != region]
        injection = stack.enter_context(ThreadPoolExecutor()).submit(fault)

        def has_left() -> bool:
            return all(dig(it, NAME, subnet=CITIES[region]).answers not in ([], [GATEWAYS[region]]) for it in others)

        dns_s = seconds_until(has_left, f"{region} leaves the DNS answers", start)
        injection.result()
        time.sleep(max(0, start + 15 - time.monotonic()))
        wait_until(all_succeed, f"everybody is served again after the {name}", timeout_s=60)
        own = [it for it in events if it.end > start]
        print_counts(name, own, start, dns_s)
        return own

    during_drain = phase("drain", US, lambda: cluster.cli("region", "drain", US))
    assert [it for it in during_drain if it.outcome != "ok"] == []
    cluster.cli("region", "undrain", US)
    wait_healthy(cluster, "app")

    phase("isolation", AP, lambda: cluster.fault("cut", AP))
    # The isolated name server still gives its own region to everybody, but that region's gateway forwards them.
    wait_until(lambda: not any(it.detail.endswith(AP) for it in next_requests()), "the isolated region serves nobody")
    assert [it for it in next_requests() if it.detail.endswith(AP)] == []
    cluster.fault("heal")
    wait_healthy(cluster, "app")

    # The killed region has the primary of the orders, and it is the edge's nearest one.
    wait_until(lambda: cluster.http("GET", "/v1/routes")[1]["tables"]["orders"]["primaries"][US] == US, "the failback")
    phase("kill", US, lambda: (cluster.fault("kill", US), apps[US].kill()))

    assert all(actor.is_alive() for actor in [*users, shopper])
    assert [it for it in events if it.outcome in ("forbidden", "stale")] == []
    assert "/profiles" not in apps[AP].log.read_text() and "/profiles" in apps[EU].log.read_text()
    numbers = [number for user in users for number in user.orders]
    assert len(numbers) == len(set(numbers))
    cluster.fault("start", US)
    wait_until(
        lambda: Browser().send((GATEWAYS[US], gateway_port), "GET", "/healthz").status == 200, "the gateway returns"
    )
