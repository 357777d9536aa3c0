"""Commands that name so many keys that a node checks only samples of them."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, wait_until
from harness.pipeline import Command
from primaries import create, incr
from test_large_commands import REGIONS, delay, reference_work_s, sender


def keys(prefix: str, count: int = 10_000) -> list[str]:
    return [f"{prefix}{number}:name" for number in range(count)]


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


@pytest.mark.long
def test_a_replaced_primary_refuses_a_strong_read_of_many_keys(cluster: Cluster) -> None:
    create(cluster, "t", "us-east", "--ack-timeout-ms", "300")
    for other in cluster.regions[1:]:
        cluster.fault("cut", "us-east", other)
    incr(cluster, "eu-west", "t:0:name")
    with pytest.raises(redis.ResponseError, match="NOHOME"):
        cluster.redis("us-east").execute_command("WITH", "READ", "strong", "EXISTS", *keys("t:", 40_000))


@pytest.mark.long
@pytest.mark.parametrize("home", REGIONS)
def test_many_keys_wait_for_a_lock_and_delay_no_other_client(cluster: Cluster, home: str) -> None:
    cluster.create_table("x", "--writers", "consensus", "--home", "segment(2)", "--ack-timeout-ms", "10000")
    locked, other = f"x:{home}:locked", "x:ap-northeast:other"
    for key in (locked, other):
        incr(cluster, "ap-northeast", key)
    coordinator = cluster.redis("ap-northeast")
    script = "for i = 1, 4e7 do end redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
    delete = sender(cluster, [["DEL", *keys(f"x:{home}:", 400_000), locked]])
    # Its first call takes a while, and the lock must not end meanwhile.
    reference_work_s()
    with ThreadPoolExecutor() as pool:
        transaction = pool.submit(coordinator.eval, script, 2, other, locked)
        wait_until(lambda: cluster.metric("lightcone_locked_keys", home), "the key is locked")
        assert delay(cluster, delete) < 0.4 and transaction.result() == 2
    assert cluster.metric("lightcone_lock_waits_total", home) >= 1 and not coordinator.exists(locked)


@pytest.mark.long
def test_a_million_keys_delay_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", "eu-west")
    named = keys("t:", 500_000)
    commands: list[Command] = [["WITH", "READ", level, "EXISTS", *named] for level in ("strong", "quorum(2)")]
    commands += [["BLPOP", *named, 0.2], ["BLPOP", *keys("plain:", 1_000_000), 0.2]]
    for command in commands:
        assert delay(cluster, sender(cluster, [command])) < 0.4, command[:4]
