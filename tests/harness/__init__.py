"""Shared support for the pytest suites: a dev cluster, its ports, and waiting."""

from .cluster import Cluster
from .convergence import wait_converged
from .lifetime import running_cluster
from .node import Node
from .processes import freeze
from .waiting import wait_until

__all__ = ["Cluster", "Node", "freeze", "running_cluster", "wait_converged", "wait_until"]
