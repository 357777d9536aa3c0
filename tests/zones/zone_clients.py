"""Clients that know both nodes of their region, and remember what they were told."""

import threading
import time
from collections import Counter
from typing import Self

import redis
from harness import Cluster, wait_until
from harness.waiting import TIMEOUT_S


class Pair:
    """A connection to one node of a region, and the address of its neighbour. A request whose connection breaks is repeated once, there."""

    def __init__(self, cluster: Cluster, nodes: list[str], first: int) -> None:
        self.at = first
        self.clients = [cluster.redis(node, socket_timeout=TIMEOUT_S) for node in nodes]
        # From each broken connection to the neighbour's first answer.
        self.moves_s: list[float] = []
        # Requests that a node may have carried out without an answer.
        self.unanswered = 0

    def ask(self, *words: str | int) -> object:
        """The answer; an error that a node answers with is raised, and so is a second broken connection."""
        try:
            return self.clients[self.at].execute_command(*words)
        except (redis.ConnectionError, redis.TimeoutError):
            broke = time.monotonic()
            self.unanswered += 1
            self.at = 1 - self.at
        try:
            return self.clients[self.at].execute_command(*words)
        except (redis.ConnectionError, redis.TimeoutError):
            self.unanswered += 1
            raise
        finally:
            self.moves_s.append(time.monotonic() - broke)


class Writer(threading.Thread):
    """Writes new keys of a table, and counts in one that all writers share."""

    def __init__(self, pair: Pair, table: str, number: int) -> None:
        super().__init__(name=f"writer {number}", daemon=True)
        self.pair, self.table, self.number = pair, table, number
        self.ending = threading.Event()
        # Keys whose value must be there: acknowledged by both zones, or durable in one when the time was up.
        self.written: list[str] = []
        self.counted = self.maybe_counted = 0
        # Answers by their first word.
        self.answers: Counter[str] = Counter()
        self.replies = 0

    def run(self) -> None:
        step = 0
        while not self.ending.wait(PAUSE_S):
            step += 1
            if step % 4:
                self.write(f"{self.table}:{self.number}:{step}")
            else:
                self.count()

    def write(self, key: str) -> None:
        if self.ask("SET", key, key):
            self.written.append(key)

    def count(self) -> None:
        before = self.pair.unanswered
        self.counted += self.ask("INCR", f"{self.table}:{COUNTER}")
        self.maybe_counted += self.pair.unanswered - before

    def ask(self, *words: str) -> bool:
        """Whether the write stays, by what the client was told."""
        try:
            self.pair.ask(*words)
            answer = "OK"
        except redis.ResponseError as error:
            answer = str(error).split(" ", 1)[0]
        except redis.RedisError as error:
            answer = type(error).__name__
        self.answers[answer] += 1
        self.replies += 1
        return answer in ("OK", "NOACK")


class Bystander(threading.Thread):
    """A client of another region, and how long each of its writes takes."""

    def __init__(self, client: redis.Redis, table: str) -> None:
        super().__init__(name="bystander", daemon=True)
        self.client, self.table = client, table
        self.ending = threading.Event()
        self.took_ms: list[float] = []
        self.errors: list[str] = []

    def run(self) -> None:
        while not self.ending.wait(PAUSE_S):
            start = time.monotonic()
            try:
                self.client.set(f"{self.table}:bystander", len(self.took_ms))
            except redis.RedisError as error:
                self.errors.append(str(error))
            self.took_ms.append((time.monotonic() - start) * 1000)


class Load:
    """Writers in one region and a bystander in another, for the time of a `with` block."""

    def __init__(self, cluster: Cluster, home: list[str], away: str, table: str, bystander_table: str) -> None:
        self.writers = [Writer(Pair(cluster, home, number % 2), table, number) for number in range(WRITERS)]
        self.bystander = Bystander(cluster.redis(away, socket_timeout=TIMEOUT_S), bystander_table)

    def __enter__(self) -> Self:
        for thread in self.threads():
            thread.start()
        return self

    def threads(self) -> list[Writer | Bystander]:
        return [*self.writers, self.bystander]

    def wait_for_replies(self, more: int) -> None:
        """Waits until every client has so many more replies."""

        def counts() -> list[int]:
            return [len(self.bystander.took_ms), *(writer.replies for writer in self.writers)]

        before = counts()
        wait_until(lambda: all(now >= was + more for now, was in zip(counts(), before, strict=True)), "all clients get replies")

    def __exit__(self, *_: object) -> None:
        for thread in self.threads():
            thread.ending.set()
        for thread in self.threads():
            thread.join(timeout=30)

    def written(self) -> list[str]:
        return [key for writer in self.writers for key in writer.written]

    def counts(self) -> tuple[int, int]:
        """The least and the most that the shared counter may hold."""
        least = sum(writer.counted for writer in self.writers)
        return least, least + sum(writer.maybe_counted for writer in self.writers)

    def moves_s(self) -> list[float]:
        return [move for writer in self.writers for move in writer.pair.moves_s]

    def answers(self) -> Counter[str]:
        return sum((writer.answers for writer in self.writers), Counter())


COUNTER = "total"
WRITERS = 4
# Between two requests of a client: servers and clients share the machine's processors.
PAUSE_S = 0.004
