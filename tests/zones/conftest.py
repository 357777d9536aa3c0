"""Options and the cluster of the tests for zones."""

from collections.abc import Iterator

import pytest
from harness import Cluster, running_cluster, wait_until


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--kills", type=int, default=50, help="how often to kill a node under load (50)")
    parser.addoption("--seed", type=int, help="repeats the choices of an earlier run")
    parser.addoption("--regions", type=int, default=1, choices=(1, 2, 3), help="regions in the measurement (1)")
    parser.addoption("--connections", type=int, default=64, help="connections that write one by one in the measurement (64)")
    parser.addoption("--turns", type=int, default=3, help="turns of the measurement (3)")
    parser.addoption("--writes", type=int, default=200_000, help="writes in each turn (200000)")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three regions with two nodes each. After the tests of a file every node must be healthy."""
    regions = ["eu-west", "us-east", "ap-northeast"]
    with running_cluster(tmp_path_factory.mktemp("c"), regions=regions, nodes_per_region=2) as cluster:
        # Zones reach the catalogue a moment after its creation.
        three_zones = ("table", "create", "three", "--ack", "zones(3)")
        wait_until(lambda: cluster.run(*three_zones).stderr.count("2 zones (a, b)") == 3, "a refusal names all zones")
        yield cluster
        for node in cluster.nodes:
            wait_until(lambda node=node: is_healthy(cluster, node), f"{node} is healthy")
        assert not cluster.logged_errors()


def is_healthy(cluster: Cluster, node: str) -> bool:
    done = cluster.run("status", node=node)
    output = done.stdout + done.stderr
    serves = done.returncode == 0 and output.splitlines()[0].endswith(": accepts reads and writes")
    if not serves or "DIFFERS" in output or cluster.status(node)["counters"]["alarms"]:
        # `wait_until` retries after this error, and reports the last one.
        raise OSError(output)
    return True
