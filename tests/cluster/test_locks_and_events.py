"""What lock and session libraries rely on: Redisson's unlock script, and one `expired` event for each expiry."""

from collections.abc import Callable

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
