"""Fixtures of the shard tests. `LIGHTCONE` names the program under test."""

import threading
from collections.abc import Iterator

import pytest
from harness.fixtures import new_node, nodes  # noqa: F401
from splitting import Writer


@pytest.fixture(autouse=True)
def stop_writers() -> Iterator[None]:
    """The writers of a failed test would write to the nodes of later tests, which reuse its ports."""
    yield
    writers = [thread for thread in threading.enumerate() if isinstance(thread, Writer)]
    for writer in writers:
        writer.is_stopping = True
    for writer in writers:
        writer.stop()
