"""All regions of each earlier release are killed under load, and this release opens their data."""

from pathlib import Path

import pytest
from programs import Program, new_program
from rolling_cluster import rolling_cluster


@pytest.mark.usefixtures("crash_ports")
def test_all_regions_are_upgraded_at_once(previous: Program, tmp_path: Path) -> None:
    with rolling_cluster(tmp_path / "cluster", previous) as rolling:
        rolling.restart(rolling.regions, new_program(), kill=True)
        rolling.mixture.verify(all_new=True)
        rolling.assert_nothing_lost()
