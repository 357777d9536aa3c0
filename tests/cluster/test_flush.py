"""`FLUSHALL` and `FLUSHDB` while tables have a home."""

import pytest
import redis
from harness import Cluster, wait_until


# One write of a flush deletes 8,192 keys.
@pytest.mark.parametrize("count", [pytest.param(10, marks=pytest.mark.short), 9000])
def test_a_flush_deletes_the_keys_of_every_primary(cluster: Cluster, count: int) -> None:
    cluster.create_table("users", "--preset", "external", "--home", "segment(2)")
    cluster.create_table("db1", "--home", "hash")
    near, far = cluster.redis("us-east"), cluster.redis("ap-northeast")
    one = cluster.redis("us-east", db=1)
    for region in cluster.regions:
        wait_until(
            lambda region=region: near.set(f"users:{region}:1", "x"),
            "the table accepts writes",
        )
    with one.pipeline(transaction=False) as pipeline:
        for name in "abcdef":
            pipeline.set(name, 1)
        pipeline.execute()
    near.mset({f"users:eu-west:{number}": 1 for number in range(count)})
    near.execute_command("WITH", "ID", "once", "INCR", "plain")

    # Written at its primary just before the flush, so it has not replicated to us-east.
    far.set("users:ap-northeast:late", 1)
    assert near.flushdb()
    assert far.get("users:ap-northeast:late") is None
    assert (near.keys(), sorted(near.keys("db1:*"))) == ([], [f"db1:{name}" for name in "abcdef"])

    near.set("plain", 1)
    with one.pipeline(transaction=False) as pipeline:
        assert pipeline.set("a", 2).flushdb().set("b", 3).execute() == [
            True,
            True,
            True,
        ]
    assert (near.keys(), near.keys("db1:*")) == (["plain"], ["db1:b"])
    with pytest.raises(redis.ResponseError, match="outside of a transaction"):
        near.pipeline().flushall().execute()
    assert near.flushall()
    assert near.keys() == near.keys("db1:*") == []
    cluster.wait_converged()
    assert far.dbsize() == 0


def test_a_flush_that_cannot_reach_every_table_reports_it(cluster: Cluster) -> None:
    cluster.create_table("safe", "--home", "us-east", "--ack", "all", "--ack-timeout-ms", "500")
    cluster.create_table("own", "--placement", "us-east,eu-west")
    near = cluster.redis("us-east")
    wait_until(
        lambda: near.set("safe:1", 1) and near.set("plain", 1),
        "the tables accept writes",
    )
    with pytest.raises(redis.ResponseError, match="ELSEWHERE"):
        cluster.redis("ap-northeast").flushall()
    assert (near.get("safe:1"), near.get("plain")) == ("1", "1"), "a refused flush deletes nothing"
    cluster.fault("kill", "ap-northeast")
    with pytest.raises(redis.ResponseError, match="^NOACK"):
        near.flushall()
    # The killed node may have been the catalogue's leader.
    alter = ("table", "alter", "safe", "--ack", "majority", "--ack-timeout-ms", "20000")
    wait_until(lambda: cluster.run(*alter).returncode == 0, "the catalogue has a leader")
    assert near.flushall() and near.keys() == []
