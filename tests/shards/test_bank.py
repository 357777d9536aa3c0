"""A bank keeps its exact total while its cluster grows, loses a region, shrinks, and is restored to a chosen second."""

import math
import random
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import redis
from harness import wait_until
from restoring import Node, Nodes, utc
from test_restore_shards import (
    AP,
    EU,
    US,
    add_spares,
    archiving,
    covered,
    destroy,
    restore,
    slots,
)

ACCOUNTS, OPENING = range(12), 1000
BALANCES = [f"bank:{{{account}}}" for account in ACCOUNTS]
# Each account lists its transfers as `id source target amount`.
STATEMENTS = [f"{balance}:statement" for balance in BALANCES]
TRANSFER = """
redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) - ARGV[2])
redis.call('SET', KEYS[2], redis.call('GET', KEYS[2]) + ARGV[2])
redis.call('SADD', KEYS[3], ARGV[1])
redis.call('SADD', KEYS[4], ARGV[1])
"""


class Bank:
    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = nodes
        # For each transfer, when it was sent and when it was acknowledged.
        self.sent: dict[str, float] = {}
        self.acknowledged: dict[str, float] = {}
        self.errors: list[str] = []

    def transfer(self) -> None:
        (source, target), amount = random.sample(ACCOUNTS, 2), random.randint(1, 99)
        line, client = f"{uuid4().hex} {source} {target} {amount}", random.choice(self.nodes).redis
        keys = [BALANCES[source], BALANCES[target], STATEMENTS[source], STATEMENTS[target]]
        self.sent[line] = time.time()
        if amount % 2:
            client.eval(TRANSFER, 4, *keys, line, amount)
        else:
            with client.pipeline() as transaction:
                transaction.watch(*keys[:2])
                before = [int(transaction.get(key)) for key in keys[:2]]
                transaction.multi()
                transaction.mset({keys[0]: before[0] - amount, keys[1]: before[1] + amount})
                transaction.sadd(keys[2], line).sadd(keys[3], line).execute()
        self.acknowledged[line] = time.time()

    def audit(self, as_of: float = math.inf) -> bool:
        """Reads all accounts in one transaction. They must have exactly the transfers up to now, or up to `as_of`."""
        required = {line for line, at in self.acknowledged.copy().items() if at < as_of}
        transaction = random.choice(self.nodes).redis.pipeline().mget(BALANCES)
        for key in STATEMENTS:
            transaction.smembers(key)
        balances, *statements = transaction.execute()
        assert sum(map(int, balances)) == OPENING * len(ACCOUNTS)
        lines, expected = set().union(*statements), [OPENING] * len(ACCOUNTS)
        for line in lines:
            source, target, amount = map(int, line.split()[1:])
            assert line in statements[source] and line in statements[target], "a transfer is half applied"
            assert self.sent[line] < as_of + 0.001, "a transfer is from after the chosen time"
            expected[source] -= amount
            expected[target] += amount
        assert (list(map(int, balances)), required - lines) == (expected, set())
        return True

    def carries_on(self) -> None:
        goal = len(self.acknowledged) + 20

        def has_progressed() -> bool:
            if len(self.acknowledged) < goal:
                raise OSError(self.errors[-3:])
            return True

        wait_until(has_progressed, "further transfers")
        wait_until(self.audit, "an audit")

    @contextmanager
    def open(self) -> Iterator[None]:
        stop = threading.Event()

        def repeat(action: Callable[[], object], pause_s: float) -> None:
            while not stop.wait(pause_s):
                try:
                    action()
                except redis.RedisError as error:
                    self.errors.append(repr(error))

        with ThreadPoolExecutor(4) as pool:
            clients = [pool.submit(repeat, self.transfer, 0.05) for _ in range(3)] + [pool.submit(repeat, self.audit, 1)]
            try:
                yield
            finally:
                stop.set()
        for client in clients:
            client.result()


def test_the_total_stays_exact_from_one_shard_to_three_to_two_and_through_a_restore(nodes: Nodes, tmp_path: Path) -> None:
    first = archiving(nodes.init(US), archive := tmp_path / "archive").start()
    bank = Bank([first, *(archiving(nodes.join(first, region), archive).start() for region in (EU, AP))])
    first.cli("table", "create", "bank", "--preset", "external", "--home", EU)
    wait_until(lambda: first.redis.mset(dict.fromkeys(BALANCES, OPENING)), "the accounts are opened")
    with bank.open():
        add_spares(nodes, first, archive, *(US, EU, AP) * 2)
        for command in ("add", "add", "rebalance"):
            bank.carries_on()
            first.cli("shard", command)
        assert len(slots(first)) == 3
        bank.nodes = list(nodes.all)
        bank.carries_on()

        home = [node for node in nodes.all if node.region == EU]
        for node in home:
            node.stop(is_crash=True)
        bank.carries_on()
        for node in home:
            node.spawn()
        wait_until(lambda: all(node.redis.mget(BALANCES) for node in home), "the region is back")

        first.cli("shard", "remove", 1)
        layout = slots(first)
        assert len(layout) == 2
        bank.carries_on()
        second = math.ceil(covered(archive, EU, AP) / 1000)
        wait_until(lambda: time.time() > second, "the chosen second")
        bank.carries_on()
        covered(archive, EU, AP)
        destroy(nodes)

    restored, plan = restore(nodes, archive, "--to-time", utc(second * 1000))
    assert slots(restored) == layout
    for node in (machines := nodes.all[-1 - len(plan["spares"]) :]):
        bank.nodes = [node]
        wait_until(lambda: bank.audit(as_of=second), "an audit of the restored bank")
    bank.nodes, bank.acknowledged = machines, {line: at for line, at in bank.acknowledged.items() if at < second}
    with bank.open():
        bank.carries_on()
