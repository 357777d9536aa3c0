"""Fixtures of the shard tests. `LIGHTCONE` names the program under test."""

from harness.fixtures import new_node, nodes  # noqa: F401
