"""A `lightcone dev` cluster of real processes. Nodes are named as `lightcone fault` names them: `eu-west`, `eu-west/2`."""

import json
import os
import signal
import subprocess
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import redis

from .logs import logged_errors
from .waiting import wait_until

THREE_REGIONS = ("us-east", "eu-west", "ap-northeast")


class Cluster:
    def __init__(
        self,
        program: Path,
        directory: Path,
        base_port: int,
        regions: Sequence[str] = THREE_REGIONS,
        nodes_per_region: int = 1,
        options: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        keys: str = "active-active",
    ) -> None:
        """`keys="consistent"` gives the defaults that users get. Most suites test merging and local writes instead."""
        self.program, self.regions, self.base_port = program, list(regions), base_port
        self.data, self.log = directory / "cluster", directory / "dev.log"
        self.nodes = [f"{region}/{n + 1}" for region in regions for n in range(nodes_per_region)]
        command = [str(program), "dev", "--regions", ",".join(regions), "--nodes-per-region", str(nodes_per_region)]
        command += ["--data", str(self.data), "--control-port", str(base_port), *options]
        command += ["--resp-base", str(base_port + 1), "--http-base", str(base_port + 51)]
        self.command = command
        # Earlier releases would refuse the flags, but ignore the variables.
        variables = {"LIGHTCONE_DEV_SQL_BASE": str(base_port + 76), "LIGHTCONE_DEV_KEYS": keys}
        self.environment = {**os.environ, **variables, **(environment or {})}
        self.start()

    def start(self) -> None:
        """Starts the nodes, with their data if they have run before."""
        with self.log.open("w") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=subprocess.STDOUT, env=self.environment)

    def wait_ready(self) -> None:
        """Waits until every node serves clients at the newest format level."""

        def is_ready() -> bool:
            assert self.process.poll() is None, self.log.read_text()
            return "\nready" in "\n" + self.log.read_text()

        wait_until(is_ready, "the cluster starts", timeout_s=90)

    def wait_converged(self, has_restricted_data: bool = False) -> None:
        """Waits until all nodes have applied the same writes and, unless some lack a table, have equal digests."""
        names = ["applied"] if has_restricted_data else ["applied", "digest"]

        def is_converged() -> bool:
            states = [self.http("GET", "/status", node=node)[1] for node in self.nodes]
            same = all(state[name] == states[0][name] for state in states for name in names)
            return same and not any(state["digest_pending"] for state in states)

        wait_until(is_converged, "all nodes have the same records", timeout_s=120)

    def stop(self) -> None:
        self.process.terminate()
        try:
            self.process.wait(timeout=30)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def resp_port(self, node: str) -> int:
        region, _, number = node.partition("/")
        return self.base_port + 1 + self.regions.index(region) + 100 * (int(number or 1) - 1)

    def sql_port(self, node: str) -> int:
        return self.resp_port(node) + 75

    def url(self, node: str) -> str:
        return f"http://127.0.0.1:{self.resp_port(node) + 50}"

    def directory(self, node: str) -> Path:
        region, _, number = node.partition("/")
        return self.data / (region if number in ("", "1") else f"{region}.{number}")

    def redis(self, node: str, **options: Any) -> redis.Redis:
        """A client that never retries, so that a test sees every error."""
        defaults = {"decode_responses": True, "socket_timeout": 30, "retry": None}
        return redis.Redis(host="127.0.0.1", port=self.resp_port(node), **{**defaults, **options})

    def redis_cli(self, node: str, *words: object) -> None:
        """Runs a command that must succeed in another process, so that a large reply does not slow this one down."""
        command = ["redis-cli", "-e", "-p", str(self.resp_port(node)), *map(str, words)]
        subprocess.run(command, stdout=subprocess.DEVNULL, timeout=120, check=True)

    def http(
        self,
        method: str,
        path: str,
        body: Any = None,
        node: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> tuple[int, Any]:
        """Returns the status and the body, parsed if it is JSON."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json", **(headers or {})}
        request = urllib.request.Request(self.url(node or self.regions[0]) + path, data, headers, method=method)
        try:
            response = urllib.request.urlopen(request, timeout=30)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
            return response.status, json.loads(text) if "json" in response.headers.get("Content-Type", "") else text

    def token_file(self, node: str) -> Path:
        """The token that a node accepts once its clients need a password."""
        return self.directory(node) / "data/operator.token"

    def status(self, node: str) -> dict[str, Any]:
        return self.http("GET", "/status", node=node)[1]

    def logged_errors(self) -> list[str]:
        return logged_errors(sorted(self.data.glob("*/node.log")))

    def metric(self, name: str, node: str) -> float:
        """The sum of a metric's samples."""
        lines = self.http("GET", "/metrics", node=node)[1].splitlines()
        samples = [float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{"))]
        assert samples, f"{node} has no metric {name}"
        return sum(samples)

    def run(self, *arguments: str, node: str | None = None) -> subprocess.CompletedProcess[str]:
        """Runs `lightcone ARGUMENTS` against a node, by default the first."""
        command = [str(self.program), *arguments, "--at", self.url(node or self.regions[0])]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)

    def cli(self, *arguments: str, node: str | None = None) -> str:
        """Like `run`, for a command that must succeed. Returns its output."""
        done = self.run(*arguments, node=node)
        assert done.returncode == 0, f"lightcone {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done.stdout

    def json(self, *arguments: str, node: str | None = None) -> Any:
        return json.loads(self.cli(*arguments, "--json", node=node))

    def create_table(self, name: str, *options: str) -> None:
        """Creates a table and waits until every node knows it."""
        self.cli("table", "create", name, *options)
        for node in self.nodes:
            wait_until(
                lambda node=node: self.run("table", "show", name, node=node).returncode == 0, f"{node} knows {name}"
            )

    def fault(self, *arguments: str) -> str:
        command = [str(self.program), "fault", *arguments, "--control-port", str(self.base_port)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, f"lightcone fault {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done.stdout

    def wait_connected(self) -> None:
        """Waits until every link is up. `fault heal` does not wait for a link that writes have gone around."""
        wait_until(lambda: all(peer["up"] for node in self.nodes for peer in self.status(node)["peers"]), "all links are up")

    def pid(self, node: str) -> int:
        """The process of a node, among the children of this cluster's supervisor."""
        config = str(self.directory(node) / "node.toml")
        for task in Path(f"/proc/{self.process.pid}/task").iterdir():
            for child in (task / "children").read_text().split():
                if config in Path(f"/proc/{child}/cmdline").read_text().split("\0"):
                    return int(child)
        raise AssertionError(f"{node} is not running")

    def terminate(self, node: str) -> None:
        """Stops a node with SIGTERM and waits until it has exited."""
        pid = self.pid(node)
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not Path(f"/proc/{pid}").exists(), f"{node} exits")
