"""The drivers' own suites, from their source packages. upstream/NAME.txt lists the tests that do not pass."""

import os
import shutil
import sys
from pathlib import Path

import pytest

UPSTREAM = Path(__file__).parent / "upstream"


@pytest.fixture
def database_name() -> str:
    """Most of pg8000's tests name no database, and get the one that is named after the user."""
    return "default"


@pytest.mark.parametrize(("driver", "folder"), [("asyncpg", "tests"), ("pg8000", "test")])
def test_the_suite_of_a_driver(database, tmp_path, driver, folder):
    # Away from the sources, the tests import the installed driver.
    shutil.copytree(Path(os.environ[f"{driver.upper()}_SOURCES"]) / folder, tmp_path / folder)
    (tmp_path / "pytest.ini").write_text("[pytest]\ntimeout = 600\naddopts = -q --tb=short --disable-warnings -p no:asyncio\n")
    command = [sys.executable, "-m", "pytest", "-p", "upstream_plugin", f"--exceptions={UPSTREAM / driver}.txt", folder]
    # pg8000 would load the system's certificates for every connection, which takes most of the time.
    output = database.run_client(*command, cwd=tmp_path, PYTHONPATH=str(UPSTREAM), SSL_CERT_FILE=os.devnull)
    print(f"{driver}:", output.splitlines()[-1])
