"""One `lightcone server`, set up as the manual does it: by `cluster init` or `join`, with its own node.toml."""

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import redis

from .waiting import wait_until


def choose_keys(config: Path, keys: str) -> None:
    """Sets the kind of key tables of the cluster that a node founds. Earlier releases do not know the setting."""
    if keys != "consistent":
        config.write_text(f'keys = "{keys}"\n{config.read_text()}')


class Node:
    """Uses three ports from `port` on. The node is not started yet, so that a test can change its settings."""

    def __init__(
        self,
        program: Path,
        directory: Path,
        port: int,
        region: str,
        inviter: "Node | None" = None,
        options: Sequence[str] = (),
        invitation: Sequence[str] = (),
        cluster: str = "shop",
        keys: str = "consistent",
    ) -> None:
        self.program, self.directory, self.port = program, directory, port
        self.config, self.log = directory / "node.toml", directory.with_suffix(".log")
        self.url = f"http://127.0.0.1:{port + 1}"
        self.process: subprocess.Popen[bytes] | None = None
        self.environment: Mapping[str, str] | None = None
        # A command such as `prlimit` that replaces itself with the server.
        self.launcher: Sequence[str] = ()
        if inviter is None:
            command = ["cluster", "init", "--cluster", cluster, "--region", region]
        else:
            command = ["join", "--to", inviter.url, "--token", inviter.invite(region, *invitation)]
        command += ["--data", str(directory), "--link-address", f"127.0.0.1:{port + 2}"]
        command += ["--resp", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{port + 1}"]
        self.create_files(*command, *options)
        choose_keys(self.config, keys)

    @property
    def data(self) -> Path:
        return self.directory / "data"

    def create_files(self, *arguments: str) -> None:
        """Runs `cluster init` or `join`."""
        subprocess.run([self.program, *arguments], stdout=subprocess.DEVNULL, timeout=60, check=True)

    def invite(self, region: str, *options: str) -> str:
        """Returns the token of a new invitation."""
        return json.loads(self.run("region", "invite", region, "--json", *options).stdout)["token"]

    def configure(self, text: str) -> None:
        """Appends to node.toml, whose last section is `[http]`."""
        self.config.write_text(f"{self.config.read_text()}\n{text}\n")

    def write_secret(self, name: str, text: str) -> None:
        (self.directory / name).touch(mode=0o600)
        (self.directory / name).write_text(f"{text}\n")

    def spawn(self, *options: str) -> None:
        """Starts the node without waiting for it."""
        command = [*self.launcher, self.program, "server", "--config", self.config, *options]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, stderr=log, env=self.environment)

    def start(self, healthy: bool = True, options: tuple[str, ...] = ()) -> None:
        """Starts the node and waits until it is healthy, or with `healthy=False` until it responds."""
        self.spawn(*options)
        process = self.process

        def is_up() -> bool:
            assert process.poll() is None, self.log.read_text()
            return self.http("GET", "/health")[0] == 200 or not healthy

        wait_until(is_up, "the node starts")

    def stop(self) -> None:
        if self.process is not None:
            self.process.terminate()
            try:
                self.process.wait(timeout=30)
            finally:
                self.process.kill()
                self.process = None

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def redis(self, **options: Any) -> redis.Redis:
        """A client that never retries."""
        defaults = {"decode_responses": True, "socket_timeout": 30, "retry": None}
        return redis.Redis(host="127.0.0.1", port=self.port, **{**defaults, **options})

    def http(
        self, method: str, path: str, headers: Mapping[str, str] | None = None, body: str = ""
    ) -> tuple[int, Any]:
        """Returns the status and the body, parsed if it is JSON."""
        data = body.encode() or None
        request = urllib.request.Request(self.url + path, data, headers=dict(headers or {}), method=method)
        try:
            response = urllib.request.urlopen(request, timeout=30)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
            return response.status, json.loads(text) if "json" in response.headers.get("Content-Type", "") else text

    def status(self) -> dict[str, Any]:
        return self.http("GET", "/status")[1]

    def alarms(self) -> dict[str, str]:
        return {alarm["id"]: alarm["text"] for alarm in self.http("GET", "/v1/alarms")[1]["alarms"]}

    def metric(self, name: str) -> float:
        """The sum of a metric's samples."""
        lines = self.http("GET", "/metrics")[1].splitlines()
        samples = [float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{"))]
        assert samples, f"there is no metric {name}"
        return sum(samples)

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs `lightcone ARGUMENTS` against this node."""
        command = [self.program, *arguments, "--at", self.url]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)

    def cli(self, *arguments: str) -> str:
        """Like `run`, for a command that must succeed. Returns its output."""
        done = self.run(*arguments)
        assert done.returncode == 0, f"lightcone {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done.stdout
