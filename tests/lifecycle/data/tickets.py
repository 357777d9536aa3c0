"""Sets in a table with a home and `ack=local`. A failover may discard acknowledged writes, but must list them."""

import random

import tables
from context import Run
from model import TAGS, Members, Table

from .kind import Kind

KEYS = [f"tickets:{tag}" for tag in TAGS]


class Tickets(Kind):
    def create(self, run: Run) -> None:
        # Three nodes in two regions allow `auto`, but a restore creates only one node in each region.
        failover = ("--failover", "auto" if len(run.cluster.regions) >= 3 else "manual")
        tables.create(run, "tickets", Table(home=run.random.choice(run.cluster.regions)), "--ack", "local", *failover)
        run.model.records.update({key: Members(("SMEMBERS", key)) for key in KEYS})

    def background_request(self, run: Run, dice: random.Random) -> None:
        """Also uses nodes with a fault: an isolated primary acknowledges writes until its lease ends."""
        if nodes := run.cluster.nodes:
            key, member = dice.choice(KEYS), f"{dice.getrandbits(40):x}"
            run.model.records[key].attempted.add(member)
            if run.send(dice.choice(nodes), [("SADD", key, member)]) == [1]:
                run.model.records[key].acknowledged.add(member)

    def recover(self, run: Run) -> None:
        for shard in run.cluster.shards:
            node, selector = run.cluster.anchor(shard), ("--shard", shard) if len(run.cluster.shards) > 1 else ()
            if any(alarm.startswith("stranded:tickets") for alarm in node.alarms()):
                node.cli("stranded", "replay", "--table", "tickets", *selector)
