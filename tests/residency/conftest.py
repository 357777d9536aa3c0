"""Fixtures of the residency tests. `LIGHTCONE` names the program under test."""

from collections.abc import Callable

import pytest
from canaries import REGIONS, Scene
from harness import Cluster
from harness.fixtures import cluster, new_node, node, nodes, start_cluster  # noqa: F401


@pytest.fixture
def scene(start_cluster: Callable[..., Cluster], tmp_path_factory: pytest.TempPathFactory) -> Scene:  # noqa: F811
    """eu-west and eu-central in the jurisdiction `eu`, and us-east in `us`. Every node captures the frames it receives."""
    frames = tmp_path_factory.mktemp("frames")
    environment = {"LIGHTCONE_TEST_FRAMES": str(frames), "LIGHTCONE_LOG": "debug"}
    return Scene(start_cluster(regions=REGIONS, options=("--rtt-scale", "0.1"), environment=environment), frames)
