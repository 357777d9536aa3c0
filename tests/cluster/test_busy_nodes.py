"""A long script causes no failover, and a forwarded one runs once."""

import os
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from harness import Cluster, freeze, wait_until
from primaries import Counting, create, fences, temporary

SLOW = "local n = redis.call('INCR', KEYS[1]) for i = 1, tonumber(ARGV[1]) do end return n"
ENDLESS = "redis.call('INCR', KEYS[1]) while true do end"


def cpu_time(cluster: Cluster) -> float:
    """The CPU time that eu-west has used, in seconds."""
    fields = Path(f"/proc/{cluster.pid('eu-west')}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cpu_seconds(cluster: Cluster, run: Callable[[], object]) -> float:
    before = cpu_time(cluster)
    run()
    return cpu_time(cluster) - before


@pytest.mark.short
def test_a_forwarded_script_runs_to_its_limit_without_a_failover(cluster: Cluster) -> None:
    create(cluster, "jobs", "eu-west")
    before, us = fences(cluster), cluster.redis("us-east", socket_timeout=120)
    assert us.config_get("lua-time-limit") == {"lua-time-limit": "5000"}
    with Counting(cluster, "eu-west", "jobs:near") as near, Counting(cluster, "ap-northeast", "jobs:far") as far:
        with pytest.raises(redis.ResponseError, match="script stopped after 5000 ms"):
            us.eval(ENDLESS, 1, "jobs:count")
        for counting in (near, far):
            counting.wait_for_more()
            assert counting.errors == []
            counting.assert_nothing_lost()
    assert us.incr("jobs:count") == 1
    assert (fences(cluster), temporary(cluster, "jobs", "us-east")) == (before, [])


def test_a_script_that_needs_a_coordinator_blocks_only_its_keys(cluster: Cluster) -> None:
    create(cluster, "jobs", "eu-west", "--ack", "majority")
    before, us = fences(cluster), cluster.redis("us-east", socket_timeout=120)
    with ThreadPoolExecutor() as pool, Counting(cluster, "ap-northeast", "jobs:far") as far:
        began = cpu_time(cluster)
        script = pool.submit(us.eval, ENDLESS, 2, "jobs:count", "plain")
        wait_until(lambda: cpu_time(cluster) > began + 1, "the script runs")
        assert cluster.redis("eu-west").incr("jobs:other") == 1
        assert not script.done()
        assert "script stopped" in str(script.exception())
        far.wait_for_more()
        assert far.errors == []
        far.assert_nothing_lost()
    assert (us.incr("jobs:count"), fences(cluster)) == (1, before)


def test_a_forwarded_script_outlasts_every_timeout_and_runs_once(cluster: Cluster) -> None:
    create(cluster, "jobs", "eu-west", "--ack", "regions(2)")
    us = cluster.redis("us-east", socket_timeout=300)
    # Nine scripts of a second or more in one transaction keep their key locked without a break.
    rounds = 1_000_000
    while cpu_seconds(cluster, lambda n=rounds: us.eval(SLOW, 1, "jobs:trial", n)) < 1:
        rounds *= 2
    before, transaction = fences(cluster), us.pipeline()
    for _ in range(9):
        transaction.eval(SLOW, 1, "jobs:count", rounds)
    assert transaction.execute() == list(range(1, 10))
    assert (us.incr("jobs:count"), fences(cluster)) == (10, before)


def test_a_primary_keeps_its_lease_while_its_only_peer_is_busy_and_far_behind(cluster: Cluster) -> None:
    create(cluster, "jobs", "eu-west")
    cluster.fault("kill", "ap-northeast")
    eu, written = cluster.redis("eu-west"), 0
    with ThreadPoolExecutor() as pool:
        script = pool.submit(cluster.redis("us-east", socket_timeout=120).eval, ENDLESS, 1, "plain")
        while not script.done():
            # More than the busy node's link buffers, so that heartbeats have to overtake.
            eu.publish("news", "x" * (1_000_000 if written < 300 else 1))
            written += 1
            assert eu.incr("jobs:count") == written
            assert cluster.metric("lightcone_home_may_decide", "eu-west") == 1
        assert "script stopped" in str(script.exception())


def test_a_script_is_not_applied_if_the_lease_has_expired_meanwhile(cluster: Cluster) -> None:
    create(cluster, "jobs", "eu-west")
    eu, rounds = cluster.redis("eu-west", socket_timeout=120), 1_000_000
    while cpu_seconds(cluster, lambda n=rounds: eu.eval(SLOW, 1, "jobs:trial", n)) < 1:
        rounds *= 2
    transaction = eu.pipeline()
    for _ in range(4):
        transaction.eval(SLOW, 1, "jobs:count", rounds)
    with ThreadPoolExecutor() as pool:
        began = cpu_time(cluster)
        running = pool.submit(transaction.execute)
        wait_until(lambda: cpu_time(cluster) > began + 0.5, "the scripts run")
        peers = [cluster.pid("us-east"), cluster.pid("ap-northeast")]
        try:
            for peer in peers:
                freeze(peer)
            assert "NOHOME" in str(running.exception())
        finally:
            for peer in peers:
                os.kill(peer, signal.SIGCONT)
    assert eu.get("jobs:count") is None
