"""The regions of these tests, records over HTTP, commands of an operator, and crashes."""

import http.client
import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any, NamedTuple

from harness import Cluster, wait_until
from harness.links import heal

# The round trips are 84 ms between US and EU, 164 ms between US and AP, and 234 ms between EU and AP.
US, EU, AP = REGIONS = ["us-east", "eu-west", "ap-northeast"]
# The errors of a valid command that needs other regions.
TIMEOUTS = ("NOACK", "NOQUORUM", "BEHIND", "STALE", "NOHOME")


class Response(NamedTuple):
    status: int
    body: Any
    headers: http.client.HTTPMessage

    @property
    def problem(self) -> tuple[int, str]:
        return self.status, self.body.get("code")


def request(cluster: Cluster, region: str, method: str, path: str, body: Any = None, **headers: str) -> Response:
    """Like `Cluster.http`, with the response's headers. Header names have `_` for `-`."""
    sent = {name.replace("_", "-"): value for name, value in headers.items()} | {"Content-Type": "application/json"}
    with closing(http.client.HTTPConnection(cluster.url(region).removeprefix("http://"), timeout=30)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body), sent)
        response = connection.getresponse()
        return Response(response.status, json.loads(response.read() or "null"), response.headers)


def record(cluster: Cluster, region: str, method: str, key: str, body: Any = None, **headers: str) -> Response:
    table, _, name = key.partition(":")
    return request(cluster, region, method, f"/v1/tables/{table}/records/{name}", body, **headers)


def show(cluster: Cluster, region: str, table: str) -> dict[str, Any]:
    return cluster.json("table", "show", table, node=region)


def history(cluster: Cluster, table: str, dial: str) -> list[tuple[int, Any]]:
    """A dial's value in each version of a table."""
    return [(entry["version"], entry["policy"][dial]) for entry in cluster.json("table", "history", table)["history"]]


def conflicts(cluster: Cluster, region: str, table: str) -> list[dict[str, Any]]:
    lines = cluster.cli("conflicts", "--table", table, "--limit", "1000", "--json", node=region).splitlines()
    return [json.loads(line) for line in lines if line.strip()]


def assert_refused(cluster: Cluster, region: str, arguments: list[str], *words: str) -> None:
    """`lightcone ARGUMENTS` fails, and its error has all of these words."""
    done = cluster.run(*arguments, "--json", node=region)
    assert done.returncode != 0, done.stdout
    for word in words:
        assert word in done.stderr


def others(region: str) -> list[str]:
    return [other for other in REGIONS if other != region]


def leader(cluster: Cluster, among: list[str]) -> str:
    """Waits until the first of these regions knows that one of them leads the control plane."""

    def known() -> str | None:
        name = cluster.status(among[0])["control_plane"]["leader"]
        return name if name in among else None

    return wait_until(known, f"one of {among} leads the control plane")


def kill(cluster: Cluster, region: str) -> None:
    """Waits until the other regions have noticed the crash."""
    cluster.fault("kill", region)
    for other in others(region):
        wait_until(lambda other=other: not all(peer["up"] for peer in cluster.status(other)["peers"]), f"{other} loses a link")
    leader(cluster, others(region))


@contextmanager
def restarted_alone(cluster: Cluster, region: str) -> Iterator[None]:
    """Starts a killed region, which reaches no other until the block ends."""
    cluster.fault("cut", region)
    cluster.fault("start", region)
    yield
    heal(cluster)
