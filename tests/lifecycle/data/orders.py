"""Unrestricted hashes. Each customer has enough orders to be a group of a report."""

import tables
from context import Run
from model import Record, Table

from .kind import Kind

ORDERS_PER_CUSTOMER = 5


class Orders(Kind):
    def create(self, run: Run) -> None:
        tables.create(run, "orders", Table())

    def write(self, run: Run) -> None:
        customer = run.new_canary("orders")
        for _ in range(ORDERS_PER_CUSTOMER):
            key = f"orders:{next(run.numbers)}"
            run.write(key, ("HSET", key, "customer", customer), Record(("HGET", key, "customer"), customer, customer))
