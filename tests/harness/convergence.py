"""Waiting until the nodes of a cluster hold the same records."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from .cluster import Cluster
from .waiting import TIMEOUT_S, wait_until

# Sends a request with a method and a path to one node, and returns the status and the body.
Http = Callable[[str, str], tuple[int, Any]]


def wait_converged(cluster: Cluster, nodes: Sequence[str] | None = None) -> set[str]:
    """Waits for equal version vectors, and for equal records on nodes that hold the same tables. Returns the digests."""
    return wait_equal({node: (node.partition("/")[0], partial(cluster.http, node=node)) for node in nodes or cluster.nodes})


def wait_equal(nodes: Mapping[str, tuple[str, Http]], timeout_s: float = TIMEOUT_S) -> set[str]:
    """`wait_converged` for any nodes, each with its name, region and HTTP API."""

    def digests() -> set[str]:
        states = [state(node, region, http) for node, (region, http) in nodes.items()]
        for one in states:
            for other in states:
                has_same_records = one["records"] == other["records"] or one["excluded"] != other["excluded"]
                if one["applied"] != other["applied"] or not has_same_records:
                    # `wait_until` retries after this error, and reports the last one.
                    raise OSError(f"the nodes differ: {states}")
        return {one["records"][0] for one in states}

    return wait_until(digests, "the nodes converge", timeout_s)


def state(node: str, region: str, http: Http) -> dict[str, Any]:
    status, (code, listed) = http("GET", "/status")[1], http("GET", "/v1/tables")
    if code != 200:
        raise OSError(f"{node} does not list its tables: {listed}")
    placements = {table["name"]: table["policy"]["placement"] for table in listed["tables"]}
    excluded = {name for name, regions in placements.items() if regions != "everywhere" and region not in regions}
    return {"node": node, "applied": status["applied"], "records": (status["digest"], status["keys"]), "excluded": excluded}
