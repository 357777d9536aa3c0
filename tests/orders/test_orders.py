"""A shop takes orders in three regions while its home region fails, is replaced, returns and becomes the home again."""

import time
from collections import Counter
from contextlib import suppress
from typing import Any

import pytest
from customers import STOCK, Customers
from harness import Cluster, wait_converged, wait_until
from harness.clients import call
from orders import TABLES

OPERATOR, HOME = "us-east", "eu-west"
STOCK_KEYS = {f"orders:stock:{article}": article for article in STOCK}
# In each region, between two faults.
ORDERS_MIN = 6
# The old primary may have no discarded writes, so the wait for its list may end without a result.
LISTED_S_MAX = 15


def test_no_order_is_lost_or_numbered_twice(cluster: Cluster, pytestconfig: pytest.Config) -> None:
    for table, dials in TABLES.items():
        cluster.create_table(table, *dials)
    cluster.redis(HOME).mset({key: STOCK[article] for key, article in STOCK_KEYS.items()})
    with Customers(cluster) as customers:
        wait_for_orders(cluster, customers)
        for _ in range(pytestconfig.getoption("days")):
            lose_the_home(cluster, customers)
            wait_for_orders(cluster, customers)
            restart_the_home(cluster)
            move_back(cluster, customers)
            wait_for_orders(cluster, customers)
    assert not customers.errors()
    numbers = [order.number for order in customers.orders()]
    assert len(numbers) == len(set(numbers))
    wait_converged(cluster)
    # The home may have listed some writes only after the last replay.
    cluster.run("stranded", "replay", node=HOME)
    wait_converged(cluster)
    for region in cluster.regions:
        assert_books_balance(cluster, region, customers)
    assert not cluster.logged_errors()


def wait_for_orders(cluster: Cluster, customers: Customers) -> None:
    since = time.monotonic()

    def all_regions_sell() -> bool:
        assert not [customer.error for customer in customers.all if customer.error]
        counts = Counter(order.region for order in customers.orders(since))
        return all(counts[region] >= ORDERS_MIN for region in cluster.regions)

    wait_until(all_regions_sell, "customers of every region order")


def lose_the_home(cluster: Cluster, customers: Customers) -> None:
    at_risk = cluster.json("rpo", HOME, node=HOME)["regions"][0]
    assert at_risk["known"]
    lost = time.monotonic()
    cluster.fault("kill", HOME)
    first = wait_until(lambda: customers.orders(lost), "the shop sells again")[0]
    print(f"{at_risk['writes']} writes were at risk; the first order took {first.ended - lost:.2f} s after the kill")


def restart_the_home(cluster: Cluster) -> None:
    """The old primary lists its discarded writes. The list still has those that earlier replays have skipped."""

    def stranded() -> list[Any]:
        return cluster.json("stranded", "list", node=OPERATOR)["writes"]

    def applied(region: str) -> dict[str, int]:
        return cluster.status(region)["applied"]

    skipped = stranded()
    cluster.fault("start", HOME)
    vector = applied(OPERATOR).items()
    wait_until(lambda: all(applied(HOME).get(replica, 0) >= seq for replica, seq in vector), "the home catches up")
    with suppress(AssertionError):
        wait_until(lambda: any(write not in skipped for write in stranded()), "writes are listed", LISTED_S_MAX)
    print(cluster.cli("stranded", "replay", node=OPERATOR))
    # The old primary refuses local reads of the keys that it has rolled back, until it has fetched them.
    wait_until(lambda: call(cluster, HOME, "MGET", *STOCK_KEYS), "the home serves the whole stock")


def move_back(cluster: Cluster, customers: Customers) -> None:
    """A planned move costs a pause, and no customer sees an error."""
    for table in TABLES:
        before = Counter(customers.repeated())
        cluster.cli("home", "move", table, "--to", HOME, node=OPERATOR)
        assert not Counter(customers.repeated()) - before


def assert_books_balance(cluster: Cluster, region: str, customers: Customers) -> None:
    """The region has exactly the acknowledged orders. Each took one article from the stock, and each view counts once."""
    with cluster.redis(region) as client, client.pipeline(transaction=False) as pipeline:
        for number in range(1, int(client.get("orders:last")) + 1):
            pipeline.hmget(f"orders:{number}", "article", "customer")
        written = {number: tuple(order) for number, order in enumerate(pipeline.execute(), 1) if any(order)}
        stock = dict(zip(STOCK, map(int, client.mget(list(STOCK_KEYS))), strict=True))
        views = Counter({article: int(client.get(f"views:{article}") or 0) for article in STOCK})
    assert written == {order.number: (order.article, order.customer) for order in customers.orders()}, region
    sold = Counter(article for article, _ in written.values())
    assert stock == {article: count - sold[article] for article, count in STOCK.items()}, region
    assert min(stock.values()) >= 0, region
    assert views == customers.views(), region
