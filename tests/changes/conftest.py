"""Fixtures of the change feed tests. `LIGHTCONE` names the program under test."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from consumers import Follower
from harness import Cluster, Node, running_cluster
from harness.fixtures import new_node, node, start_cluster  # noqa: F401


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three regions for the tests of one file. Each test has tables of its own."""
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        yield cluster


@pytest.fixture
def server(node: Node) -> Node:  # noqa: F811
    """The only node of a cluster, with the table `t`."""
    node.start()
    assert node.run("table", "create", "t").returncode == 0
    return node


@pytest.fixture
def follow(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Follower]]:
    """Starts `lightcone changes --follow` with a list of URLs and further arguments, and stops it after the test."""
    with ExitStack() as stack:

        def start(urls: list[str], *arguments: str) -> Follower:
            follower = Follower(tmp_path_factory.mktemp("f"), urls, arguments)
            stack.callback(follower.stop)
            follower.wait_for(event="caught_up")
            return follower

        yield start
