"""Fixtures of the residency tests. `LIGHTCONE` names the program under test."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from canaries import REGIONS, Scene
from harness import Cluster, Node, running_cluster
from harness.ports import port_block


@pytest.fixture
def start_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Cluster]]:
    """Starts clusters with the keyword arguments of `Cluster`, and stops them after the test."""
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(running_cluster(tmp_path_factory.mktemp("c"), **options))


@pytest.fixture
def cluster(start_cluster: Callable[..., Cluster]) -> Cluster:
    """us-east, eu-west and ap-northeast, with one node each."""
    return start_cluster()


@pytest.fixture
def scene(start_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory) -> Scene:
    """eu-west and eu-central in the jurisdiction `eu`, and us-east in `us`. Every node captures the frames it receives."""
    frames = tmp_path_factory.mktemp("frames")
    environment = {"LIGHTCONE_TEST_FRAMES": str(frames), "LIGHTCONE_LOG": "debug"}
    return Scene(start_cluster(regions=REGIONS, options=("--rtt-scale", "0.1"), environment=environment), frames)


@pytest.fixture
def new_node(tmp_path: Path) -> Iterator[Callable[..., Node]]:
    """Creates a cluster's first node, or a node that another one invites. Stops them after the test."""
    with port_block() as base_port, ExitStack() as stack:
        ports = iter(range(base_port, base_port + 300, 3))

        def create(region: str = "us-east", inviter: Node | None = None) -> Node:
            port = next(ports)
            node = Node(Path(os.environ["LIGHTCONE"]).resolve(), tmp_path / f"node-{port}", port, region, inviter)
            stack.callback(node.stop)
            return node

        yield create


@pytest.fixture
def node(new_node: Callable[..., Node]) -> Node:
    """The only node of a cluster, not started yet."""
    return new_node()
