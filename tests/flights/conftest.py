"""Options and fixtures of the test with flight data."""

import pytest
from harness.fixtures import start_cluster  # noqa: F401


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--sample", type=int, default=20_000, help="how many flights to write, spread over the year (20000)")
    parser.addoption("--all", action="store_true", help="write all 336,776 flights")
