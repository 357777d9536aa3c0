"""This release opens the data that earlier releases wrote for one feature each: see `fixtures.py`.

The bucket needs a program with the feature `bucket`, and SeaweedFS' program in the variable `WEED`.
"""

import json
import os
from contextlib import ExitStack
from pathlib import Path

import pytest
from fixtures import FIXTURES, Site
from golden import GOLDEN, unpack

RELEASES = sorted(path.name for path in GOLDEN.iterdir() if path.is_dir())
WITHOUT_SQL = ["7458f05"]
LATEST = "f08ac41"
assert LATEST in RELEASES
CASES = [
    pytest.param(release, name, marks=[pytest.mark.short] * (release == LATEST))
    for release in RELEASES
    for name in FIXTURES
    if not (release in WITHOUT_SQL and name.startswith("sql"))
]


@pytest.mark.parametrize(("release", "name"), CASES)
def test_the_data_has_the_same_contents_and_stays_usable(release: str, name: str, tmp_path: Path) -> None:
    if name == "bucket" and "WEED" not in os.environ:
        pytest.skip("needs SeaweedFS' program in the variable WEED")
    _, verify = FIXTURES[name]
    with ExitStack() as stack:
        site = Site(os.environ["LIGHTCONE"], tmp_path, stack)
        unpack(GOLDEN / release / f"{name}.tar.xz", site.files)
        verify(site, json.loads((GOLDEN / release / f"{name}.json").read_text()))
