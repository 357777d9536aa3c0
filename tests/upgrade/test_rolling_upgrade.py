"""A cluster of each earlier release is upgraded region by region under load. One region is rolled back and upgraded again."""

import shutil
from pathlib import Path

import pytest
from dials import HOLDERS
from mixture import url
from programs import Program, new_program
from rolling_cluster import rolling_cluster


@pytest.mark.usefixtures("crash_ports")
def test_both_releases_agree_after_each_step(previous: Program, tmp_path: Path) -> None:
    new = new_program()
    with rolling_cluster(tmp_path / "cluster", previous) as rolling:
        node, backups = rolling.cluster.named(HOLDERS[0]), tmp_path / "backups"
        backup = ("backup", "--region", node.name, "--at", url(node), "--to", backups)
        previous.json(*backup)
        first, second, last = rolling.regions
        for region, program in (first, new), (second, new), (first, previous):
            rolling.restart([region], program)
            rolling.mixture.verify()
        rolling.restart([first], new)
        rolling.restart([last], new)
        rolling.mixture.verify(all_new=True)

        # The new program restores the earlier backup, and adds its own beside it.
        empty = shutil.copytree(node.home, tmp_path / "restored", ignore=shutil.ignore_patterns("data", "*.log"))
        assert new.json("restore", "--from", backups, "--config", empty / "node.toml")["keys"] > 100
        new.json(*backup)
        rolling.assert_nothing_lost()
