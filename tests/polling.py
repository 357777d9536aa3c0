"""Waits for conditions."""

import time
from collections.abc import Callable
from typing import Any

import redis

# Only a failing test waits this long. The timeout ends such a test, and says nothing about speed.
TIMEOUT_S = 90


def comes(true: Callable[[], Any], timeout_s: float = TIMEOUT_S) -> bool:
    """True if the condition holds before the timeout. A connection error or an error reply counts as "not yet"."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        try:
            if true():
                return True
        except (OSError, redis.RedisError):
            pass
        time.sleep(0.02)
    return False
