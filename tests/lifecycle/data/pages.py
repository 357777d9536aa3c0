"""Hashes in a cache table that is too small for them, and a consumer of its feed that takes a few events at a time."""

import json
from dataclasses import dataclass, field

import redis
import tables
from context import Run
from deployment import SLOTS
from model import TAGS, Table
from redis.crc import key_slot
from server import Server

from .kind import Kind

FIELDS = {"head": "h" * 9000, "body": "b" * 9000}
BATCH = 5


@dataclass
class Consumer:
    cursor: str | None = None
    keys: set[str] = field(default_factory=set)

    def catch_up(self, nodes: list[Server], options: str) -> None:
        """Takes each batch from the next node."""
        for turn in range(1000):
            start = f"cursor={self.cursor}" if self.cursor else "snapshot"
            status, body = nodes[turn % len(nodes)].http("GET", f"/v1/tables/pages/changes?{options}&{start}")
            if status != 200:
                self.on_problem(body)
            for block in body.strip().split("\n\n")[:BATCH]:
                lines = dict(line.split(": ", 1) for line in block.splitlines())
                self.apply(event := json.loads(lines["data"]))
                self.cursor = lines["id"]
                if event["event"] == "caught_up":
                    return
        raise AssertionError("the feed of pages never catches up")

    def apply(self, event: dict) -> None:
        if event["event"] == "problem":
            self.on_problem(event)
        elif event["event"] == "snapshot_begin":
            slots = event.get("slots", [(0, SLOTS)])
            self.keys = {key for key in self.keys if not any(a <= key_slot(key.encode()) <= b for a, b in slots)}
        elif event["event"] == "record":
            (self.keys.discard if event["type"] == "none" else self.keys.add)(event["key"])

    def on_problem(self, problem: dict) -> None:
        if problem["code"] in ("cursor_expired", "bad_cursor"):
            self.cursor = None
        raise OSError(problem)


class Pages(Kind):
    """Any page may be missing, so the model has none."""

    def create(self, run: Run) -> None:
        tables.create(run, "pages", Table(), "--cache", "lru(64KiB)")

    def write(self, run: Run) -> None:
        for tag in TAGS:
            key = f"pages:{tag}:{next(run.numbers)}"
            if nodes := run.nodes_for(key):
                run.execute(run.random.choice(nodes), ("HSET", key, *(word for it in FIELDS.items() for word in it)))

    def check(self, run: Run) -> None:
        if run.cluster.is_healthy:
            run.until("the feed's copy has exactly the cached pages, and they are whole", lambda: self.problem(run))

    def problem(self, run: Run) -> object:
        copied: set[str] = set()
        for shard in run.cluster.shards:
            consumer = run.consumers.setdefault(str(shard), Consumer())
            options = "follow=false" + (f"&shard={shard}" if len(run.cluster.shards) > 1 else "")
            consumer.catch_up(run.cluster.select(shard=shard), options)
            copied |= consumer.keys
        merged = run.consumers.setdefault("all", Consumer())
        merged.catch_up(run.cluster.nodes, "follow=false&all_shards")
        if merged.keys != copied:
            return f"the feed over all shards gives {merged.keys}, and those of the shards {copied}"
        for node in run.cluster.nodes:
            keys, *lengths = run.send(node, [("KEYS", "pages:*"), *(("HLEN", key) for key in copied)])
            if isinstance(keys, redis.ResponseError) or set(keys) != copied or set(lengths) - {len(FIELDS)}:
                return f"{node} has {keys} with {lengths} fields, and the copy {copied}"
        return None
