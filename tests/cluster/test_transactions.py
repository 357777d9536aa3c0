"""Transactions over several primaries, through real clients."""

import itertools
import random
import re
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import pytest
import redis
from harness import Cluster, wait_until

TRANSFER = """
if tonumber(redis.call('GET', KEYS[1]) or 0) < tonumber(ARGV[1]) then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1]); redis.call('INCRBY', KEYS[2], ARGV[1]); return 1
"""
# No lock wait times out because a failover takes long, as on a slow machine or after a hung disk.
PATIENT = ("--ack-timeout-ms", "10000")


def open_accounts(cluster: Cluster, each: int = 1) -> list[str]:
    cluster.create_table("accounts", "--preset", "external", "--home", "segment(2)", *PATIENT)
    keys = [f"accounts:{region}:{number}" for region in cluster.regions for number in range(each)]
    wait_until(lambda: cluster.redis(cluster.regions[0]).mset(dict.fromkeys(keys, 100)), "the table accepts writes")
    return keys


def open_vault_and_prices(cluster: Cluster, home: str) -> list[str]:
    """Accounts in two tables that have one primary, but differ in `ack`."""
    keys = [f"{table}:{number}" for table in ("vault", "prices") for number in range(8)]
    cluster.create_table("vault", "--preset", "external", "--home", home, *PATIENT)
    cluster.create_table("prices", "--preset", "global", "--home", home, *PATIENT)
    wait_until(lambda: cluster.redis(cluster.regions[0]).mset(dict.fromkeys(keys, 100)), "the tables accept writes")
    return keys


def transfer(client: redis.Redis, source: str, target: str, amount: int) -> list[int]:
    return client.pipeline().decrby(source, amount).incrby(target, amount).execute()


def total(client: redis.Redis, keys: list[str]) -> int:
    return sum(map(int, client.mget(keys)))


def assert_totals(cluster: Cluster, keys: list[str]) -> None:
    """Every region has the total, and the same number of keys. A retry after a failover leaves a hidden key."""
    clients = [cluster.redis(region) for region in cluster.regions]
    wait_until(lambda: all(total(client, keys) == 100 * len(keys) for client in clients), "every region has the total")
    wait_until(lambda: len({client.dbsize() for client in clients}) == 1, "the regions count the same keys")
    assert len(clients[0].keys()) == len(keys)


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


def test_a_retry_gets_its_reply_after_the_table_has_stopped_allowing_transactions(cluster: Cluster) -> None:
    ann, _, _ = open_accounts(cluster)

    def check_out(region: str, request_id: str) -> list[int]:
        transaction = cluster.redis(region).pipeline().execute_command("WITH", "ID", request_id, "DECR", ann)
        return transaction.rpush("orders", request_id).execute()

    assert check_out("eu-west", "first") == [99, 1]
    cluster.cli("table", "alter", "accounts", "--writers", "home", "--failover", "manual", "--ack", "majority")
    cluster.wait_converged()
    for region in cluster.regions:
        with pytest.raises(redis.ResponseError, match="CROSSHOME"):
            check_out(region, "second")
        assert check_out(region, "first") == [99, 1]
    cluster.wait_converged()
    assert cluster.redis("us-east").get(ann) == "99"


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


@pytest.mark.short
def test_transfers_continue_while_a_region_fails_and_returns(cluster: Cluster) -> None:
    keys = open_accounts(cluster, each=4)
    with transfers(cluster, ["us-east", "ap-northeast"], keys) as wait_for_more:
        wait_for_more()
        cluster.fault("kill", "eu-west")
        wait_for_more()
        cluster.fault("start", "eu-west")
        wait_for_more()
    assert_totals(cluster, keys)


