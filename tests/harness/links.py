"""Partitions that begin and end with the links' own view of them."""

from collections.abc import Iterator
from contextlib import contextmanager

from .cluster import Cluster
from .waiting import wait_until


def heal(cluster: Cluster) -> None:
    """Ends all partitions. Waits until every link is up, and every node has the writes from before the heal."""
    cluster.fault("heal")
    written = [item for node in cluster.nodes for item in cluster.status(node)["applied"].items()]

    def has_caught_up(node: str) -> bool:
        state = cluster.status(node)
        has_all = all(state["applied"].get(replica, 0) >= seq for replica, seq in written)
        return has_all and all(peer["up"] for peer in state["peers"])

    wait_until(lambda: all(map(has_caught_up, cluster.nodes)), "every node hears every other")


@contextmanager
def partitioned(cluster: Cluster, region: str, *other: str) -> Iterator[None]:
    """Cuts a region from all others, or from one. A shorter partition only delays messages, so this waits until the
    region has given up its links. Each region must have one node."""
    cluster.fault("cut", region, *other)
    cut = len(other) or len(cluster.regions) - 1
    wait_until(lambda: sum(not peer["up"] for peer in cluster.status(region)["peers"]) >= cut, f"{region} loses its links")
    yield
    heal(cluster)
