"""Guarantees that need a single primary: exclusive locks, a balance that stays above zero, strong reads and WATCH."""

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
import redis
from harness import Cluster, wait_until
from home_tables import EAST, HOME, REGIONS, WEST, call, converged_count, create

pytestmark = pytest.mark.usefixtures("no_logged_errors")

LOCKS, LOCKS_AT_ONCE = 50, 10
# Longer than the test runs.
LOCK_MS = 600_000
BALANCE, DRAWN = "accounts:balance", "accounts:drawn"
DEPOSIT = 200


def test_exactly_one_region_gets_each_lock(cluster: Cluster) -> None:
    """Regions near the home wait, so that all requests reach the primary at about the same time."""
    create(cluster, "locks")
    delay_s = {region: delay_to_home_s(cluster, region) for region in REGIONS}

    def acquires(lock: int, region: str, together: threading.Barrier) -> bool:
        with cluster.redis(region, single_connection_client=True) as client:
            client.ping()
            together.wait()
            time.sleep(max(delay_s.values()) - delay_s[region] + random.uniform(0, 0.01))
            return bool(client.set(f"locks:{lock}", region, nx=True, px=LOCK_MS))

    def owner_of(lock: int) -> str:
        together = threading.Barrier(len(REGIONS))
        with ThreadPoolExecutor(len(REGIONS)) as clients:
            attempts = {region: clients.submit(acquires, lock, region, together) for region in REGIONS}
        winners = [region for region, attempt in attempts.items() if attempt.result()]
        assert len(winners) == 1, f"lock {lock}"
        return winners[0]

    with ThreadPoolExecutor(LOCKS_AT_ONCE) as rounds:
        owners = list(rounds.map(owner_of, range(LOCKS)))
    keys = [f"locks:{lock}" for lock in range(LOCKS)]
    wait_until(lambda: all(call(cluster, region, "MGET", *keys) == owners for region in REGIONS), "all regions name the same owners")


def delay_to_home_s(cluster: Cluster, region: str) -> float:
    round_trips_s = []
    with cluster.redis(region, single_connection_client=True) as client:
        for _ in range(3):
            begun = time.monotonic()
            client.set(f"locks:way:{region}", "1")
            round_trips_s.append(time.monotonic() - begun)
    return min(round_trips_s) / 2


def test_a_balance_never_falls_below_zero(cluster: Cluster) -> None:
    create(cluster, "accounts")
    call(cluster, HOME, "SET", BALANCE, DEPOSIT)
    assert converged_count(cluster, BALANCE) == DEPOSIT
    drawers = [Drawer(cluster, region) for region in (WEST, EAST, HOME) for _ in range(2)]
    # In sequence first, so that each region succeeds at least once, however slow the machine is.
    for drawer in drawers[::2]:
        drawer.draw(1)
    with ThreadPoolExecutor(len(drawers)) as threads:
        list(threads.map(Drawer.draw_all, drawers))
    drawn = sum(drawer.drawn for drawer in drawers)
    assert min(left for drawer in drawers for left in drawer.left) >= 0
    assert converged_count(cluster, BALANCE) == DEPOSIT - drawn
    assert converged_count(cluster, DRAWN) == drawn


def test_a_strong_read_shows_a_write_of_another_region(cluster: Cluster) -> None:
    create(cluster, "prices")
    for price in range(20):
        writer, reader = random.sample(REGIONS, 2)
        call(cluster, writer, "SET", "prices:tea", price)
        assert call(cluster, reader, "WITH", "READ", "strong", "GET", "prices:tea") == str(price), f"{writer} to {reader}"


def test_watch_notices_a_change_after_the_home_has_moved(cluster: Cluster) -> None:
    create(cluster, "stock")
    create(cluster, "orders", "--home", WEST)
    call(cluster, HOME, "SET", "stock:apple", 1)
    clients = {key: cluster.redis(HOME, single_connection_client=True) for key in ("stock:apple", "orders:apple")}
    for client in clients.values():
        client.execute_command("WATCH", "stock:apple")
    cluster.cli("home", "move", "stock", "--to", WEST, node=HOME)
    call(cluster, WEST, "DECR", "stock:apple")
    wait_until(lambda: call(cluster, HOME, "GET", "stock:apple") == "0", "the last apple is sold")
    for key, client in clients.items():
        client.execute_command("MULTI")
        client.execute_command("DECR", key)
        # The transaction is either aborted or refused.
        with client, suppress(redis.ResponseError):
            assert not client.execute_command("EXEC"), key


class Drawer:
    """A client that withdraws from the account until it is empty."""

    def __init__(self, cluster: Cluster, region: str) -> None:
        self.redis = cluster.redis(region)
        self.drawn = 0
        # The balance after each withdrawal, as the reply showed it.
        self.left: list[int] = []

    def draw_all(self) -> None:
        deadline = time.monotonic() + 120
        while self.draw(random.randint(1, 9)) and time.monotonic() < deadline:
            # Without a pause, clients in the home region would empty the account before the others have read it.
            time.sleep(random.uniform(0.2, 1))

    def draw(self, amount: int) -> bool:
        """Returns whether any money was left. Retries whenever WATCH aborts the transaction."""
        with self.redis.pipeline() as transaction:
            while True:
                transaction.watch(BALANCE)
                found = int(transaction.get(BALANCE))
                if found == 0:
                    return False
                amount = min(amount, found)
                transaction.multi()
                transaction.decrby(BALANCE, amount)
                transaction.incrby(DRAWN, amount)
                try:
                    left, _ = transaction.execute()
                except redis.WatchError:
                    continue
                self.drawn += amount
                self.left.append(left)
                return True