def test_transfers_continue_through_moves_restarts_and_policy_changes(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(nodes_per_region=2)
    keys = [*open_accounts(cluster, each=2), "vault:0", "vault:1"]
    cluster.create_table("vault", "--preset", "external", "--home", "eu-west")
    wait_until(lambda: cluster.redis("us-east").mset({"vault:0": 100, "vault:1": 100}), "the table accepts writes")
    with transfers(cluster, ["us-east/2", "ap-northeast/2"], keys) as wait_for_more:
        for change in (
            lambda: cluster.cli("home", "move", "vault", "--to", "ap-northeast"),
            lambda: cluster.cli("home", "move", "vault", "--to", "us-east"),
            lambda: cluster.terminate("eu-west/1"),
            lambda: cluster.fault("start", "eu-west/1"),
            lambda: cluster.cli("table", "alter", "vault", "--preset", "global"),
            lambda: cluster.fault("kill", "us-east/1"),
        ):
            wait_for_more()
            change()
        wait_for_more()
    assert total(cluster.redis("eu-west/2"), keys) == 800


def test_transfers_continue_while_their_tables_follow_the_writes(cluster: Cluster) -> None:
    keys = open_vault_and_prices(cluster, "auto(5s)")
    with transfers(cluster, ["eu-west"] * 2, keys) as wait_for_more:
        for table in "vault", "prices":
            shown = partial(cluster.cli, "table", "show", table)
            wait_until(lambda shown=shown: "followed the writes" in shown(), f"{table} moves", timeout_s=60)
        wait_for_more()
    assert_totals(cluster, keys)


def test_locks_and_reads_do_not_count_towards_a_new_home(cluster: Cluster) -> None:
    keys, reader = open_vault_and_prices(cluster, "auto(20s)"), cluster.redis("ap-northeast")

    def share_after_the_first_period() -> str | None:
        assert total(reader, keys) == 100 * len(keys) and not reader.setnx(keys[0], 0)
        found = re.search(r"eu-west has (\d+)% of the writes; the home moves there in (12|8|4) s", cluster.cli("table", "show", "vault"))
        return found and found[1]

    with transfers(cluster, ["eu-west"] * 2, keys):
        assert wait_until(share_after_the_first_period, "eu-west leads") == "100"


def test_transfers_between_different_tables_of_one_primary_survive_its_failure(cluster: Cluster) -> None:
    keys, client = open_vault_and_prices(cluster, "eu-west"), cluster.redis("eu-west")
    assert transfer(client, "vault:0", "prices:0", 1) == [99, 101]
    with pytest.raises(redis.ResponseError, match="non-blocking form"):
        client.blmove("vault:list", "prices:list", 1)
    with transfers(cluster, ["us-east", "ap-northeast"], keys) as wait_for_more:
        wait_for_more()
        cluster.fault("kill", "eu-west")
        wait_for_more()
        cluster.fault("start", "eu-west")
        wait_for_more()
    assert_totals(cluster, keys)


def test_a_transaction_keeps_restricted_keys_within_their_placement(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "us-west", "eu-west", "eu-north"])
    ann, _, bob, _ = open_accounts(cluster)
    cluster.create_table("vault", "--preset", "external", "--home", "eu-west", "--placement", "eu-west,eu-north,us-east")
    client = cluster.redis("us-east")
    assert wait_until(lambda: transfer(client, ann, "vault:secret-name", 1), "the table accepts writes") == [99, 1]
    assert transfer(client, "accounts:us-west:0", "vault:secret-name", 1) == [99, 2]
    with pytest.raises(redis.ResponseError, match="placement excludes us-west"):
        transfer(cluster.redis("us-west"), bob, "vault:secret-name", 1)
    assert cluster.redis("us-west").mget(ann, "accounts:us-west:0") == ["99", "99"]

    def has_name(region: str) -> bool:
        files = (path for path in cluster.directory(region).rglob("*") if path.is_file())
        return any(b"secret-name" in path.read_bytes() for path in files)

    assert has_name("eu-west") and not has_name("us-west")


def test_large_transactions_span_primaries(cluster: Cluster) -> None:
    open_accounts(cluster)
    client = cluster.redis("us-east", socket_timeout=120)
    many = {f"accounts:{region}:many{number}": 1 for region in cluster.regions for number in range(1000)}
    assert client.mset(many) and total(client, list(many)) == len(many)
    for start in range(0, 20_000, 1000):
        client.rpush("accounts:eu-west:history", *(f"{number:0100}" for number in range(start, start + 1000)))
    assert client.rename("accounts:eu-west:history", "accounts:ap-northeast:history")
    assert (client.llen("accounts:ap-northeast:history"), client.exists("accounts:eu-west:history")) == (20_000, 0)
    cluster.wait_converged()


def test_a_transaction_at_the_primary_waits_for_a_readers_lock(cluster: Cluster) -> None:
    ann, bob, _ = open_accounts(cluster)
    writer, balances = cluster.redis("us-east"), itertools.count(101)

    def has_waited() -> bool:
        with ThreadPoolExecutor() as pool:
            reads = pool.submit(lambda: [cluster.redis("eu-west").mget(ann, bob) for _ in range(5)])
            while not reads.done():
                assert writer.pipeline().incr(ann).execute() == [next(balances)]
            assert len(reads.result()) == 5
        return cluster.metric("lightcone_lock_waits_total", "us-east") > 0

    assert any(has_waited() for _ in range(20))
