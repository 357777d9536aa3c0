"""Commands on 10,000 keys delay no other client, and far larger ones cause no failover."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from delays import delay, reference_work_s, sender
from filling import REGIONS, keys
from harness import Cluster, wait_until
from harness.pipeline import Command
from primaries import create, fences, incr


@pytest.mark.parametrize("home", REGIONS)
def test_many_keys_wait_for_a_lock_and_delay_no_other_client(cluster: Cluster, home: str) -> None:
    cluster.create_table("x", "--writers", "consensus", "--home", "segment(2)", "--ack-timeout-ms", "60000")
    locked, other = f"x:{home}:locked", "x:ap-northeast:other"
    for key in (locked, other):
        incr(cluster, "ap-northeast", key)
    coordinator = cluster.redis("ap-northeast", socket_timeout=120)
    script = "for i = 1, 4e7 do end redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
    delete = sender(cluster, [["DEL", *keys(f"x:{home}:"), locked]])
    # Its first call takes a while, and the lock must not end meanwhile.
    reference_work_s()
    with ThreadPoolExecutor() as pool:
        transaction = pool.submit(coordinator.eval, script, 2, other, locked)
        wait_until(lambda: cluster.metric("lightcone_locked_keys", home), "the key is locked")
        assert delay(cluster, delete) < 0.4 and transaction.result() == 2
    assert cluster.metric("lightcone_lock_waits_total", home) >= 1 and not coordinator.exists(locked)


def test_ten_thousand_keys_delay_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", "eu-west", "--ack-timeout-ms", "60000", "--wait-ms", "60000")
    named = keys("t:")
    commands: list[Command] = [["WITH", "READ", level, "EXISTS", *named] for level in ("strong", "quorum(2)")]
    commands += [["BLPOP", *named, 0.2], ["BLPOP", *keys("plain:"), 0.2]]
    for command in commands:
        assert delay(cluster, sender(cluster, [command])) < 0.4, command[:4]


@pytest.mark.parametrize("home", REGIONS)
def test_a_primary_keeps_its_lease_during_commands_on_300_000_keys(cluster: Cluster, home: str) -> None:
    create(cluster, "t", home, "--ack-timeout-ms", "60000", "--wait-ms", "60000")
    before, named, client = fences(cluster), keys("t:", 300_000), cluster.redis("us-east", socket_timeout=120)
    assert client.blpop(named, 0.2) is None
    assert client.mset(dict.fromkeys(named, 1))
    for level in ("strong", "quorum(2)"):
        assert client.execute_command("WITH", "READ", level, "EXISTS", *named) == len(named)
    assert client.delete(*named) == len(named)
    cluster.wait_converged()
    assert fences(cluster) == before
