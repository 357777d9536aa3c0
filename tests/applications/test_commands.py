"""The scripts, transactions and messages that the libraries are built on, sent from another region than the home."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from faults import EAST, HOME, WEST
from harness import Cluster
from harness.clients import Session, call, error, wait_reply

# Programs find out in this way how many values a script may pass on at once. Redis takes fewer than 8,000.
TOO_MANY = """
local many = {}
for number = 1, 8000 do many[number] = 0 end
return pcall(function() return unpack(many) end) and 'taken' or 'refused'
"""
TRANSFER = """
local left = tonumber(redis.call('GET', KEYS[1]) or '0') - tonumber(ARGV[1])
if left < 0 then return redis.error_reply('SHORT there are ' .. (left + ARGV[1])) end
redis.call('SET', KEYS[1], left)
return redis.call('INCRBY', KEYS[2], ARGV[1])
"""
# The reader takes a round trip to the home for each one.
MESSAGES = 100
# Longer than a primary's lease, and much shorter than the table's timeout.
PARTITION_S = 1.5


def test_a_script_is_one_write(cluster: Cluster) -> None:
    call(cluster, HOME, "SET", "bank:a", 100)
    assert call(cluster, WEST, "GET", "bank:a") == "100"
    with Session(cluster, WEST) as session:
        transfer = session.redis.register_script(TRANSFER)
        assert [transfer(keys=["bank:a", "bank:b"], args=[30]) for _ in range(3)] == [30, 60, 90]
        assert session.error("EVAL", TRANSFER, 2, "bank:a", "bank:b", 30).startswith("SHORT ")
    wait_reply(cluster, cluster.regions, ["10", "90"], "MGET", "bank:a", "bank:b")
    assert call(cluster, EAST, "EVAL", TOO_MANY, 0) == "refused"
    endless = "redis.call('SET', KEYS[1], 'x') while true do end"
    assert "its writes were not applied" in error(cluster, EAST, "EVAL", endless, 1, "plain")
    assert call(cluster, EAST, "GET", "plain") is None


def test_a_watched_key_that_the_home_sets_and_deletes_aborts_a_distant_transaction(cluster: Cluster) -> None:
    with cluster.redis(WEST) as distant, cluster.redis(HOME) as near:
        for key in (f"watched:{turn}" for turn in range(10)):
            with distant.pipeline() as transaction:
                transaction.watch(key)
                assert not transaction.exists(key)
                near.pipeline(transaction=False).set(key, "begun").delete(key).execute()
                transaction.multi()
                transaction.set("watched:mine", key)
                with pytest.raises(redis.WatchError):
                    transaction.execute()


def test_messages_arrive_in_order_and_after_the_writes_before_them(cluster: Cluster) -> None:
    with cluster.redis(EAST) as reader, reader.pubsub() as subscription, Session(cluster, WEST) as writer:
        subscription.psubscribe("do*")
        assert subscription.get_message(timeout=90)["type"] == "psubscribe"

        def listen() -> None:
            for number in map(str, range(MESSAGES)):
                assert subscription.get_message(timeout=90)["data"] == number
                assert reader.get(f"result:{number}") == number

        with ThreadPoolExecutor() as pool:
            listening = pool.submit(listen)
            pipeline = writer.redis.pipeline(transaction=False)
            for number in range(MESSAGES):
                pipeline.set(f"result:{number}", number).publish("done", number)
            pipeline.execute()
            listening.result()


def test_writes_and_transactions_wait_while_their_home_is_briefly_isolated(cluster: Cluster) -> None:
    cluster.create_table("waits", "--preset", "active-passive", "--home", HOME, "--ack-timeout-ms", "10000")
    is_healed = threading.Event()

    def write(*commands: tuple[str, ...]) -> None:
        with Session(cluster, HOME) as session:
            while not is_healed.wait(0.05):
                for command in commands:
                    session.call(*command)

    with ThreadPoolExecutor() as pool:
        single = pool.submit(write, ("INCR", "waits:single"))
        transactions = pool.submit(write, ("MULTI",), ("INCR", "waits:transactions"), ("EXEC",))
        try:
            cluster.fault("cut", HOME)
            time.sleep(PARTITION_S)
            cluster.fault("heal")
        finally:
            is_healed.set()
    single.result()
    transactions.result()
