"""Observations of the route map, and a small server to probe."""

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from harness import Cluster, wait_until

US, EU, AP = "us-east", "eu-west", "ap-northeast"
PARIS = "48.9,2.4"


def routes(cluster: Cluster, node: str = US) -> Any:
    return cluster.http("GET", "/v1/routes", node=node)[1]


def health(cluster: Cluster, node: str = US, service: str | None = None) -> dict[str, str]:
    regions = routes(cluster, node)["regions"].items()
    return {name: region["services"].get(service, region)["health"] for name, region in regions}


def wait_health(cluster: Cluster, node: str = US, service: str | None = None, **unhealthy: str) -> None:
    """Waits until `node` sees every region as healthy, except those given as in `eu="down"`."""
    expected = {region: unhealthy.get(region[:2], "healthy") for region in cluster.regions}
    wait_until(lambda: health(cluster, node, service) == expected, f"{node} sees {expected}")


def order(cluster: Cluster, *arguments: str, node: str = US) -> list[str]:
    return [choice["region"] for choice in cluster.json("route", "explain", *arguments, node=node)["choices"]]


def traffic_status(cluster: Cluster, node: str, query: str = "") -> int:
    return cluster.http("GET", f"/health?for=traffic{query}", node=node)[0]


class Endpoint(ThreadingHTTPServer):
    """Answers `/healthz` with `status`."""

    status = 200
    probes = 0
    host: str | None = None  # The Host header of the last probe.

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.server_port}"


class Handler(BaseHTTPRequestHandler):
    server: Endpoint

    def do_GET(self) -> None:
        self.send_response(self.server.status if self.path == "/healthz" else 404)
        self.end_headers()
        self.server.host = self.headers["Host"]
        self.server.probes += 1

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def endpoint(tls: ssl.SSLContext | None = None) -> Iterator[Endpoint]:
    with Endpoint(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
