"""Fixtures of the cluster tests. `LIGHTCONE` names the program under test."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from harness import Cluster
from harness.ports import port_block


@pytest.fixture
def start_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Cluster]]:
    """Starts clusters with the keyword arguments of `Cluster`, and stops them after the test."""
    with ExitStack() as stack:

        def start(**options: Any) -> Cluster:
            program = Path(os.environ["LIGHTCONE"]).resolve()
            cluster = Cluster(program, tmp_path_factory.mktemp("c"), stack.enter_context(port_block()), **options)
            stack.callback(cluster.stop)
            cluster.wait_ready()
            return cluster

        yield start


@pytest.fixture
def cluster(start_cluster: Callable[..., Cluster]) -> Cluster:
    """us-east, eu-west and ap-northeast, with one node each."""
    return start_cluster()
