"""A backup has every write that was acknowledged before it began, or it fails."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import Cluster, wait_until

ASIA = "ap-northeast"


def backup(to: Path, *options: str) -> tuple[str, ...]:
    return ("backup", "--region", ASIA, "--to", str(to), *options)


@pytest.mark.short
def test_a_backup_waits_for_the_writes_of_other_regions(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(options=["--rtt-scale", "0.1"])
    wait_until(lambda: cluster.run(*backup(tmp_path), node=ASIA).returncode == 0, "a first backup")
    cluster.fault("cut", ASIA)
    wait_until(lambda: cluster.redis("us-east").set("order", 1), "a write")
    stale = cluster.json(*backup(tmp_path, "--allow-stale"), node=ASIA)
    assert "behind" in stale["stale"] and stale["end"]["keys"] == 0
    with ThreadPoolExecutor() as pool:
        running = pool.submit(cluster.json, *backup(tmp_path), node=ASIA)
        with pytest.raises(TimeoutError):
            running.result(timeout=1)
        cluster.fault("heal")
        assert (running.result()["stale"], running.result()["end"]["keys"]) == (None, 1)


def test_a_region_that_stays_cut_off_is_backed_up_only_on_request(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(options=["--rtt-scale", "0.1"], keys="consistent")
    cluster.fault("cut", ASIA)
    done = cluster.run(*backup(tmp_path), node=ASIA)
    assert done.returncode == 1 and "--allow-stale" in done.stderr and not list(tmp_path.iterdir()), done.stderr
    assert cluster.http("GET", "/v1/latest-backups", node=ASIA)[1]["regions"][0]["latest"] is None
    said = cluster.cli(*backup(tmp_path, "--allow-stale"), node=ASIA)
    assert "is a stale backup" in said and "may lack acknowledged writes" in said
