"""An application's side of the test: its location, when its operations may begin, and the log for its notes.

`../actor.py` describes the cues, and `../book.py` the notes."""

import asyncio
import json
import logging
import os
import signal
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from queue import SimpleQueue
from traceback import print_exc, print_exception

# So many operations of a region are under way at most, as in the threads of a web server.
AT_ONCE = 16


@dataclass(frozen=True)
class Part:
    """`regions` are the places in `ports` of the regions whose operations this process does."""

    library: str
    variant: str
    ports: list[int]
    regions: list[int]
    database: int
    count: int
    book: str

    @property
    def urls(self) -> list[str]:
        return [f"redis://127.0.0.1:{port}/{self.database}" for port in self.ports]


PART = Part(**json.loads(sys.argv[1]))


def perform(operation: Callable[[int, int], object], last_claims: Callable[[], None] = lambda: None, at_once: int = AT_ONCE) -> None:
    """Calls `operation(number, region)` on cue. It never returns: the program ends with its standard input, and so with the test."""
    allowed: dict[int, SimpleQueue[int]] = {region: SimpleQueue() for region in PART.regions}

    def serve(region: int) -> None:
        while True:
            number = allowed[region].get()
            note("began", number)
            with errors_noted():
                operation(number, region)

    for region in PART.regions * at_once:
        threading.Thread(target=serve, args=(region,), daemon=True).start()
    note("ready")
    for number in cued_numbers():
        if number == PART.count:
            with errors_noted():
                last_claims()
            note("ended")
        elif origin(number) in allowed:
            allowed[origin(number)].put(number)
    end()


async def perform_async(operation: Callable[[int, int], Awaitable[object]], at_once: int = AT_ONCE) -> None:
    """Does the same with operations that run in the caller's event loop."""
    loop = asyncio.get_running_loop()

    def in_loop(number: int, region: int) -> None:
        asyncio.run_coroutine_threadsafe(operation(number, region), loop).result()

    threading.Thread(target=lambda: perform(in_loop, at_once=at_once), daemon=True).start()
    await loop.create_future()


def note(what: str, number: int = -1, **details: object) -> None:
    """A note is one write, so that processes do not mix their lines."""
    with open(PART.book, "ab", buffering=0) as book:
        book.write(json.dumps({"what": what, "number": number, "at": time.time(), "details": details}).encode() + b"\n")


def note_heard(region: int, number: int) -> None:
    """A message has had its effect once the other region hears it."""
    note("heard", number, region=region)
    if region != origin(number):
        note("done", number)


def hold(held: bool, text: str) -> None:
    note("claim", held=held, text=text)


def origin(number: int) -> int:
    return number % len(PART.ports)


def cued_numbers() -> Iterator[int]:
    given = 0
    for line in sys.stdin:
        yield from range(given, int(line))
        given = int(line)


@contextmanager
def errors_noted() -> Iterator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001 - each library has errors of its own
        print_exc()
        note("error", text=f"{type(error).__name__}: {error}")


class PlannedError(Exception):
    """An operation fails on purpose, which is no error of its library."""


class LoggedErrors(logging.StreamHandler):
    """Workers catch the errors of their connections and only log them, so the log is where those errors are counted."""

    def emit(self, record: logging.LogRecord) -> None:
        text = self.format(record)
        if PlannedError.__name__ in text and "redis.exceptions" not in text:
            return
        super().emit(record)
        # Celery tells of a lost connection by a warning that only names the error.
        if record.levelno >= logging.ERROR or record.exc_info or "Error" in text:
            note("error", text=f"{record.name}: {text.strip().splitlines()[-1]}")


def thread_died(death: threading.ExceptHookArgs) -> None:
    print_exception(death.exc_value)
    hold(False, f"a thread died of {death.exc_value!r}")


def end() -> None:
    """Ends the process group that this program leads, which has its workers in it."""
    os.killpg(os.getpid(), signal.SIGKILL)


threading.excepthook = thread_died
logging.getLogger().addHandler(LoggedErrors())
