"""examples/shop, as its README starts it."""

import http.client
import json
import re
import subprocess
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import urlencode

import pytest
from databases import Database
from harness import wait_until
from harness.ports import port_block
from residency.canaries import content
from restoring import must
from sessions import failure

REGIONS = US, WEST, CENTRAL, NORTH = ("us-east", "eu-west", "eu-central", "eu-north")
PORTS = {"control-port": 0, "resp-base": 10, "http-base": 20, "sql-base": 30, "app-base": 40, "gateway-port": 50}


@pytest.fixture
def ports(tmp_path):
    """The ports of a running shop."""
    with port_block() as base, (log := tmp_path / "shop.log").open("w") as output:
        ports = {name: base + offset for name, offset in PORTS.items()}
        command = [sys.executable, Path(__file__).parents[2] / "examples/shop/start.py", "--rtt-scale=0.1"]
        command += [f"--data={tmp_path}/cluster", *(f"--{name}={port}" for name, port in ports.items())]
        with subprocess.Popen(command, stdout=output, stderr=output) as shop:
            try:
                wait_until(lambda: shop.poll() is not None or "the shop in" in log.read_text(), "the shop starts", 180)
                assert shop.poll() is None, log.read_text()
                yield ports
            finally:
                shop.terminate()


class Customer:
    """A browser that sends a failed request again, to the next gateway."""

    def __init__(self, region: str, port: int) -> None:
        self.region, self.port, self.gateway = region, port, REGIONS.index(region)
        self.name, self.address, self.orders = uuid.uuid4().hex[:12], uuid.uuid4().hex[:12], []
        self.cookies: dict[str, str] = {}

    def request(self, page: str, **form: object) -> tuple[int, str]:
        def attempt() -> tuple[int, str] | None:
            connection = http.client.HTTPConnection(f"127.0.1.{self.gateway % len(REGIONS) + 1}", self.port, timeout=60)
            headers = {
                "Cookie": "; ".join(map("=".join, self.cookies.items())),
                "X-CSRFToken": self.cookies.get("csrftoken", ""),
            }
            headers["Content-Type"] = "application/x-www-form-urlencoded"
            with closing(connection), suppress(OSError, http.client.HTTPException):
                connection.request("POST" if form else "GET", f"/{self.region}/{page}", urlencode(form), headers)
                response = connection.getresponse()
                self.cookies |= dict(
                    it.split(";")[0].split("=", 1) for it in response.headers.get_all("Set-Cookie", [])
                )
                if response.status < 500:
                    return response.status, response.getheader("Location") or response.read().decode()
            self.gateway += 1
            return None

        return wait_until(attempt, f"a gateway serves {page} of {self.region}", 120)

    def submit(self, page: str, **form: object) -> None:
        assert self.request(page, **form) == (302, f"/{self.region}/orders")

    def sign_up(self) -> None:
        email = f"{self.name}@example.org"
        self.request("sign-up")
        self.submit("sign-up", email=email, address=self.address, password1="secret", password2="secret")
        del self.cookies["sessionid"]
        self.submit("sign-in", username=email, password="secret")

    def order_until(self, done: threading.Event) -> None:
        while not done.wait(0.1):
            self.submit("orders", product=1, quantity=2, reference=(reference := str(uuid.uuid4())))
            self.orders.append(reference)


def wait_for_first_purge(http_port: int) -> None:
    """The shop's restrictions start a purge. It would compress earlier rows, so that a search of the files misses them."""

    def is_purged() -> bool:
        erasures = json.loads(must("erase", "status", "--json", "--at", f"http://127.0.0.1:{http_port}"))["erasures"]
        return all(it["state"] == "purged" for it in erasures)

    wait_until(is_purged, "the purge has ended", 150)


def test_orders_continue_without_a_region_and_eu_customers_stay_in_the_eu(ports, tmp_path):
    wait_for_first_purge(ports["http-base"])
    american, *europeans = customers = [Customer(region, ports["gateway-port"]) for region in (US, WEST, NORTH)]
    # This one is abroad.
    europeans[1].gateway = american.gateway
    for customer in customers:
        customer.sign_up()

    def wait_for_orders() -> None:
        for customer, shopping in zip(customers, running, strict=True):
            goal = len(customer.orders) + 3
            wait_until(lambda c=customer, s=shopping, n=goal: s.done() or len(c.orders) >= n, "more orders", 150)
            assert not shopping.done(), shopping.result()

    with ThreadPoolExecutor(len(customers)) as pool:
        done = threading.Event()
        running = [pool.submit(customer.order_until, done) for customer in customers]
        try:
            wait_for_orders()
            for fault in (("kill", WEST), ("start", WEST), ("kill", US), ("start", US)):
                must("fault", *fault, "--control-port", ports["control-port"])
                wait_for_orders()
        finally:
            done.set()
    for customer, shopping in zip(customers, running, strict=True):
        shopping.result()
        customer.submit("orders", product=1, quantity=2, reference=customer.orders[0])
        assert sorted(re.findall("<code>(.*)</code>", customer.request("orders")[1])) == sorted(customer.orders)

    assert failure(Database(ports["sql-base"], "shop").connect(), "SELECT email FROM shop_customer") == "42501"
    inside = Database(ports["sql-base"] + REGIONS.index(CENTRAL), "shop").connect()
    ids = dict(inside.execute("SELECT address, id FROM shop_customer").fetchall())
    files = {region: b"".join(map(content, (tmp_path / "cluster" / region).rglob("*"))) for region in (US, CENTRAL)}
    for customer in customers:
        texts = [customer.name, customer.address, customer.cookies["sessionid"]]
        traces = [
            *map(str.encode, texts),
            ids[customer.address].bytes,
            *(uuid.UUID(it).bytes for it in customer.orders),
        ]
        assert [trace for trace in traces if trace not in files[CENTRAL]] == []
        assert [trace for trace in traces if trace in files[US]] == (traces if customer is american else [])
