"""`Run` is what every step, kind of data and check gets: the cluster, the model, randomness and a client."""

import itertools
import random
import re
import time
from collections.abc import Sequence
from contextlib import ExitStack
from typing import Any
from uuid import uuid4

import redis
from deployment import Deployment
from model import Canary, Command, Model, Record, Table
from server import Server

CANARY = re.compile("Cnry[0-9a-f]{12}")


class Run:
    def __init__(self, cluster: Deployment) -> None:
        self.cluster, self.shell, self.until, self.model = cluster, cluster.shell, cluster.shell.until, Model()
        # Replaced before each step. Never draw from it in a retry loop or a thread, or the seed would not reproduce.
        self.random = random.Random(0)
        # The same for SQL, so that its choices do not change a seed's other ones.
        self.sql_random = random.Random(0)
        # Closing it heals all faults.
        self.faults = ExitStack()
        # For names of keys. The same rule applies.
        self.numbers = itertools.count(1)
        # The time at which each active alarm was first seen, by node and id.
        self.alarms_seen: dict[tuple[str, str], float] = {}
        self.is_from_previous_release = False
        # The times of the requests that failed during a fault, or because a restored table had no primary yet.
        self.expected_failures: list[float] = []
        # The consumer of each shard's change feed, and of all shards'. Like a real one, it keeps its cursor through a restore.
        self.consumers: dict[str, Any] = {}

    def reseed(self, seed: str) -> None:
        self.random, self.sql_random = random.Random(seed), random.Random(f"{seed} sql")

    def new_canary(self, table: str) -> str:
        text = f"Cnry{self.random.getrandbits(48):012x}"
        self.model.canaries[text] = Canary(table)
        return text

    def add_restore_point(self, **source: Any) -> None:
        layout = {"regions": self.cluster.regions, "shards": self.cluster.shards}
        self.model.add_restore_point(**layout, **source)

    def nodes_for(self, key: str) -> list[Server]:
        """The nodes that must serve a key under the present faults."""
        return self.nodes_for_table(self.model.table_of(key), self.cluster.shard_of(key))

    def nodes_for_table(self, table: Table, shard: int) -> list[Server]:
        nodes = self.cluster.serving
        if not self.cluster.is_healthy:
            # A primary with a wrong clock refuses writes but keeps its lease.
            has_wrong_clock = any(node.fault == "clock" for node in self.cluster.nodes)
            if (table.home or table.follows) and (has_wrong_clock or not self.has_majority_commits(table)):
                return []
            nodes = [node for node in nodes if node.shard == shard]
        return [node for node in nodes if table.allows(node.region)]

    def has_majority_commits(self, table: Table) -> bool:
        return table.is_consensus or (table.follows and sum(map(table.allows, self.cluster.regions)) >= 3)

    def send(self, node: Server, commands: Sequence[Command], user: str | None = None) -> list[Any]:
        """Sends a pipeline, and inspects every reply. An error reply is returned as a `ResponseError`."""
        credentials = {"username": user, "password": password_of(user)} if user else {}
        connection = redis.Connection("127.0.0.1", node.port, decode_responses=True, socket_timeout=30, **credentials)
        connection.lib_name = connection.lib_version = None
        replies, was_healthy = [], self.cluster.is_healthy
        try:
            connection.send_packed_command(connection.pack_commands(commands))
            for command in commands:
                try:
                    replies.append(connection.read_response())
                except redis.ResponseError as error:
                    replies.append(error)
                    if not (was_healthy and self.cluster.is_healthy) or "was restored from a backup" in str(error):
                        self.expected_failures.append(time.monotonic())
                self.inspect(replies[-1], command, node, user)
        finally:
            connection.disconnect()
        return replies

    def inspect(self, reply: object, request: object, node: Server, user: str | None = None) -> None:
        for canary in CANARY.findall(str(reply)):
            problem = self.model.reply_problem(canary, node.region, user)
            assert not problem, f"{node} answers {request} with the canary {canary}, but {problem}"

    def execute(self, node: Server, command: Command, request_id: str | None = None) -> Any:
        """Retries a write with one request id until the node acknowledges it. Returns the reply."""
        with_id, replies = ("WITH", "ID", request_id or self.new_id(), *command), []

        # The purge after a narrower placement comes at a time of its own, and empties the replies of earlier scripts.
        is_restricted = any(table.placement for table in self.model.tables.values())
        may_be_purged = with_id[2] in self.model.purged_requests or bool(request_id and command[0] == "EVAL" and is_restricted)

        def error() -> Any:
            replies[:] = self.send(node, [with_id])
            is_withheld = may_be_purged and "applied already" in str(replies[0])
            return isinstance(replies[0], redis.ResponseError) and not is_withheld and str(replies[0])

        self.until(f"{node} acknowledges {command}", error)
        return replies[0]

    def write(self, key: str, command: Command, result: Record) -> None:
        """Writes a key at a random node and updates the model. Does nothing if the faults make the key unavailable."""
        if nodes := self.nodes_for(key):
            result.last_write = (self.new_id(), command)
            self.execute(self.random.choice(nodes), command, result.last_write[0])
            self.model.records[key] = result

    def new_id(self) -> str:
        return uuid4().hex


def password_of(user: str) -> str:
    return f"password-of-{user}"
