"""Fixtures of the object storage tests. `LIGHTCONE` names a program with the feature `bucket`, and `WEED` SeaweedFS."""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.fixtures import new_node, node  # noqa: F401
from harness.ports import port_block
from seaweedfs import SeaweedFs


@pytest.fixture(scope="session")
def program() -> Path:
    return Path(os.environ["LIGHTCONE"]).resolve()


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SeaweedFs]:
    weed = os.environ.get("WEED", "weed")
    with port_block() as port:
        service = SeaweedFs(os.path.abspath(weed) if "/" in weed else weed, tmp_path_factory.mktemp("s3"), port)
        try:
            service.start_all()
            yield service
        finally:
            service.stop()


@pytest.fixture
def prefix(request: pytest.FixtureRequest) -> str:
    """A prefix that no other test uses."""
    return re.sub(r"\W", "-", request.node.name)
