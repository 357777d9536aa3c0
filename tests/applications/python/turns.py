"""The turns that every lock library is given: both regions want the same lock at the same moment."""

import time
from collections.abc import Callable
from typing import Protocol

from part import note, perform

LOCK_COUNT = 25
# An owner stays for longer than the regions' ways to the home differ, so a lock that both regions got would show.
STAY_S = 0.3
# No fault lasts until a lock runs out that its owner means to release.
KEPT_S = 60
# An abandoned lock outlasts a take-over. Of twenty turns, one in each region begins by abandoning the lock.
ABANDONED_S = 5
ABANDONING = (3, 12)
AGAIN_S = 0.1


class Lock(Protocol):
    def acquire(self, *, blocking: bool) -> bool: ...

    def release(self) -> None: ...


def take_turns(lock_of: Callable[[int, int, int], Lock], not_owned: type[Exception]) -> None:
    """`lock_of(region, lock_id, seconds)` makes a lock, and the library raises `not_owned` at a former owner who releases it."""

    def turn(number: int, region: int) -> None:
        lock_id = number // 2 % LOCK_COUNT
        former = abandoned(lock_of(region, lock_id, ABANDONED_S), number, lock_id) if number % 20 in ABANDONING else None
        lock = lock_of(region, lock_id, KEPT_S)
        lock.acquire(blocking=True)
        start = time.time()
        if former is not None:
            note("ran out", number, released=is_released(former, not_owned))
        time.sleep(STAY_S)
        note("owned", number, lock_id=lock_id, start=start, end=time.time())
        lock.release()
        note("done", number)

    perform(turn)


def abandoned(lock: Lock, number: int, lock_id: int) -> Lock:
    """The lock's time began no earlier than the attempt that got it, so each attempt is timed here and not left to the library."""
    while True:
        asked = time.time()
        if lock.acquire(blocking=False):
            note("owned", number, lock_id=lock_id, start=time.time(), end=asked + ABANDONED_S)
            return lock
        time.sleep(AGAIN_S)


def is_released(lock: Lock, not_owned: type[Exception]) -> bool:
    try:
        lock.release()
    except not_owned:
        return False
    return True
