"""The cluster of the tests for lists, streams, scripts and pub/sub."""

from collections.abc import Iterator

import pytest
from harness import Cluster, running_cluster, wait_converged


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three regions at their real distances, which the tests of a file share. Database 1 has its home in eu-west."""
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        home = ("--preset", "active-passive", "--home", "eu-west", "--failover", "manual")
        cluster.create_table("db1", *home, "--ack-timeout-ms", "10000")
        yield cluster
        wait_converged(cluster)
        assert not cluster.logged_errors()
