"""Options and fixtures of the tests for home tables. The defaults are the long form."""

import random
from collections.abc import Iterator

import pytest
from harness import Cluster, running_cluster

pytest.register_assert_rewrite("increments", "home_tables")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--increments", type=int, default=10_000, help="increments to send during partitions (10000)")
    parser.addoption("--kills", type=int, default=50, help="how often to kill the primary under load (50)")
    parser.addoption("--seed", type=int, help="repeats the partitions of an earlier run")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "kill" in metafunc.fixturenames:
        later_kills = range(1, metafunc.config.getoption("kills"))
        metafunc.parametrize("kill", [pytest.param(0, marks=pytest.mark.short), *later_kills])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three regions at their real distances. The tests of a file share them, and each test has its own tables."""
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        yield cluster


@pytest.fixture
def choice(request: pytest.FixtureRequest) -> random.Random:
    seed = request.config.getoption("seed")
    seed = random.randrange(1 << 32) if seed is None else seed
    print(f"--seed {seed}")
    return random.Random(seed)


@pytest.fixture
def no_logged_errors(cluster: Cluster) -> Iterator[None]:
    """Fails a test after which a node's log has an error or a panic."""
    yield
    assert not cluster.logged_errors()
