"""The jobs that every job library is given.

A program runs once in each region. It queues that region's jobs and does whatever jobs it gets, its own and those of the other region."""

import multiprocessing
import threading
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from part import PART, PlannedError, hold, note, perform, perform_async

[REGION] = PART.regions
URL = PART.urls[REGION]
# Of ten jobs of a region one fails at first, one has a customer who waits for its result, and one is to be done later.
STEADY, SHAKY, AWAITED, LATER = "steady", "shaky", "awaited", "later"
KINDS = {3: SHAKY, 5: AWAITED, 7: LATER}
LATER_S = 2.0
RESULT_S_MAX = 120
# Some libraries hear of a result by a message, which a fault may drop. Their customers look again after this time.
LOOK_S = 10
# These wait for the result of a queued job.
Result = Callable[[], object]
AsyncResult = Callable[[], Awaitable[object]]


@dataclass(frozen=True)
class Duty:
    """One job. `due` is the earliest moment at which it may be done, Unix time."""

    number: int
    due: float

    @staticmethod
    def from_now(number: int) -> "Duty":
        return Duty(number, time.time() + LATER_S * (kind_of(number) == LATER))

    @property
    def kind(self) -> str:
        return kind_of(self.number)


def do(number: int, due: float) -> None:
    """The work itself. It fails the first time if the job is a shaky one."""
    if kind_of(number) == SHAKY and is_first_attempt(number):
        note("failed", number)
        raise PlannedError(f"job {number} fails the first time")
    note("done", number, due=due, region=REGION)


def queue_all(put: Callable[[Duty], Result]) -> None:
    def queue(number: int, _region: int) -> None:
        result = put(Duty.from_now(number))
        note("queued", number, kind=kind_of(number))
        if kind_of(number) == AWAITED:
            note("answered", number, result=result())

    perform(queue)


async def queue_all_async(put: Callable[[Duty], Awaitable[AsyncResult]]) -> None:
    async def queue(number: int, _region: int) -> None:
        result = await put(Duty.from_now(number))
        note("queued", number, kind=kind_of(number))
        if kind_of(number) == AWAITED:
            note("answered", number, result=await result())

    await perform_async(queue)


def fork_workers(count: int, work: Callable[[], object]) -> None:
    """Call this before any thread starts, because a fork copies the locks that threads hold. A worker that ends fails the test."""
    workers = [multiprocessing.get_context("fork").Process(target=work) for _ in range(count)]
    for worker in workers:
        worker.start()

    def watch() -> None:
        while all(worker.is_alive() for worker in workers):
            time.sleep(0.5)
        hold(False, "a worker process ended")

    threading.Thread(target=watch, daemon=True).start()


def kind_of(number: int) -> str:
    return KINDS.get(number // len(PART.ports) % 10, STEADY)


def is_first_attempt(number: int) -> bool:
    try:
        Path(f"{PART.book}.{number}").touch(exist_ok=False)
    except FileExistsError:
        return False
    return True
