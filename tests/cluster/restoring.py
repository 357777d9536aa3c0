"""Support for the tests of restores: single nodes as an operator makes them, and their archives."""

import json
import os
import re
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import redis
from harness import Cluster, wait_until
from harness.node import choose_keys
from harness.ports import port_block


def lightcone(*arguments: object) -> subprocess.CompletedProcess[str]:
    command = [os.environ["LIGHTCONE"], *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


def must(*arguments: object) -> str:
    done = lightcone(*arguments)
    assert done.returncode == 0, f"lightcone {' '.join(map(str, arguments))}: {done.stdout}{done.stderr}"
    return done.stdout


def moment() -> int:
    """A time in Unix ms after every write so far, and before every later one."""
    time.sleep(0.02)
    now_ms = time.time_ns() // 1_000_000
    time.sleep(0.02)
    return now_ms


def utc(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1000, UTC):%Y-%m-%d %H:%M:%S}.{ms % 1000:03}"


def archive_section(**settings: object) -> str:
    lines = [f"{name} = {json.dumps(value, default=str)}\n" for name, value in {"interval_ms": 100, **settings}.items()]
    return "\n[archive]\n" + "".join(lines)


class Node:
    """A node that `cluster init` or `join` has made."""

    def __init__(self, region: str, directory: Path, port: int) -> None:
        self.region = region
        self.directory, self.config, self.data = directory, directory / "node.toml", directory / "data"
        self.log = directory.with_suffix(".log")
        self.port, self.url = port, f"http://127.0.0.1:{port + 1}"
        self.options = ["--data", directory, "--resp", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{port + 1}"]
        self.options += ["--link-address", f"127.0.0.1:{port + 2}"]
        self.redis = redis.Redis(host="127.0.0.1", port=port, decode_responses=True, socket_timeout=30, retry=None)
        self.process: subprocess.Popen[bytes] | None = None
        self.join_output = ""

    def archive_to(self, **settings: object) -> "Node":
        self.config.write_text(self.config.read_text() + archive_section(**settings))
        return self

    def as_shard(self, number: int, slots: str, seed: "Node | None" = None) -> "Node":
        seeds = f'seeds = "127.0.0.1:{seed.port + 2}"\n' if seed else ""
        self.config.write_text(f'{self.config.read_text()}\n[shard]\nnumber = {number}\nslots = "{slots}"\n{seeds}')
        return self

    def restore(self, *arguments: object) -> Any:
        return json.loads(must("restore", "--config", self.config, "--json", *arguments))

    def refuses_restore(self, *arguments: object) -> str:
        """Returns the error of a restore that must fail and leave nothing behind."""
        before = sorted(self.directory.rglob("*"))
        done = lightcone("restore", "--config", self.config, *arguments)
        assert done.returncode != 0 and sorted(self.directory.rglob("*")) == before, done.stdout
        return done.stderr

    def spawn(self, *options: str) -> None:
        with self.log.open("a") as log:
            command = [os.environ["LIGHTCONE"], "server", "--config", self.config, *options]
            self.process = subprocess.Popen(command, stderr=log)

    def start(self, *options: str) -> "Node":
        self.spawn(*options)

        def is_ready() -> bool:
            assert self.process and self.process.poll() is None, self.log.read_text()
            status = self.get("/status")
            return status["takes_writes"] and status["control_plane"]["catalogue_version"] > 0

        wait_until(is_ready, f"{self.directory.name} accepts writes")
        return self

    def stop(self, is_crash: bool = False) -> None:
        if self.process:
            self.process.kill() if is_crash else self.process.terminate()
            self.process.wait(timeout=60)

    def get(self, path: str) -> Any:
        token = self.data / "operator.token"
        headers = {"Authorization": f"Bearer {token.read_text().strip()}"} if token.exists() else {}
        with urllib.request.urlopen(urllib.request.Request(self.url + path, headers=headers), timeout=30) as response:
            return json.load(response)

    def cli(self, *arguments: object) -> str:
        return must(*arguments, "--at", self.url)

    def alarms(self) -> dict[str, Any]:
        return {alarm["id"]: alarm for alarm in json.loads(self.cli("alarms", "--json"))["alarms"]}

    def timelines(self) -> list[dict[str, Any]]:
        """This node's timelines in its archive."""
        done = lightcone("archive", "--config", self.config, "--json")
        listed = json.loads(done.stdout)["timelines"] if done.returncode == 0 else []
        return [timeline for timeline in listed if timeline["region"] == self.region]

    def wait_archived(self, ms: int | None = None, field: str = "until_ms") -> None:
        """Waits until the archive can restore to a time, by default the present."""
        ms = ms or moment()
        wait_until(lambda: any((it[field] or 0) >= ms for it in self.timelines()), f"the archive reaches {utc(ms)}")

    def archived_moment(self) -> int:
        """A `moment` that the archive can restore. A new timeline covers no time before its first snapshot."""
        self.wait_archived()
        self.wait_archived(at := moment())
        return at


class Nodes:
    """Makes nodes, and kills them at the end of the test."""

    def __init__(self, directory: Path, base_port: int) -> None:
        self.directory, self.base_port = directory, base_port
        self.all: list[Node] = []

    def init(self, region: str, *options: str, keys: str = "active-active") -> Node:
        node = self.new(region)
        must("cluster", "init", "--cluster", "shop", "--region", region, *node.options, *options)
        choose_keys(node.config, keys)
        return node

    def join(self, signer: Node, region: str, *options: str) -> Node:
        node = self.new(region)
        invited = wait_until(lambda: lightcone("region", "invite", region, "--at", signer.url).stdout, "an invitation")
        token = re.search(r"--token ([0-9a-f]+)", invited)[1]
        node.join_output = must("join", "--to", signer.url, "--token", token, *node.options, *options)
        return node

    def new(self, region: str) -> Node:
        self.all.append(Node(region, self.directory / f"{region}-{len(self.all)}", self.base_port + 10 * len(self.all)))
        return self.all[-1]


@contextmanager
def running_nodes(directory: Path) -> Iterator[Nodes]:
    with port_block() as base_port:
        nodes = Nodes(directory, base_port)
        try:
            yield nodes
        finally:
            for node in nodes.all:
                node.stop(is_crash=True)


def restore_cluster(cluster: Cluster, *arguments: object) -> list[Any]:
    """Replaces the data of every node of a dev cluster, and starts it again. Returns the output of each restore."""
    cluster.stop()
    restored = []
    for node in cluster.nodes:
        shutil.rmtree(cluster.directory(node) / "data")
        restored.append(json.loads(must("restore", "--config", cluster.directory(node) / "node.toml", "--json", *arguments)))
    cluster.start()
    cluster.wait_ready()
    return restored


def wait_agreeing(*nodes: Node) -> None:
    """Waits until all nodes have compared their digests with each other's, and asserts that none has found damage."""

    def agrees(node: Node) -> bool:
        status = node.get("/status")
        peers = [(peer["agrees"], peer["have"]) for peer in status["peers"]]
        return peers == [(True, status["applied"])] * (len(nodes) - 1)

    wait_until(lambda: all(map(agrees, nodes)), "the digests agree")
    assert [node.get("/status")["counters"]["alarms"] for node in nodes] == [0] * len(nodes)


def holds(directory: Path, text: str) -> bool:
    """Whether any file below the directory contains the text."""
    return any(text.encode() in path.read_bytes() for path in directory.rglob("*") if path.is_file())
