"""Options and fixtures of the tests for state transfer and repair."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.servers import running_servers
from regions import Scene


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seed", type=int, default=1, help="determines what the clients write (1)")
    parser.addoption("--records", type=int, help="records in the test of the cost (30000) and in the measurement (1000000)")


@pytest.fixture
def scene(tmp_path: Path, pytestconfig: pytest.Config) -> Iterator[Scene]:
    """us-east, eu-west and ap-northeast with small journals, not started yet."""
    with running_servers(tmp_path) as servers:
        scene = Scene(servers, pytestconfig.getoption("seed"))
        yield scene
        scene.stop_writing()
