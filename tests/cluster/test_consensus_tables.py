"""Declaring and changing tables with `writers=consensus`."""

import pytest
import redis
from harness import Cluster, wait_until


def dials(cluster: Cluster, table: str) -> str:
    policy = cluster.json("table", "show", table)["policy"]
    return " ".join(policy.get(dial, "-") for dial in ("writers", "ack", "read", "failover"))


def test_a_consensus_table_is_declared_moved_and_never_weakened(cluster: Cluster) -> None:
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)")
    cluster.create_table("stock", "--preset", "external")
    cluster.create_table("names", "--writers", "consensus", "--home", "eu-west")
    assert dials(cluster, "accounts") == "consensus(segment(2)) majority strong auto"
    assert dials(cluster, "stock") == "consensus(us-east) majority strong auto", "the region that was asked"
    cluster.cli("home", "move", "names", "--to", "ap-northeast")
    assert dials(cluster, "names") == "consensus(ap-northeast) majority strong auto"

    for weaker in (("--ack", "local"), ("--failover", "manual"), ("--placement", "us-east,eu-west")):
        refused = cluster.run("table", "alter", "stock", *weaker)
        assert refused.returncode != 0 and "the nearest valid setting" in refused.stderr, refused.stderr
    for region in cluster.regions:
        with pytest.raises(redis.ResponseError, match="too weak for a table with writers=consensus"):
            cluster.redis(region).execute_command("WITH", "ACK", "local", "INCR", "stock:n")
    assert wait_until(lambda: cluster.redis("eu-west").incr("stock:n"), "the table accepts writes") == 1

    cluster.cli("table", "alter", "names", "--writers", "home")
    assert dials(cluster, "names") == "home(ap-northeast) majority strong auto"
    cluster.cli("table", "alter", "names", "--preset", "external")
    assert dials(cluster, "names") == "consensus(ap-northeast) majority strong auto"
    cluster.cli("table", "alter", "default", "--writers", "consensus")
    assert dials(cluster, "default") == "consensus(us-east) majority strong auto"
