"""Fixtures of the quota tests. `LIGHTCONE` names the program under test."""

from harness.fixtures import cluster, start_cluster  # noqa: F401
