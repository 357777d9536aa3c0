"""One cluster for the whole folder. `LIGHTCONE` names the program, and `EDITOR_DIR` the built example editor."""

import json
import os
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Cluster, running_cluster, wait_until
from harness.fixtures import new_node, node  # noqa: F401


class Servers:
    """A `lightcone docs` for one table in each region."""

    def __init__(self, cluster: Cluster, directory: Path, table: str) -> None:
        self.table = table
        self.cluster, self.secret, self.processes = cluster, directory / "secret", {}
        self.secret.write_text(os.urandom(32).hex())
        for region in cluster.regions:
            self.start(region)

    def address(self, region: str) -> str:
        return f"127.0.0.1:{self.cluster.base_port + 280 + self.cluster.regions.index(region)}"

    def node(self, region: str) -> list[str]:
        return ["--of", f"redis://127.0.0.1:{self.cluster.resp_port(region)}"]

    def start(self, region: str) -> None:
        options = ["--table", self.table, "--listen", self.address(region), "--secret-file", self.secret]
        self.processes[region] = subprocess.Popen([self.cluster.program, "docs", *options, *self.node(region)])
        wait_until(lambda: urllib.request.urlopen(f"http://{self.address(region)}/healthz").read(), "the server listens")

    def kill(self, region: str) -> None:
        self.processes[region].kill()
        self.processes[region].wait()

    def cli(self, *words: object) -> str:
        return subprocess.check_output([self.cluster.program, "docs", *words], text=True, timeout=60).removesuffix("\n")

    def ticket(self, room: str, *options: str) -> str:
        return self.cli("ticket", f"{self.table}:{room}", "--secret-file", self.secret, *options)

    def editor(self, region: str, room: str) -> tuple[str, str, str]:
        """The URL, room and ticket of a writer."""
        return f"ws://{self.address(region)}", room, self.ticket(room, "--write")


@pytest.fixture(scope="module")
def shared_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        cluster.create_table("notes")
        yield cluster


@pytest.fixture
def cluster(shared_cluster: Cluster) -> Iterator[Cluster]:
    yield shared_cluster
    shared_cluster.fault("heal")


@pytest.fixture
def servers(cluster: Cluster, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Servers]:
    servers = Servers(cluster, tmp_path, getattr(request, "param", "notes"))
    yield servers
    ended = [region for region, process in servers.processes.items() if process.poll() is not None]
    for region in cluster.regions:
        servers.kill(region)
    assert not ended


@pytest.fixture
def js() -> Iterator[Callable[..., Any]]:
    """Calls an action of `driver.mjs`."""
    command = ["node", Path(__file__).with_name("driver.mjs")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:

        def call(*action: Any) -> Any:
            print(json.dumps(action), file=driver.stdin, flush=True)
            return json.loads(driver.stdout.readline())

        yield call
