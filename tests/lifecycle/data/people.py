"""Hashes that must stay in the EU, with one global field. A script writes each and returns all its fields."""

import tables
from context import Run
from model import Record, Table

from .kind import Kind

SIGN_UP = "redis.call('HSET', KEYS[1], 'address', ARGV[1], 'plan', 'free') return redis.call('HGETALL', KEYS[1])"


class People(Kind):
    def create(self, run: Run) -> None:
        table = Table(tables.random_placement(run, "eu-"))
        tables.create(run, "people", table, "--within", "eu", "--global-fields", "plan")

    def write(self, run: Run) -> None:
        key, address = f"people:{next(run.numbers)}", run.new_canary("people")
        record = Record(("HMGET", key, "address", "plan"), [address, "free"], address)
        record.idempotent_write = ("HSET", key, "plan", "free")
        run.write(key, ("EVAL", SIGN_UP, 1, key, address), record)

    def check(self, run: Run) -> None:
        """Every region has the global field of each person, and of nobody who was erased."""
        records = {key: record for key, record in run.model.records.items() if key.startswith("people:")}
        expected = {key: "free" if record.canary else None for key, record in records.items()}

        def differences() -> list[str]:
            found = []
            for node in run.cluster.nodes:
                plans = dict(zip(records, run.send(node, [("HGET", key, "plan") for key in records]), strict=True))
                found += [f"{node} has {plan!r} in {key}" for key, plan in plans.items() if plan != expected[key]]
            return found

        if run.cluster.is_healthy:
            run.until("every region has the global fields", differences)
