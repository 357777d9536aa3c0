"""Options and fixtures of the shop's test."""

import pytest
from harness.fixtures import cluster, start_cluster  # noqa: F401


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--days", type=int, default=4, help="how often the home region fails and returns (4)")
