"""Fixtures of the volume tests. `LIGHTCONE` names the program under test, which should be a release build."""

from harness.fixtures import cluster, new_node, node, start_cluster  # noqa: F401
