"""Fixtures of the tests for full disks."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from full_disk import DISK_MIB, Scene
from harness.servers import running_servers
from small_disk import small_disk


@pytest.fixture
def scene(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Scene]:
    """After a failure the files of the small disk are kept in the folder `kept`."""
    with small_disk(tmp_path / "disk", DISK_MIB) as disk:
        failures = request.session.testsfailed
        with running_servers(tmp_path) as servers:
            yield Scene(servers, disk)
        if request.session.testsfailed > failures:
            shutil.copytree(disk.at / "data", tmp_path / "kept", ignore_dangling_symlinks=True)
