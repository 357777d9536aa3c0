"""Shared support for the pytest suites in `tests/cluster`: a dev cluster, its ports, and waiting."""

from .cluster import Cluster
from .waiting import wait_until

__all__ = ["Cluster", "wait_until"]
