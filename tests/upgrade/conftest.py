"""Fixtures of the upgrade tests.

`LIGHTCONE_PREVIOUS` names the programs of earlier releases, separated by colons, oldest first. Without it, only the tests
of stored data run.
"""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.ports import BLOCK, port_block

# These tests use the crash test's cluster, writers and checks, and the bucket tests' SeaweedFS.
sys.path[:0] = [str(Path(__file__).parents[1] / folder) for folder in ("crash", "bucket")]
pytest.register_assert_rewrite("counters", "fixtures", "golden_homes", "mixture", "programs", "rolling_cluster", "sql_data")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A test with the argument `previous` runs once for each earlier release."""
    from programs import Program

    if "previous" in metafunc.fixturenames:
        paths = [Path(path) for path in os.environ.get("LIGHTCONE_PREVIOUS", "").split(":") if path]
        # A program that `cargo xtask` has built lies in a folder that is named after its commit.
        names = [path.parent.name[:7] if path.name == "lightcone" else path.name for path in paths]
        metafunc.parametrize("previous", [Program("previous", str(path.resolve())) for path in paths], ids=names)


@pytest.fixture
def crash_ports(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Gives the crash test's clusters a reserved block of ports."""
    with port_block() as first:
        monkeypatch.setattr("cluster.BASES", list(range(first, first + BLOCK, 20)))
        monkeypatch.setattr("cluster.TAKEN", set())
        # The default SQL ports are outside of the block.
        monkeypatch.setenv("LIGHTCONE_DEV_SQL_BASE", "off")
        yield
