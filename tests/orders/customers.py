"""Customers of all regions, who look at articles and order some; each remembers what the shop told."""

import random
import threading
import time
from collections import Counter
from dataclasses import dataclass
from typing import Self

from harness import Cluster
from orders import Shop


@dataclass(frozen=True)
class Order:
    """What a customer was told."""

    number: int
    article: str
    customer: str
    region: str
    begun: float
    ended: float


class Customer(threading.Thread):
    """Orders one article after the other until the shop closes."""

    def __init__(self, name: str, region: str, shop: Shop) -> None:
        super().__init__(name=name, daemon=True)
        self.region, self.shop = region, shop
        self.closed = threading.Event()
        self.orders: list[Order] = []
        self.views: Counter[str] = Counter()
        self.error = ""

    def run(self) -> None:
        try:
            while not self.closed.is_set():
                self.visit(f"{self.name}:{self.views.total()}")
                self.closed.wait(random.uniform(0, THINKING_S_MAX))
        except Exception as error:  # noqa: BLE001 - the test reports any error
            self.error = f"{self.name} heard {type(error).__name__}: {error}"

    def visit(self, visit: str) -> None:
        article = random.choice(list(STOCK))
        self.shop.view(visit, article)
        self.views[article] += 1
        begun = time.monotonic()
        number = self.shop.order(visit, article, self.name)
        if number is not None:
            self.orders.append(Order(number, article, self.name, self.region, begun, time.monotonic()))


class Customers:
    """All of them; they leave with the `with` block."""

    def __init__(self, cluster: Cluster) -> None:
        self.all: list[Customer] = []
        for region in cluster.regions:
            others = [cluster.resp_port(other) for other in cluster.regions if other != region]
            for number in range(CUSTOMERS):
                shop = Shop([cluster.resp_port(region), *others])
                self.all.append(Customer(f"{region}-{number}", region, shop))

    def __enter__(self) -> Self:
        for customer in self.all:
            customer.start()
        return self

    def __exit__(self, *_: object) -> None:
        for customer in self.all:
            customer.closed.set()
        for customer in self.all:
            customer.join(timeout=TIMEOUT_S)

    def orders(self, since: float = 0) -> list[Order]:
        """Those that were begun at this time or later, in the order in which their customers heard of them."""
        orders = [order for customer in self.all for order in list(customer.orders) if order.begun >= since]
        return sorted(orders, key=lambda order: order.ended)

    def views(self) -> Counter[str]:
        return sum((customer.views for customer in self.all), Counter())

    def repeated(self) -> list[str]:
        """The reason of each request that was made again."""
        return [reason for customer in self.all for reason in list(customer.shop.repeated)]

    def errors(self) -> list[str]:
        """Also of those who still wait for an answer."""
        return [customer.error or f"{customer.name} still waits" for customer in self.all if customer.error or customer.is_alive()]


# In each region.
CUSTOMERS = 4
THINKING_S_MAX = 0.1
TIMEOUT_S = 60
# The last article is soon sold out.
STOCK = {f"tea-{number}": 10_000 for number in range(20)} | {"teapot": 5}
