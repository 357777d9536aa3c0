"""Polling for a condition."""

import time
from collections.abc import Callable
from typing import TypeVar

import redis

T = TypeVar("T")
# Only a failing test waits this long.
TIMEOUT_S = 90


def wait_until(condition: Callable[[], T], what: str, timeout_s: float = TIMEOUT_S) -> T:
    """Returns the first true result of `condition`. Connection and Redis errors count as false."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            result = condition()
            if result:
                return result
            last = repr(result)
        except (OSError, redis.RedisError) as error:
            last = repr(error)
        if time.monotonic() >= deadline:
            raise AssertionError(f"not within {timeout_s} s: {what}; last result: {last}")
        time.sleep(0.05)
