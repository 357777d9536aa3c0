"""Waiting until the nodes of a cluster hold the same records."""

from collections.abc import Sequence
from typing import Any

from .cluster import Cluster
from .waiting import wait_until


def wait_converged(cluster: Cluster, nodes: Sequence[str] | None = None) -> set[str]:
    """Waits for equal version vectors, and for equal records on nodes that hold the same tables. Returns the digests."""

    def digests() -> set[str]:
        states = [state(cluster, node) for node in nodes or cluster.nodes]
        for one in states:
            for other in states:
                has_same_records = one["records"] == other["records"] or one["excluded"] != other["excluded"]
                if one["applied"] != other["applied"] or not has_same_records:
                    # `wait_until` retries after this error, and reports the last one.
                    raise OSError(f"the nodes differ: {states}")
        return {one["records"][0] for one in states}

    return wait_until(digests, "the nodes converge", timeout_s=60)


def state(cluster: Cluster, node: str) -> dict[str, Any]:
    status, region = cluster.http("GET", "/status", node=node)[1], node.partition("/")[0]
    tables = cluster.http("GET", "/v1/tables", node=node)[1]["tables"]
    placements = {table["name"]: table["policy"]["placement"] for table in tables}
    excluded = {name for name, regions in placements.items() if regions != "everywhere" and region not in regions}
    return {"node": node, "applied": status["applied"], "records": (status["digest"], status["keys"]), "excluded": excluded}
