"""Server processes for the DNS and gateway tests, and an HTTP client with a cookie jar."""

import http.client
import json
import os
import socket
import ssl
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from harness import Cluster, wait_until

Address = tuple[str, int]


class Server:
    """A process that listens on a TCP port. As a context manager, it is started and stopped."""

    def __init__(self, command: Sequence[object], address: Address, log: Path, **environment: str) -> None:
        self.command, self.address, self.log = [str(word) for word in command], address, log
        self.environment = {**os.environ, **environment}

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        try:
            self.process.wait(timeout=15)
        finally:
            self.kill()

    def __str__(self) -> str:
        return f"{self.address[0]}:{self.address[1]}"

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, env=self.environment)

        def is_listening() -> bool:
            assert self.process.poll() is None, self.log.read_text()
            socket.create_connection(self.address, timeout=1).close()
            return True

        try:
            wait_until(is_listening, f"{self.command[0]} listens on {self}")
        except AssertionError:
            self.kill()
            raise

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@dataclass
class Reply:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def region(self) -> str | None:
        return self.headers["Lightcone-Region"]

    @property
    def error(self) -> str | None:
        return self.headers["Lightcone-Gateway-Error"]

    @property
    def is_session_lost(self) -> bool:
        return "Lightcone-Session-Lost" in self.headers

    def json(self) -> Any:
        assert self.status == 200, (self.status, self.body)
        return json.loads(self.body)


@dataclass
class Browser:
    """Keeps cookies, and never retries."""

    cookies: dict[str, str] = field(default_factory=dict)
    tls: ssl.SSLContext | None = None

    def send(
        self, to: Address, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None
    ) -> Reply:
        if self.tls:
            connection: http.client.HTTPConnection = http.client.HTTPSConnection(*to, timeout=60, context=self.tls)
        else:
            connection = http.client.HTTPConnection(*to, timeout=60)
        jar = {"Cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items())} if self.cookies else {}
        try:
            connection.request(method, path, body, {**jar, **(headers or {})})
            response = connection.getresponse()
            reply = Reply(response.status, response.headers, response.read())
        finally:
            connection.close()
        for line in reply.headers.get_all("Set-Cookie", []):
            name, _, value = line.partition(";")[0].partition("=")
            self.cookies[name] = value
        return reply


def declare_service(cluster: Cluster, name: str, **service: Any) -> None:
    """Creates or replaces a service, and waits until every node has it."""
    status, body = cluster.http("PUT", f"/v1/services/{name}", service)
    assert status < 300, body

    def is_known(node: str) -> bool:
        known = cluster.http("GET", "/v1/routes", node=node)[1]["services"].get(name)
        return known is not None and all(known[key] == value for key, value in service.items())

    for node in cluster.nodes:
        wait_until(lambda node=node: is_known(node), f"{node} knows the service {name}")


def wait_healthy(cluster: Cluster, service: str) -> None:
    """Waits until every node routes to every region with its full weight."""

    def is_healthy(node: str) -> bool:
        regions = cluster.http("GET", "/v1/routes", node=node)[1]["regions"].values()
        states = [state for region in regions for state in (region, region["services"].get(service, region))]
        return all((state["health"], state["weight"]) == ("healthy", 100) for state in states)

    wait_until(lambda: all(map(is_healthy, cluster.nodes)), "all regions are healthy", timeout_s=120)


def write_secret(path: Path, *secrets: str) -> Path:
    path.touch(mode=0o600)
    path.write_text("".join(f"{secret}\n" for secret in secrets))
    return path
