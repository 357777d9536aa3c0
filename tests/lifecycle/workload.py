"""Runs the kinds of data in `data/`: a round of writes between two steps, and background clients during a step."""

import random
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, suppress

import redis
import tables
from context import Run
from data import KINDS


def write_round(run: Run) -> None:
    for kind in KINDS:
        kind.write(run)
    run.model.note_holders(node.region for node in run.cluster.with_remote)


def recover(run: Run) -> None:
    """Does what the manual asks of an operator after faults and restores."""
    if run.cluster.is_healthy:
        tables.end_temporary_primaries(run)
        for kind in KINDS:
            kind.recover(run)


def background_load(run: Run) -> AbstractContextManager[None]:
    def client(request: Callable[[Run, random.Random], None], dice: random.Random) -> Callable[[], None]:
        def attempt() -> None:
            # The model already counts the request as attempted.
            with suppress(redis.RedisError):
                request(run, dice)

        return attempt

    kinds = [kind for kind in KINDS if kind.background_request]
    return repeating(*(client(kind.background_request, random.Random(kind.dice(run).random())) for kind in kinds))


@contextmanager
def repeating(*actions: Callable[[], None]) -> Iterator[None]:
    """Repeats each action in its own thread while the block runs, and then raises the first exception of any."""
    stop = threading.Event()

    def repeat(action: Callable[[], None]) -> None:
        while not stop.wait(0.05):
            action()

    with ThreadPoolExecutor(max(len(actions), 1)) as pool:
        threads = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            stop.set()
    for thread in threads:
        thread.result()
