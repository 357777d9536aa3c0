"""What lock and session libraries rely on: one owner through a failover, Redisson's unlock script, and one `expired` event for each expiry."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, Node, wait_until

# As Redisson does it: the channel and a latch are among the keys.
UNLOCK = """
if redis.call('hexists', KEYS[1], ARGV[1]) == 0 then return nil end
redis.call('del', KEYS[1])
redis.call('publish', KEYS[2], 0)
redis.call('set', KEYS[3], 1, 'px', 60000)
return 1
"""


@pytest.mark.short
def test_a_lock_has_one_owner_through_a_failover(start_cluster: Callable[..., Cluster]) -> None:
    """Two regions compete for each of a series of redis-py's locks, with the default settings and real round trips."""
    cluster = start_cluster(keys="consistent")
    home, *others = cluster.regions
    granted: dict[str, list[bool]] = {region: [] for region in others}
    is_over, together = threading.Event(), threading.Barrier(len(others), timeout=60)

    def compete(region: str) -> None:
        client = cluster.redis(region)
        while not is_over.is_set():
            together.wait()
            granted[region].append(client.lock(f"lock:{len(granted[region])}").acquire(blocking=False))

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(compete, region) for region in others]

        def wait_for_more_locks() -> None:
            count = len(granted[others[0]]) + 5
            wait_until(lambda: any(it.done() for it in clients) or len(granted[others[0]]) >= count, "locks are granted")

        try:
            wait_for_more_locks()
            cluster.fault("kill", home)
            wait_for_more_locks()
            assert not [client.result() for client in clients if client.done()]
        finally:
            is_over.set()
            together.abort()
    owners = [one + other for one, other in zip(*granted.values(), strict=False)]
    assert owners == [1] * len(owners)
    assert cluster.redis(others[1]).exists(*(f"lock:{number}" for number in range(len(owners)))) == len(owners)


@pytest.mark.parametrize("dials", [("--home", "eu-west"), ("--preset", "external")])
def test_redissons_unlock_works_in_a_home_table(start_cluster: Callable[..., Cluster], dials: tuple[str, str]) -> None:
    cluster = start_cluster(options=["--rtt-scale", "0.1"])
    cluster.create_table("locks", *dials)
    for region in cluster.regions:
        client, lock = cluster.redis(region), f"locks:{region}"
        channel, latch = f"redisson_lock__channel:{{{lock}}}", f"redisson_unlock_latch:{{{lock}}}:1"
        waiter = client.pubsub()
        waiter.subscribe(channel)
        assert waiter.get_message(timeout=30)["type"] == "subscribe"
        wait_until(lambda client=client, lock=lock: client.hset(lock, "owner", 1) >= 0, "the lock is taken")
        assert client.eval(UNLOCK, 3, lock, channel, latch, "owner") == 1
        assert waiter.get_message(timeout=30)["data"] == "0"
        assert (client.exists(lock), client.delete(latch)) == (0, 1)
    if dials[0] == "--home":
        with pytest.raises(redis.ResponseError, match="CROSSHOME"):
            client.eval(UNLOCK, 3, lock, channel, "another-key", "owner")


@pytest.mark.short
def test_a_key_that_is_set_again_after_its_expiry_has_one_expired_event(node: Node) -> None:
    node.start()
    client = node.redis()
    client.config_set("notify-keyspace-events", "K$gxh")
    events = client.pubsub()
    events.subscribe("__keyspace@0__:a")
    assert events.get_message(timeout=30)["type"] == "subscribe"
    for write, event in [(("SET", "a", 2), "set"), (("HSET", "a", "field", 2), "hset")]:
        client.set("a", 1, px=20)
        wait_until(lambda: not client.exists("a"), "the key expires")
        client.execute_command(*write)
        client.delete("a")
        assert [events.get_message(timeout=30)["data"] for _ in range(5)] == ["set", "expire", "expired", event, "del"]
