"""The planner's commands and the manual's recipes, followed on a running cluster."""

import shlex
from collections.abc import Iterator

import pytest
from harness import Cluster, running_cluster, wait_until

US, IRELAND, TOKYO = REGIONS = ("us-east-1", "eu-west-1", "asia-northeast1")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c"), regions=REGIONS, options=["--rtt-scale", "0"]) as cluster:
        yield cluster


def test_the_plan_of_a_running_cluster_keeps_the_meaning_of_its_tables(cluster: Cluster, tmp_path) -> None:
    cluster.create_table("jobs", "--home", "hash")
    cluster.create_table("bids", "--merge", "max")
    client = cluster.redis(US)
    wait_until(lambda: client.set("jobs:7", "open"), "the table takes writes")
    client.set("bids:lot", 120)
    forecast = cluster.json("plan", "--from-cluster", "--sample-s", "1")
    assert [table["create"] for table in forecast["tables"]] == ["# bids keeps its dials", "# jobs keeps its dials"]
    assert forecast["capacities"][0]["storage"]["records"] == 3, "two records and 30 % of growth"

    regions = "".join(f"[regions.{name}]\nusers = 100\n" for name in REGIONS)
    (tmp_path / "plan.toml").write_text(f"may_lose_s = 0\n{regions}[tables.jobs]\n[tables.bids]\n")
    for table in cluster.json("plan", str(tmp_path / "plan.toml"), "--from-cluster", "--sample-s", "1")["tables"]:
        cluster.cli(*shlex.split(table["create"])[1:])
        assert cluster.json("table", "show", table["table"])["policy"] == table["policy"]
        assert table["policy"]["ack"] == "regions(2)"
    assert client.set("jobs:7", "done") and client.set("bids:lot", 95)
    assert client.get("bids:lot") == "120"


@pytest.mark.short
def test_a_home_rule_that_existing_keys_do_not_fit_is_refused(cluster: Cluster) -> None:
    client = cluster.redis(US)
    client.mset({f"users:{IRELAND}:1": 1, "users:7": 1, "{users}:atlantis:8": 1, "others:9": 1})
    refused = cluster.run("table", "create", "users", "--home", "segment(2)")
    assert refused.returncode != 0 and "2 of its keys would have no home" in refused.stderr
    cluster.create_table("users")
    for options in (["--home", "segment(2)"], ["--preset", "home-region", "--dry-run"]):
        refused = cluster.run("table", "alter", "users", *options)
        assert refused.returncode != 0 and '"users:7"' in refused.stderr and "atlantis" in refused.stderr
    assert cluster.json("table", "show", "users")["version"] == 1
    client.delete("users:7", "{users}:atlantis:8")
    cluster.cli("table", "alter", "users", "--home", "segment(2)")
    assert wait_until(lambda: client.incr(f"users:{IRELAND}:1"), "the key that fits is written") == 2


def test_the_command_for_a_plan_without_requirements_gives_the_forecast_dials(cluster: Cluster, tmp_path) -> None:
    regions = "".join(f"[regions.{name}]\nusers = 100\n" for name in REGIONS)
    (tmp_path / "plan.toml").write_text(f"{regions}[tables.locks]\n")
    (table,) = cluster.json("plan", str(tmp_path / "plan.toml"))["tables"]
    cluster.create_table(*shlex.split(table["create"])[3:])
    assert cluster.json("table", "show", "locks")["policy"] == table["policy"]
    assert (table["policy"]["ack"], table["policy"]["read"]) == ("majority", "strong")


def test_increments_add_up_in_the_table_that_the_planner_recommends_for_fresh_reads(cluster: Cluster, tmp_path) -> None:
    regions = "".join(f"[regions.{name}]\nusers = 100\n" for name in REGIONS)
    (tmp_path / "plan.toml").write_text(f"{regions}[tables.stock]\nread_latest = true\nconflicts_percent = 1\n")
    (table,) = cluster.json("plan", str(tmp_path / "plan.toml"))["tables"]
    cluster.create_table(*shlex.split(table["create"])[3:])
    cluster.create_table("prices", "--preset", "leaderless")
    assert "increments overwrite each other" in cluster.cli("table", "show", "prices")
    assert "increments overwrite each other" not in cluster.cli("table", "show", "stock")
    cluster.fault("cut", US)
    for region in (US, IRELAND):
        cluster.redis(region).execute_command("WITH", "ACK", "local", "INCR", "stock:apple")
    cluster.fault("heal")
    wait_until(lambda: cluster.redis(TOKYO).get("stock:apple") == "2", "both increments count")
