"""Fixtures of the tests of remote regions. `LIGHTCONE` names the program under test."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.fixtures import new_node  # noqa: F401
from harness.ports import port_block
from sites import Sites


@pytest.fixture
def sites(tmp_path: Path) -> Iterator[Sites]:
    with port_block() as base_port:
        made = Sites(Path(os.environ["LIGHTCONE"]).resolve(), tmp_path, base_port)
        try:
            yield made
        finally:
            made.stop()
