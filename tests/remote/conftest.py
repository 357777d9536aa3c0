"""Fixtures of the tests of remote regions. `LIGHTCONE` names the program under test."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from sites import Sites


@pytest.fixture
def sites(tmp_path: Path) -> Iterator[Sites]:
    made = Sites(Path(os.environ["LIGHTCONE"]).resolve(), tmp_path)
    try:
        yield made
    finally:
        made.stop()
