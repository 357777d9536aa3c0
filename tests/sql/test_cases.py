"""The scripts in cases/ have the same outcomes in Lightcone and in PostgreSQL."""

from pathlib import Path

import pytest
from differences import differences

PATHS = sorted((Path(__file__).parent / "cases").glob("*.sql"))
# The Rust tests of `lc-pg` compare every script with PostgreSQL's recorded outcomes, so the short form takes a sample.
CASES = [pytest.param(path, marks=[pytest.mark.short] * (at % 8 == 0), id=path.stem) for at, path in enumerate(PATHS)]


@pytest.mark.parametrize("path", CASES)
def test_a_script_has_the_same_outcomes(reference, database, path):
    found = list(differences(reference, database, path))
    assert not found, "\n".join(found)
