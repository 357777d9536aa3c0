"""Clients that increment one counter, and remember each answer."""

import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice, repeat
from typing import Self

import redis
from harness import Cluster, wait_until


@dataclass(repr=False)
class Outcomes:
    """The replies that clients received for their increments."""

    # The sums in the replies, one for each increment that was acknowledged.
    sums: list[int] = field(default_factory=list)
    # Increments that may have been applied: UNKNOWN, NOACK, or a broken connection.
    unknown: int = 0
    # Increments that were certainly not applied.
    refused: int = 0
    # Any other answer, by its first words.
    wrong: Counter[str] = field(default_factory=Counter)
    # The longest time from a request to its answer.
    pause_s: float = 0

    def note(self, reply: object) -> None:
        if isinstance(reply, int):
            self.sums.append(reply)
        elif str(reply).startswith("NOHOME ") or is_not_connected(reply):
            self.refused += 1
        elif isinstance(reply, redis.ConnectionError | redis.TimeoutError) or str(reply).startswith(("UNKNOWN ", "NOACK ")):
            self.unknown += 1
        else:
            self.wrong[str(reply)[:100]] += 1

    @staticmethod
    def together(parts: Iterable["Outcomes"]) -> "Outcomes":
        total = Outcomes()
        for outcomes in parts:
            total.sums += outcomes.sums
            total.unknown += outcomes.unknown
            total.refused += outcomes.refused
            total.wrong += outcomes.wrong
            total.pause_s = max(total.pause_s, outcomes.pause_s)
        return total

    @property
    def errors(self) -> int:
        return self.unknown + self.refused + self.wrong.total()

    def assert_counted_once(self, counted: int) -> None:
        """The counter has every acknowledged increment, and at most the unknown ones beside them. No number was returned twice."""
        assert not self.wrong, self
        assert len(self.sums) <= counted <= len(self.sums) + self.unknown, self
        assert len(set(self.sums)) == len(self.sums), self

    def __repr__(self) -> str:
        wrong = "".join(f", {count} '{answer}'" for answer, count in self.wrong.items())
        return f"{len(self.sums):,} OK, {self.unknown} unknown, {self.refused} refused{wrong}"


class Client(threading.Thread):
    """One connection. It sends `width` increments at once, and the next ones after their answers."""

    def __init__(self, cluster: Cluster, region: str, key: str, width: int, increments: Iterator[object]) -> None:
        super().__init__(name=f"client of {region}", daemon=True)
        self.region, self.key, self.width, self.increments = region, key, width, increments
        self.redis = cluster.redis(region, socket_timeout=SILENCE_S_MAX)
        self.ending = threading.Event()
        self.outcomes = Outcomes()

    def run(self) -> None:
        while not self.ending.is_set() and (width := len(list(islice(self.increments, self.width)))):
            begun = time.monotonic()
            replies = self.replies(width)
            for reply in replies:
                self.outcomes.note(reply)
            self.outcomes.pause_s = max(self.outcomes.pause_s, time.monotonic() - begun)
            self.ending.wait(NOBODY_THERE_S if is_not_connected(replies[0]) else PAUSE_S)

    def replies(self, width: int) -> list[object]:
        try:
            if width == 1:
                return [self.redis.incr(self.key)]
            pipeline = self.redis.pipeline(transaction=False)
            for _ in range(width):
                pipeline.incr(self.key)
            return pipeline.execute(raise_on_error=False)
        except redis.RedisError as error:
            return [error] * width


def is_not_connected(reply: object) -> bool:
    """True if the connection was refused, so the increment was not applied. A connection that breaks later proves nothing."""
    return isinstance(reply, redis.ConnectionError) and " connecting to " in str(reply)


class Load:
    """Clients of several regions; they end with the `with` block."""

    def __init__(self, cluster: Cluster, regions: Iterable[str], key: str, widths: list[int], increments: int | None = None) -> None:
        """Each region has a client for each of `widths`. Together they send so many increments; without a number they continue until the block ends."""
        shared = repeat(None) if increments is None else repeat(None, increments)
        self.clients = [Client(cluster, region, key, width, shared) for region in regions for width in widths]

    def __enter__(self) -> Self:
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_: object) -> None:
        for client in self.clients:
            client.ending.set()
        for client in self.clients:
            client.join(timeout=SILENCE_S_MAX)

    @property
    def is_over(self) -> bool:
        return not any(client.is_alive() for client in self.clients)

    def wait_for_more(self, regions: Iterable[str]) -> None:
        """Waits until each of these regions has had further increments acknowledged."""
        goals = {region: len(self.outcomes(region).sums) + 10 for region in regions}
        wait_until(lambda: all(len(self.outcomes(it).sums) >= goals[it] for it in goals), "increments are acknowledged")

    def outcomes(self, region: str | None = None) -> Outcomes:
        """The replies to the clients of one region, or of all regions."""
        return Outcomes.together(client.outcomes for client in self.clients if region in (None, client.region))


# Far longer than a pipeline may take whose increments all wait for a partitioned primary.
SILENCE_S_MAX = 120
# Between two requests of a client: servers and clients share the machine's processors.
PAUSE_S = 0.002
# Before the next attempt to connect: a killed server refuses at once, and its clients would keep a processor busy.
NOBODY_THERE_S = 0.05
