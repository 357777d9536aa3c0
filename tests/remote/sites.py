"""Nodes and dev clusters on a block of ports, and a courier for their bundles."""

import json
import random
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from harness import Cluster, Node, wait_until
from harness.clocks import clock_environment


class Sites:
    def __init__(self, program: Path, directory: Path, base_port: int) -> None:
        self.program, self.directory, self.base_port = program, directory, base_port
        self.running: list[Node | Cluster] = []
        self.environment = clock_environment(directory)

    def node(self, region: str, inviter: Node | None = None, remote: bool = False, settings: str = "") -> Node:
        """Starts a node. A remote one has no link, and is not healthy before its first bundle."""
        port = self.base_port + 3 * len(self.running)
        directory = self.directory / "cluster" / f"{region}-{len(self.running)}"
        directory.parent.mkdir(exist_ok=True)
        invitation = ["--remote"] if remote else []
        node = Node(self.program, directory, port, region, inviter, invitation=invitation, keys="active-active")
        node.configure(settings)
        node.environment = self.environment if remote else None
        self.running.append(node)
        node.start(healthy=not remote)
        return node

    def dev(self, regions: Sequence[str], options: Sequence[str]) -> Cluster:
        cluster = Cluster(self.program, self.directory, self.base_port + 100, regions, options=options)
        self.running.append(cluster)
        cluster.wait_ready()
        cluster.regions += [name for name in ("moon", "mars") if any(name in option for option in options)]
        return cluster

    def stop(self) -> None:
        for running in self.running:
            running.stop()


def export(sender: Node, region: str, *options: str) -> Path:
    done = sender.run("bundle", "export", "--for", region, "--to", str(sender.directory / "out"), "--json", *options)
    assert done.returncode == 0, done.stderr
    return Path(json.loads(done.stdout)["file"])


def load(recipient: Node, *files: Path) -> list[dict[str, Any]]:
    done = recipient.run("bundle", "import", "--json", *map(str, files))
    assert done.returncode == 0, done.stdout + done.stderr
    return [result["imported"] for result in json.loads(done.stdout)["files"]]


def refusal(recipient: Node, file: Path) -> str:
    """The error of an import, which must change nothing."""
    before = state(recipient)
    done = recipient.run("bundle", "import", str(file))
    assert (done.returncode, state(recipient)) == (1, before), done.stdout
    return done.stderr


def exchange(earth: Node, mars: Node) -> None:
    load(mars, export(earth, "mars"))
    load(earth, export(mars, "earth"))


def must(node: Node, *arguments: str) -> str:
    done = node.run(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def problems(node: Node) -> list[dict[str, str]]:
    return node.http("GET", "/v1/remote-regions")[1]["problems"]


def wait_reported(node: Node, text: str) -> None:
    """Waits until the alarm and `bundle status` describe a problem of Mars."""
    wait_until(lambda: text in node.alarms().get("remote:mars", ""), f"an alarm says {text!r}", timeout_s=60)
    assert text in must(node, "bundle", "status")


def state(node: Node) -> tuple[Any, Any]:
    status = node.http("GET", "/status")[1]
    return status["applied"], status["digest"]


def converge(earth: Node, mars: Node) -> None:
    def is_equal() -> bool:
        exchange(earth, mars)
        return state(earth) == state(mars)

    wait_until(is_equal, "equal vectors and digests", timeout_s=60)


def kill(node: Node) -> None:
    assert isinstance(node.process, subprocess.Popen)
    node.process.kill()
    node.process.wait()


def fill(node: Node, prefix: str, count: int, size: int = 50) -> None:
    pipeline = node.redis().pipeline(transaction=False)
    for number in range(count):
        pipeline.set(f"{prefix}{number}", random.randbytes(size).hex())
    pipeline.execute()
