"""A pipeline whose keys are in another shard, and have their home in another region."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from harness import wait_until
from moving import is_moved, move
from sharded import Sharded, sharded

NEAR, HOME = "us-east/s0", "eu-west/s1"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), ("us-east", "eu-west", "ap-northeast")) as cluster:
        cluster.create_table("jobs", "--home", "eu-west")
        cluster.create_table("held", "--home", "eu-west", "--ack", "all", "--ack-timeout-ms", "60000")
        yield cluster


def test_writes_reach_their_primary_before_the_first_is_answered(cluster: Sharded) -> None:
    client = cluster.redis(NEAR, socket_timeout=90)
    held, later = cluster.key(1, "held:"), cluster.key(1, "jobs:later")
    client.set(held, 0)
    cluster.fault("cut", "ap-northeast")
    with ThreadPoolExecutor() as pool:
        replies = pool.submit(client.pipeline(transaction=False).incr(held).incr(later).incr(later).execute)
        try:
            wait_until(lambda: cluster.redis(HOME).get(later) == "2", "the later writes are executed", timeout_s=30)
            assert not replies.done()
        finally:
            cluster.fault("heal")
        assert replies.result() == [1, 1, 2]


def test_each_command_gets_its_own_reply_and_database(cluster: Sharded) -> None:
    key, pipeline = cluster.key(1, "jobs:mixed"), cluster.redis(NEAR).pipeline(transaction=False)
    pipeline.incr(key).lpush(key, "a").incr(key).get(key).incr(key).select(1).incr(key).incr(key).select(0).incr(key)
    replies = pipeline.execute(raise_on_error=False)
    assert "WRONGTYPE" in str(replies.pop(1))
    assert replies == [1, 2, "2", 3, True, 1, 2, True, 4]


def test_the_last_receipt_comes_from_the_shard_of_the_previous_command(cluster: Sharded) -> None:
    pipeline = cluster.redis(NEAR).pipeline(transaction=False)
    pipeline.incr(cluster.key(1, "held:")).execute_command("RECEIPT", "LAST")
    pipeline.incr(cluster.key(1, "held:")).incr(cluster.key(0, "plain")).execute_command("RECEIPT", "LAST")
    forwarded, local = (dict(zip(reply[::2], reply[1::2])) for reply in pipeline.execute() if isinstance(reply, list))
    assert (forwarded["ack"], forwarded["held-by"], forwarded["decided-by"]) == ("all", 3, "eu-west")
    assert (local["ack"], local["held-by"]) == ("local", 1)


def test_the_last_receipt_describes_a_command_on_several_keys_of_another_shard(cluster: Sharded) -> None:
    client, keys = cluster.redis(NEAR), ["held:{foo}a", "held:{foo}b"]
    client.set(keys[0], 1)
    client.incr(cluster.key(1, "plain"))
    deleted, reply = client.pipeline(transaction=False).delete(*keys).execute_command("RECEIPT", "LAST").execute()
    receipt = dict(zip(reply[::2], reply[1::2]))
    assert (deleted, receipt["ack"], receipt["decided-by"]) == (1, "all", "eu-west")


def test_writes_run_once_and_in_order_while_some_of_their_slots_move(cluster: Sharded) -> None:
    candidates = [cluster.key(0, f"jobs:{number}:") for number in range(100)]
    keys = [next(key for key in candidates if is_moved(key) == moves) for moves in (True, False)]
    client = cluster.redis("us-east/s1")
    with ThreadPoolExecutor() as pool:
        moves = pool.submit(lambda: [move(cluster) for _ in range(6)])
        for first in count(1, 10):
            pipeline = client.pipeline(transaction=False)
            for key in keys * 10:
                pipeline.incr(key)
            assert pipeline.execute() == [number for number in range(first, first + 10) for _ in keys]
            if moves.done():
                break
        moves.result()
