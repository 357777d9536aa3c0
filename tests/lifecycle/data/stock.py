"""Bounded counters. A healthy cluster must be able to sell all of a stock at any node, and no unit more."""

from dataclasses import dataclass, replace
from typing import Any

import redis
from context import Run
from model import TAGS, Record

from .kind import Kind

KEYS = [f"stock:{tag}" for tag in TAGS]
UNITS = 60


@dataclass
class Units(Record):
    sold: int = 0
    # `Model.retirements` when the stock was last sold out, and so had no frozen share.
    retirements: int = 0

    def problem(self, reply: Any) -> str | None:
        info = dict(zip(reply[::2], reply[1::2], strict=True))
        is_right = (info["reserved"], info["available"]) == (self.sold, UNITS)
        return None if is_right else f"expected {self.sold} reserved and {UNITS} available"


class Stock(Kind):
    def create(self, run: Run) -> None:
        for key in KEYS:
            run.write(key, ("QUOTA.CREATE", key, UNITS), Units(("QUOTA.INFO", key)))

    def write(self, run: Run) -> None:
        if run.cluster.is_healthy:
            for key in KEYS:
                self.sell_out(run, key)
                stock = run.model.records[key]
                restocked = replace(stock, sold=stock.sold + UNITS, retirements=run.model.retirements)
                run.write(key, ("QUOTA.ADD", key, UNITS), restocked)

    def sell_out(self, run: Run, key: str) -> None:
        seller, other = (run.random.choice(run.cluster.nodes) for _ in range(2))
        sale = ("WITH", "ID", run.new_id(), "QUOTA.RESERVE", key, UNITS)

        def refusal() -> str | None:
            if isinstance(reply := run.send(seller, [sale])[0], redis.ResponseError):
                self.recover(run)
                return str(reply)
            return None

        run.until(f"{seller} sells all of {key}", refusal)
        reply = run.send(other, [("QUOTA.RESERVE", key, 1)])[0]
        assert isinstance(reply, redis.ResponseError), f"{other} sells a unit of {key}, which is sold out"

    def recover(self, run: Run) -> None:
        """Writes off retired shares and puts their units back, but only after a step that may retire shares."""
        for key in KEYS:
            if run.model.records[key].retirements < run.model.retirements:
                node = run.cluster.anchor(run.cluster.shard_of(key))
                if units := run.execute(node, ("QUOTA.WRITEOFF", key, "RETIRED")):
                    run.execute(node, ("QUOTA.ADD", key, units))
