"""Commands that name so many keys that a node checks only samples of them."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from filling import REGIONS, keys
from harness import Cluster, wait_until
from primaries import create, incr


@pytest.mark.short
def test_the_last_of_many_keys_counts(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", "eu-west")
    cluster.create_table("restricted", "--placement", "eu-west")
    near, far = (cluster.redis(region) for region in REGIONS)

    with ThreadPoolExecutor() as pool:
        # The first command blocks where it was sent, the second at the primary.
        for named in (keys("plain:"), keys("t:")):
            pop = pool.submit(near.blpop, named, 20)
            wait_until(lambda: near.info("clients")["blocked_clients"], "the client waits")
            far.rpush(named[-1], "job")
            assert pop.result() == (named[-1], "job")
            assert near.blpop(named, 0.1) is None

    named = keys("t:")
    far.set(named[-1], "latest")
    for level in ("strong", "quorum(2)", "bounded(30ms)"):
        read = ("WITH", "READ", level, "MGET", *named)
        assert wait_until(lambda read=read: near.execute_command(*read), level) == [None] * 9999 + ["latest"]
        with pytest.raises(redis.ResponseError, match="restricted"):
            near.execute_command(*read, "restricted:1")


def test_a_replaced_primary_refuses_a_strong_read_of_many_keys(cluster: Cluster) -> None:
    create(cluster, "t", "us-east", "--ack-timeout-ms", "300")
    for other in cluster.regions[1:]:
        cluster.fault("cut", "us-east", other)
    incr(cluster, "eu-west", "t:0:name")
    with pytest.raises(redis.ResponseError, match="NOHOME"):
        cluster.redis("us-east").execute_command("WITH", "READ", "strong", "EXISTS", *keys("t:", 40_000))
