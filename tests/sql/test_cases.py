"""The scripts in cases/ have the same outcomes in Lightcone and in PostgreSQL."""

from pathlib import Path

import pytest
from differences import differences

CASES = sorted((Path(__file__).parent / "cases").glob("*.sql"))


@pytest.mark.short
@pytest.mark.parametrize("path", CASES, ids=lambda path: path.stem)
def test_a_script_has_the_same_outcomes(reference, database, path):
    found = list(differences(reference, database, path))
    assert not found, "\n".join(found)
