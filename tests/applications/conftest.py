"""Options and fixtures of the tests with Redis libraries.

`cast.py` lists the applications, `director.py` leads them through `faults.py`, and `promises.py` checks their notes.
`LIGHTCONE_APPLICATIONS` names a copy of `node/` that finds the packages of tests/clients/node."""

from collections.abc import Iterator

import pytest

pytest.register_assert_rewrite("performance")

from director import OPERATIONS_MIN
from faults import DEFAULTS
from harness import Cluster, running_cluster
from performance import Performance


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--operations", type=int, help="jobs, locks, requests or messages of each application (200; measured: 1000)")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("operations") is not None and config.getoption("operations") < OPERATIONS_MIN:
        raise pytest.UsageError(f"--operations must be at least {OPERATIONS_MIN}, to have work before, during and after each fault")


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c"), **DEFAULTS) as started:
        yield started


@pytest.fixture(scope="module")
def performance(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Performance:
    """Runs the applications of a file's tests at once. `-k celery` runs only that library."""
    applications = [item.callspec.params["application"] for item in request.session.items if item.module is request.module]
    count = request.config.getoption("operations") or getattr(request.module, "OPERATIONS", 200)
    directory = tmp_path_factory.mktemp("c")
    with running_cluster(directory, **DEFAULTS) as started:
        return Performance(started, directory, applications, count)
