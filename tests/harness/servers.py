"""A cluster whose nodes are the test's own processes, so that it can change their settings, links and files between starts."""

import json
import os
import subprocess
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TypeVar

from .cluster import THREE_REGIONS
from .convergence import wait_equal
from .lifetime import running_cluster
from .logs import logged_errors
from .node import Node
from .ports import BLOCK, port_block
from .waiting import TIMEOUT_S, wait_until

T = TypeVar("T")
MIB = 1 << 20


def storage_sizes(dirty_mib: int, segment_mib: int, cache_mib: int) -> dict[str, int]:
    """Settings of `[storage]`. With small ones a node soon flushes records and begins new journal segments."""
    return {"dirty_bytes_max": dirty_mib * MIB, "journal_segment_bytes": segment_mib * MIB, "cache_bytes": cache_mib * MIB}


class Server(Node):
    """A node whose node.toml is written from `settings` at each start."""

    def __init__(self, program: Path, directory: Path, port: int, region: str, **options: Any) -> None:
        super().__init__(program, directory, port, region, **options)
        self.region, self.settings = region, tomllib.loads(self.config.read_text())
        self.id: int = self.settings["node_id"]

    def __repr__(self) -> str:
        return self.directory.name

    def create_files(self, *arguments: str) -> None:
        if not self.config.exists():
            super().create_files(*arguments)

    def invite(self, region: str, *options: str) -> str:
        return self.commit("region", "invite", region, *options)["token"]

    def set(self, section: str, **settings: object) -> None:
        """Takes effect at the next start."""
        self.settings.setdefault(section, {}).update(settings)

    def spawn(self) -> None:
        self.config.write_text(toml(self.settings))
        super().spawn()

    def start(self, healthy: bool = True) -> None:
        """Starts the node and waits until it accepts writes, or with `healthy=False` until it responds."""
        super().start(healthy=False)
        if healthy:
            self.wait_writable()

    def wait_writable(self) -> None:
        def is_writable() -> bool:
            self.assert_alive()
            if not (status := self.status())["takes_writes"]:
                # `wait_until` retries after this error, and reports the last one.
                raise OSError(f"{status['trouble']} {status['control_plane']}")
            return True

        wait_until(is_writable, f"{self} accepts writes")

    def assert_alive(self) -> None:
        """Fails if the node has exited without `stop` or `kill`."""
        assert self.process is None or self.process.poll() is None, f"{self} has exited: {self.log.read_text()[-2000:]}"

    def set_link(self, peer: "Server", **properties: object) -> None:
        """Changes the emulated link to a peer, now and for later starts. None removes a property."""
        links = {link["peer"]: link for link in self.settings.get("emulation", [])}
        changed = {**links.get(peer.id, {}), "peer": peer.id, **properties}
        links[peer.id] = {name: value for name, value in changed.items() if value is not None}
        self.settings |= {"emulation_allowed": True, "emulation": list(links.values())}
        if self.process:
            body = json.dumps({"links": self.settings["emulation"]})
            status, answer = self.http("POST", "/emulation", {"Content-Type": "application/json"}, body)
            assert status < 300, answer

    def cut_off(self, *peers: "Server", cut: bool = True) -> None:
        for peer in peers:
            self.set_link(peer, cut=cut)
            peer.set_link(self, cut=cut)

    def reconnect(self, *peers: "Server") -> None:
        self.cut_off(*peers, cut=False)

    def commit(self, *arguments: str) -> Any:
        """Repeats a change of the catalogue until it succeeds: nothing is committed while the nodes elect a leader."""

        def output() -> str:
            if (done := self.run(*arguments, "--json")).returncode != 0:
                raise OSError(done.stderr)
            return done.stdout

        return json.loads(wait_until(output, f"lightcone {' '.join(arguments)}"))

    def run_offline(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        """Runs `lightcone ARGUMENTS` with this node's node.toml."""
        command = [self.program, *map(str, arguments), "--config", self.config]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


class Servers:
    """`nodes` are the cluster's members, also the stopped ones. A test takes out those that it removes from the cluster."""

    def __init__(self, directory: Path, base_port: int) -> None:
        self.program, self.directory = Path(os.environ["LIGHTCONE"]).resolve(), directory
        self.ports = iter(range(base_port, base_port + BLOCK, 3))
        self.nodes: list[Server] = []
        self.created: list[Server] = []

    def create(self, region: str, directory: Path | None = None, **options: Any) -> Server:
        """Adds a node that is not started. Without a directory, `cluster init` or `join` creates one: see `Node`."""
        directory = directory or self.directory / f"node-{len(self.created) + 1}"
        node = Server(self.program, directory, next(self.ports), region, **options)
        self.nodes.append(node)
        self.created.append(node)
        return node

    def create_dev_cluster(self, regions: Sequence[str] = THREE_REGIONS, tables: Mapping[str, Sequence[str]] = {}) -> None:
        """Adds the stopped nodes of a `lightcone dev` cluster that has these tables, at a tenth of the real distances."""
        with running_cluster(self.directory, regions=regions, options=("--rtt-scale", "0.1")) as cluster:
            for name, options in tables.items():
                cluster.create_table(name, *options)
        nodes = [self.create(region, cluster.directory(region)) for region in regions]
        addresses = {node.id: f"127.0.0.1:{node.port + 2}" for node in nodes}
        for node in nodes:
            node.settings.pop("sql", None)
            node.settings["resp"] = {"listen": f"127.0.0.1:{node.port}"}
            node.settings["http"] = {"listen": f"127.0.0.1:{node.port + 1}"}
            node.settings["storage"] = {}
            node.set("link", listen=addresses[node.id])
            for peer in node.settings["peers"]:
                peer["address"] = addresses[peer["node_id"]]

    def set(self, section: str, **settings: object) -> None:
        for node in self.nodes:
            node.set(section, **settings)

    def start(self, *some: Server) -> None:
        """Starts these nodes or all, and waits until they accept writes."""
        for node in some or self.nodes:
            node.spawn()
        for node in some or self.nodes:
            node.wait_writable()

    def wait_until(self, condition: Callable[[], T], what: str, timeout_s: float = TIMEOUT_S) -> T:
        """Like `harness.wait_until`, but fails at once if a node exits."""

        def result() -> T:
            for node in self.nodes:
                node.assert_alive()
            return condition()

        return wait_until(result, what, timeout_s)

    def wait_converged(self, timeout_s: float = TIMEOUT_S) -> None:
        wait_equal({repr(node): (node.region, node.http) for node in self.nodes}, timeout_s)

    def logged_errors(self) -> list[str]:
        return logged_errors(node.log for node in self.created)


@contextmanager
def running_servers(directory: Path) -> Iterator[Servers]:
    """A cluster without nodes. At the end no node may have panicked or exited by itself, and all are killed."""
    with port_block() as base_port:
        servers = Servers(directory, base_port)
        try:
            yield servers
            for node in servers.created:
                node.assert_alive()
            assert not [line for line in servers.logged_errors() if "panicked" in line], servers.logged_errors()
        finally:
            for node in servers.created:
                node.kill()


def toml(settings: Mapping[str, Any]) -> str:
    """Plain values come first, then the sections. JSON and TOML write plain values alike."""
    plain, sections = [], []
    for name, value in settings.items():
        if isinstance(value, dict):
            sections.append(f"\n[{name}]\n{toml(value)}")
        elif isinstance(value, list) and value and isinstance(value[0], dict):
            sections += [f"\n[[{name}]]\n{toml(each)}" for each in value]
        else:
            plain.append(f"{name} = {json.dumps(value)}\n")
    return "".join(plain + sections)
