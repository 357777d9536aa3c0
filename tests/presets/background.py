"""Clients that repeat a step while a test does something else. Their times are from one clock."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

import redis
from harness import Cluster, wait_until
from harness.clients import Session, wait_reply


@dataclass(frozen=True)
class Attempt:
    number: int
    began: float
    ended: float
    result: Any
    error: str | None


class Loop(threading.Thread):
    """Calls `step(session, number)` with 1, 2, 3 and so on, also after an error reply."""

    def __init__(self, cluster: Cluster, region: str, step: Callable[[Session, int], Any], pause_s: float = 0.02) -> None:
        super().__init__(daemon=True)
        self.session, self.region, self.step, self.pause_s = Session(cluster, region), region, step, pause_s
        self.attempts: list[Attempt] = []
        self.is_ending = threading.Event()

    def run(self) -> None:
        while not self.is_ending.wait(self.pause_s):
            number, began = len(self.attempts) + 1, time.monotonic()
            try:
                result, error = self.step(self.session, number), None
            except (redis.RedisError, AssertionError) as caught:
                result, error = None, str(caught)
            self.attempts.append(Attempt(number, began, time.monotonic(), result, error))

    def successes(self) -> list[Attempt]:
        return [attempt for attempt in self.attempts if attempt.error is None]

    def errors(self) -> list[str]:
        return [attempt.error for attempt in self.attempts if attempt.error is not None]

    def error_codes(self) -> set[str]:
        return {error.partition(" ")[0] for error in self.errors()}

    def wait_successes(self, more: int) -> None:
        count = len(self.successes()) + more
        wait_until(lambda: len(self.successes()) >= count, f"{more} more steps succeed in {self.region}")


@contextmanager
def running(*loops: Loop, warm_up: int = 20) -> Iterator[None]:
    """The block begins when each loop has succeeded `warm_up` times."""
    with ExitStack() as stack:
        for loop in loops:
            stack.enter_context(loop.session)
            loop.start()
            stack.callback(loop.join)
            stack.callback(loop.is_ending.set)
        wait_until(lambda: all(len(loop.successes()) >= warm_up for loop in loops), "the background clients succeed")
        yield
        assert all(loop.is_alive() for loop in loops)


def counter(cluster: Cluster, region: str, key: str, pause_s: float = 0.02) -> Loop:
    """Writes each number to one key."""
    return Loop(cluster, region, lambda session, number: session.call("SET", key, number), pause_s)


def reader(cluster: Cluster, region: str, key: str) -> Loop:
    """Reads a counter's key, each time in a new session."""

    def read(session: Session, _: int) -> int:
        try:
            return int(session.call("GET", key) or 0)
        finally:
            session.call("SESSION", "RESET")

    return Loop(cluster, region, read)


def assert_fresh(reads: Loop, writes: Loop, allowed_s: float) -> None:
    """No read has missed a write that was acknowledged `allowed_s` before the read began."""
    acknowledged = writes.successes()
    assert reads.successes()
    for read in reads.successes():
        least = max((write.number for write in acknowledged if write.ended < read.began - allowed_s), default=0)
        assert read.result >= least, reads.region


def inserter(cluster: Cluster, region: str, table: str) -> Loop:
    """Writes each number to a new key. The result is the write's receipt."""

    def insert(session: Session, number: int) -> dict[str, Any]:
        session.call("SET", f"{table}:{region}:{number}", number)
        return session.receipt()

    return Loop(cluster, region, insert)


def wait_inserted(cluster: Cluster, regions: list[str], table: str, inserters: list[Loop]) -> None:
    """Waits until these regions have every acknowledged write."""
    written = {f"{table}:{loop.region}:{each.number}": str(each.number) for loop in inserters for each in loop.successes()}
    wait_reply(cluster, regions, list(written.values()), "MGET", *written)
