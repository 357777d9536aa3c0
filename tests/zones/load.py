"""Clients that know both nodes of their region, and remember what they were told."""

import threading
import time
from collections import Counter
from dataclasses import dataclass, field

import redis
from clients import Endpoints
from polling import TIMEOUT_S, comes
from redis.backoff import NoBackoff
from redis.retry import Retry


@dataclass(frozen=True)
class Move:
    """A client went on at the neighbour of the node that did not answer any more."""

    left: str
    # From the broken connection to the neighbour's first answer.
    took_s: float


class Pair:
    """A connection to one node of a region, and the address of its neighbour. A request whose connection breaks is repeated once, there."""

    def __init__(self, nodes: list[Endpoints], first: int) -> None:
        self.nodes, self.at = nodes, first
        self.clients = [client(node.region.resp_port) for node in nodes]
        self.moves: list[Move] = []
        # Requests that a node may have carried out without an answer.
        self.unanswered = 0

    def ask(self, *words: str | int) -> object:
        """The answer; an error that a node answers with is raised, and so is a second broken connection."""
        try:
            return self.clients[self.at].execute_command(*words)
        except (redis.ConnectionError, redis.TimeoutError):
            broke, left = time.monotonic(), self.nodes[self.at].name
            self.unanswered += 1
            self.at = 1 - self.at
        try:
            return self.clients[self.at].execute_command(*words)
        except (redis.ConnectionError, redis.TimeoutError):
            self.unanswered += 1
            raise
        finally:
            self.moves.append(Move(left, time.monotonic() - broke))


def client(port: int) -> redis.Redis:
    """Repeats nothing by itself."""
    retry = Retry(NoBackoff(), 0)
    return redis.Redis(port=port, decode_responses=True, socket_timeout=TIMEOUT_S, retry=retry, retry_on_error=[])


class Writer(threading.Thread):
    """Writes new keys of a table, and counts in one that all writers share."""

    def __init__(self, nodes: list[Endpoints], table: str, number: int) -> None:
        super().__init__(name=f"writer {number}", daemon=True)
        self.pair, self.table, self.number = Pair(nodes, number % 2), table, number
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

    def __init__(self, node: Endpoints, table: str) -> None:
        super().__init__(name="bystander", daemon=True)
        self.client, self.table = client(node.region.resp_port), table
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


@dataclass
class Load:
    """Writers in one region, and a bystander in another."""

    home: list[Endpoints]
    away: Endpoints
    table: str
    bystander_table: str
    writers: list[Writer] = field(init=False)
    bystander: Bystander = field(init=False)

    def __post_init__(self) -> None:
        self.writers = [Writer(self.home, self.table, number) for number in range(WRITERS)]
        self.bystander = Bystander(self.away, self.bystander_table)
        for thread in self.threads():
            thread.start()

    def threads(self) -> list[Writer | Bystander]:
        return [*self.writers, self.bystander]

    def await_writes(self, more: int) -> bool:
        """Waits until every client has so many more replies."""

        def counts() -> list[int]:
            return [len(self.bystander.took_ms), *(writer.replies for writer in self.writers)]

        before = counts()
        return comes(lambda: all(now >= was + more for now, was in zip(counts(), before, strict=True)))

    def end(self) -> None:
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

    def moves(self) -> list[Move]:
        return [move for writer in self.writers for move in writer.pair.moves]

    def answers(self) -> Counter[str]:
        return sum((writer.answers for writer in self.writers), Counter())


COUNTER = "total"
WRITERS = 4
# Between two requests of a client: servers and clients share the machine's processors.
PAUSE_S = 0.004
