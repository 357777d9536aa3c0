"""Fixtures of the cluster tests. `LIGHTCONE` names the program under test."""

from harness.fixtures import cluster, new_node, node, nodes, start_cluster  # noqa: F401
