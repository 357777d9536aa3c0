"""Fixtures of the routing tests. `LIGHTCONE` names the program under test."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from harness.fixtures import cluster, new_node, node, start_cluster  # noqa: F401
from harness.ports import port_block


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    """Stops the processes that a test has started."""
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def ports() -> Iterator[Iterator[int]]:
    """Free ports for the test's own servers."""
    with port_block() as base_port:
        yield iter(range(base_port, base_port + 300))
