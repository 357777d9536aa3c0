"""Every node knows the newest backup of each region, and the state of every archive."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import Cluster, wait_until

US, EU, AP = "us-east", "eu-west", "ap-northeast"
PATH = "/v1/latest-backups"


def latest(cluster: Cluster, node: str) -> dict[str, Any]:
    status, body = cluster.http("GET", PATH, node=node)
    assert status == 200, body
    return {region["region"]: region for region in body["regions"]}


def test_a_lost_region_s_backups_are_known_after_a_restart(cluster: Cluster, tmp_path: Path) -> None:
    assert [region["latest"] for region in latest(cluster, US).values()] == [None] * 3
    backup = ("backup", "--region", EU, "--to", str(tmp_path / "eu"))
    wait_until(lambda: cluster.run(*backup, node=EU).returncode == 0, "eu-west is backed up")
    full = latest(cluster, EU)[EU]["latest"]
    assert (full["full"], full["location"]) == (True, str(tmp_path / "eu/0001"))
    cluster.redis(EU).set("greeting", "hello")
    cluster.cli(*backup, "--incremental", node=EU)
    known = latest(cluster, EU)[EU]
    assert (known["latest"]["full"], known["full_ms"]) == (False, full["finished_ms"])
    wait_until(lambda: latest(cluster, US)[EU] == known, "us-east knows the increment")

    cluster.fault("kill", EU)
    cluster.fault("kill", AP)
    cluster.terminate(US)
    cluster.fault("start", US)
    assert latest(cluster, US)[EU] == known
    nodes = cluster.http("GET", PATH, node=US)[1]["nodes"]
    assert {node["region"]: node["responded"] for node in nodes} == {US: True, EU: False, AP: False}


def test_archives_are_listed_and_a_bad_report_is_refused(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(options=["--archive", str(tmp_path / "archive")])

    def lags() -> list[Any]:
        return [(node["archive"] or {}).get("lag_ms") for node in cluster.http("GET", PATH)[1].get("nodes", [])]

    wait_until(lambda: [lag is not None for lag in lags()] == [True] * 3, "all three archives have a lag")
    report = {"full": True, "bytes": 1, "location": "/backup"}
    for wrong in ({"location": "x" * 5000}, {"bytes": -1}, {"region": EU}):
        assert cluster.http("POST", PATH, {**report, **wrong})[0] == 400, wrong
    assert latest(cluster, US)[US]["latest"] is None
