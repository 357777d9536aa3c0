"""Fixtures that several test folders share. `LIGHTCONE` names the program under test."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from restoring import Nodes, running_nodes

from . import Cluster, Node, running_cluster
from .ports import port_block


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
def new_node(tmp_path: Path) -> Iterator[Callable[..., Node]]:
    """Creates a cluster's first node, or a node that another one invites. Stops them after the test."""
    with port_block() as base_port, ExitStack() as stack:
        ports = iter(range(base_port, base_port + 300, 3))

        def create(region: str = "us-east", inviter: Node | None = None, keys: str = "consistent") -> Node:
            port = next(ports)
            node = Node(Path(os.environ["LIGHTCONE"]).resolve(), tmp_path / f"node-{port}", port, region, inviter, keys=keys)
            stack.callback(node.stop)
            return node

        yield create


@pytest.fixture
def node(new_node: Callable[..., Node]) -> Node:
    """The only node of a cluster, not started yet."""
    return new_node()


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    """Creates nodes that a test can restore before their first start."""
    with running_nodes(tmp_path) as nodes:
        yield nodes
