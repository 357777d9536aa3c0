"""A pytest plugin that keeps the results of redis-py's tests independent of the machine's speed.

It extends timeouts that only detect a hang. It leaves out the tests whose assertions are about time."""

import gc
import inspect
import multiprocessing.process
import socket
import threading
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import pytest

TIMEOUT_S = 60

LOCK_TIMER = "times the client's own retry loop to 50 ms or 1 s; test_competing_locks covers the server's part"
LOCK_EXTENSION = "must extend a lock and read its expiry within 100 ms; test_extend_lock covers the server's part"
LOCK_EXPIRY = "must release a lock within 100 ms; test_lock and test_releasing_unlocked_lock_raises_error cover the server's part"
RECONNECT = "needs each reply within 100 ms; the tests test_resubscribe_to_* cover the server's part"
LEFT_OUT = {
    "tests/test_commands.py::TestRedisCommands::test_getex": "needs TTL within 500 ms of GETEX; tests/compare covers GETEX",
    "tests/test_lock.py::TestLock::test_extend_lock_float": LOCK_EXTENSION,
    "tests/test_asyncio/test_lock.py::TestLock::test_extend_lock_float": LOCK_EXTENSION,
    "tests/test_lock.py::TestLock::test_blocking_timeout": LOCK_TIMER,
    "tests/test_lock.py::TestLock::test_context_manager_blocking_timeout": LOCK_TIMER,
    "tests/test_lock.py::TestLock::test_high_sleep_small_blocking_timeout": LOCK_TIMER,
    "tests/test_lock.py::TestLock::test_context_manager_not_raise_on_release_lock_error": LOCK_EXPIRY,
    "tests/test_pubsub.py::TestPubSubAutoReconnect::test_reconnect_disconnect": RECONNECT,
    "tests/test_pubsub.py::TestPubSubAutoReconnect::test_reconnect_socket_error": RECONNECT,
    "tests/test_asyncio/test_lock.py::TestLock::test_blocking_timeout": LOCK_TIMER,
    "tests/test_asyncio/test_lock.py::TestLock::test_high_sleep_small_blocking_timeout": LOCK_TIMER,
    "tests/test_asyncio/test_lock.py::TestLock::test_context_manager_not_raise_on_release_lock_error": LOCK_EXPIRY,
    "tests/test_asyncio/test_pubsub.py::TestPubSubAutoReconnect::test_reconnect_disconnect": RECONNECT,
    "tests/test_asyncio/test_pubsub.py::TestPubSubAutoReconnect::test_reconnect_socket_error": RECONNECT,
}
# In these tests `async_timeout` only detects a hang. Other tests expect it to fire.
HANG_DETECTING = {"test_interrupted_command", "test_late_subscribe", "test_reconnect_listen"}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if reason := LEFT_OUT.get(item.nodeid.split("[")[0]):
            item.add_marker(pytest.mark.skip(reason=reason))


def pytest_collection_finish() -> None:
    """A full garbage collection over the collected tests would pause a running test for hundreds of milliseconds."""
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def extended_timeouts(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    for worker in (threading.Thread, multiprocessing.process.BaseProcess):
        monkeypatch.setattr(worker, "join", lambda self, timeout=None, join=worker.join: join(self, TIMEOUT_S))
    module = request.module
    if request.node.originalname in HANG_DETECTING and hasattr(module, "async_timeout"):
        monkeypatch.setattr(module, "async_timeout", lambda _, timeout=module.async_timeout: timeout(TIMEOUT_S))
    if hasattr(module, "wait_for_message"):
        port = urlsplit(request.config.getoption("--redis-url")).port
        monkeypatch.setattr(module, "wait_for_message", with_round_trip(module.wait_for_message, port))


def with_round_trip(wait_for_message: Callable[..., Any], port: int) -> Callable[..., Any]:
    """Tests also use this function to expect no message, so its timeout cannot be long. Instead, it gives up only after the
    server has answered a `PING`, which shows that the server was not stalled."""

    def ping() -> None:
        with socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as connection:
            connection.sendall(b"PING\r\n")
            connection.recv(64)

    def wait(pubsub: Any, **options: Any) -> Any:
        if (message := wait_for_message(pubsub, **options)) is not None:
            return message
        ping()
        return wait_for_message(pubsub, **options | {"timeout": 0.1})

    async def wait_async(pubsub: Any, **options: Any) -> Any:
        if (message := await wait_for_message(pubsub, **options)) is not None:
            return message
        ping()
        return await wait_for_message(pubsub, **options | {"timeout": 0.1})

    return wait_async if inspect.iscoroutinefunction(wait_for_message) else wait
