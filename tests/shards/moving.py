"""Moves of slots between two shards, for their tests and their measurement."""

from harness import Cluster, wait_until
from redis.crc import key_slot
from sharded import Sharded

# These slots go back and forth. They include that of the hash tag {b}, and not that of {bar}.
SLOTS, SLOT_COUNT = "0-4095", 4096


def is_moved(key: str) -> bool:
    return key_slot(key.encode()) < SLOT_COUNT


def owner(cluster: Cluster) -> int:
    def owners() -> list[int]:
        found = [it["shard"] for it in cluster.json("shard", "list")["shards"] if it["slots"].startswith("0-")]
        return found if len(found) == 1 else []

    return wait_until(owners, "the slots have one owner")[0]


def move(cluster: Cluster) -> None:
    """Gives the slots to the shard that does not have them."""
    target = 1 - owner(cluster)
    cluster.cli("shard", "move", "--slots", SLOTS, "--to", str(target))
    wait_until(lambda: owner(cluster) == target, "the target owns the slots")


def assert_one_copy(cluster: Sharded, region: str) -> None:
    """Checks that the shard without the slots stores none of their keys. Only `/status` would count them."""
    keys = list(cluster.redis(f"{region}/s0").scan_iter(count=5000))
    assert len(keys) == len(set(keys))
    # The owner's count also has the stored replies of writes that were retried after a fault.
    other = f"{region}/s{1 - owner(cluster)}"
    stored, listed = cluster.http("GET", "/status", node=other)[1]["keys"], cluster.direct(other).keys()
    assert stored == len(listed) and not any(map(is_moved, listed)), f"{stored} keys are stored, {len(listed)} listed"
