"""Fixtures of the cluster tests. `LIGHTCONE` names the program under test."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from harness import Cluster, running_cluster


@pytest.fixture
def start_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Cluster]]:
    """Starts clusters with the keyword arguments of `Cluster`, and stops them after the test."""
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(running_cluster(tmp_path_factory.mktemp("c"), **options))


@pytest.fixture
def cluster(start_cluster: Callable[..., Cluster]) -> Cluster:
    """us-east, eu-west and ap-northeast, with one node each."""
    return start_cluster()
