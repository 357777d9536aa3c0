"""The regions and dials that these tests share, and single commands on their own connection."""

from collections.abc import Sequence
from typing import Any

import redis
from harness import Cluster, wait_converged, wait_until

# The home of most tables has a round trip of 84 ms to the first region, and of 234 ms to the last.
WEST, HOME, EAST = REGIONS = ["us-east", "eu-west", "ap-northeast"]
REMOTE = [WEST, EAST]
AUTOMATIC = ["--preset", "active-passive", "--home", HOME]
MANUAL = [*AUTOMATIC, "--failover", "manual"]


def create(cluster: Cluster, table: str, *dials: str) -> None:
    """Creates a table, by default with automatic failover. After a partition, an attempt may time out and still succeed."""

    def exists() -> bool:
        created = cluster.run("table", "create", table, *(dials or AUTOMATIC), node=HOME)
        if created.returncode and cluster.run("table", "show", table, node=HOME).returncode:
            raise OSError(created.stderr)
        return True

    wait_until(exists, f"table {table} is created", timeout_s=90)


def call(cluster: Cluster, region: str, *words: str | int) -> Any:
    """Runs a command in a new session."""
    with cluster.redis(region) as client:
        return client.execute_command(*words)


def error_code(cluster: Cluster, region: str, *words: str | int) -> str | None:
    """The first word of a command's error; `None` if the command succeeds."""
    try:
        call(cluster, region, *words)
    except redis.RedisError as error:
        return str(error).partition(" ")[0]
    return None


def converged_count(cluster: Cluster, key: str, regions: Sequence[str] = REGIONS) -> int:
    """The value of a counter after convergence, which must be the same in all of these regions."""
    wait_converged(cluster, regions)
    counts = {region: int(call(cluster, region, "GET", key) or 0) for region in regions}
    assert len(set(counts.values())) == 1, counts
    return counts[regions[0]]
