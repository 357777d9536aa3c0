"""Fixtures of the object storage tests. `LIGHTCONE` names a program with the feature `bucket`, and `WEED` SeaweedFS."""

import os
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import Node
from seaweedfs import SeaweedFs

FIRST_PORT = 18_000


@pytest.fixture(scope="session")
def program() -> Path:
    return Path(os.environ.get("LIGHTCONE_WITH_BUCKETS") or os.environ["LIGHTCONE"]).resolve()


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SeaweedFs]:
    weed = os.environ.get("WEED", "weed")
    service = SeaweedFs(os.path.abspath(weed) if "/" in weed else weed, tmp_path_factory.mktemp("s3"), FIRST_PORT)
    try:
        service.start_all()
        yield service
    finally:
        service.stop()


@pytest.fixture
def prefix(request: pytest.FixtureRequest) -> str:
    """A prefix that no other test uses."""
    return re.sub(r"\W", "-", request.node.name)


@pytest.fixture
def new_node(program: Path, tmp_path: Path) -> Iterator[Callable[..., Node]]:
    """Creates a cluster's first node, or a node that another one invites. Stops them after the test."""
    with ExitStack() as stack:
        ports = iter(range(FIRST_PORT + 100, FIRST_PORT + 400, 3))

        def create(region: str = "us-east", inviter: Node | None = None) -> Node:
            port = next(ports)
            node = Node(program, tmp_path / f"node-{port}", port, region, inviter)
            stack.callback(node.stop)
            return node

        yield create
