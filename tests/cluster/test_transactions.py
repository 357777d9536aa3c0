"""Transactions over several primaries, through real clients."""

import random
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
import redis
from harness import Cluster, wait_until

TRANSFER = """
if tonumber(redis.call('GET', KEYS[1]) or 0) < tonumber(ARGV[1]) then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1]); redis.call('INCRBY', KEYS[2], ARGV[1]); return 1
"""


def open_accounts(cluster: Cluster, each: int = 1) -> list[str]:
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)")
    keys = [f"accounts:{region}:{number}" for region in cluster.regions for number in range(each)]
    wait_until(lambda: cluster.redis(cluster.regions[0]).mset(dict.fromkeys(keys, 100)), "the table accepts writes")
    return keys


def transfer(client: redis.Redis, source: str, target: str, amount: int) -> list[int]:
    return client.pipeline().decrby(source, amount).incrby(target, amount).execute()


def total(client: redis.Redis, keys: list[str]) -> int:
    return sum(map(int, client.mget(keys)))


def test_every_form_spans_primaries_from_every_region(cluster: Cluster) -> None:
    keys = ann, bob, eve = open_accounts(cluster)
    for count, region in enumerate(cluster.regions, 1):
        client = cluster.redis(region)
        assert transfer(client, ann, bob, 10) == [100 - 10 * count, 110]
        assert client.eval(TRANSFER, 2, bob, eve, 10) == 1
        assert client.eval(TRANSFER, 2, bob, eve, 1000) == 0
        assert client.mget(keys) == [str(100 - 10 * count), "100", str(100 + 10 * count)]

    client, other = cluster.redis("ap-northeast"), cluster.redis("eu-west")
    client.hset("cart:1", "apple", 2)
    cluster.wait_converged()
    assert client.pipeline().decrby(ann, 5).delete("cart:1").execute() == [65, 1]
    once = ["WITH", "ID", "move-1", "RENAME", ann, "accounts:eu-west:ann"]
    assert [node.execute_command(*once) for node in (client, other)] == ["OK", "OK"]
    with client.pipeline() as watching, pytest.raises(redis.WatchError):
        watching.watch(bob)
        other.incr(bob)
        watching.multi()
        watching.incr(eve).execute()
    assert client.mget(ann, "accounts:eu-west:ann", eve) == [None, "65", "130"]


@contextmanager
def transfers(cluster: Cluster, nodes: list[str], keys: list[str]) -> Iterator[Callable[[], None]]:
    """Runs transfers and audits. Yields a function that waits for further transfers. No client may see an error."""
    done, errors, stop = [0], [], threading.Event()

    def work(node: str, seed: int) -> None:
        client, chance = cluster.redis(node), random.Random(seed)
        try:
            while not stop.is_set():
                transfer(client, *chance.sample(keys, 2), chance.randint(1, 9))
                done[0] += 1
                if chance.random() < 0.2:
                    assert total(client, keys) == 100 * len(keys)
        except (redis.RedisError, AssertionError) as error:
            errors.append(error)

    def wait_for_more() -> None:
        wanted = done[0] + 10
        wait_until(lambda: errors or done[0] >= wanted, "transfers continue")
        assert not errors

    workers = [threading.Thread(target=work, args=(node, seed)) for seed, node in enumerate(nodes * 2)]
    for worker in workers:
        worker.start()
    try:
        yield wait_for_more
    finally:
        stop.set()
        for worker in workers:
            worker.join()
    assert not errors


def test_transfers_continue_while_a_region_fails_and_returns(cluster: Cluster) -> None:
    keys = open_accounts(cluster, each=4)
    with transfers(cluster, ["us-east", "ap-northeast"], keys) as wait_for_more:
        wait_for_more()
        cluster.fault("kill", "eu-west")
        wait_for_more()
        cluster.fault("start", "eu-west")
        wait_for_more()
    for region in cluster.regions:
        wait_until(lambda region=region: total(cluster.redis(region), keys) == 1200, f"{region} has the total")
