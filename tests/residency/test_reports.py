"""`lightcone report`: the figures equal SQLite's, small groups stay in their region, and a missing region is named."""

import json
import random
import sqlite3
from collections.abc import Callable
from typing import Any

import pytest
from canaries import files_with_canaries
from harness import Cluster, wait_until

FAST = ("--rtt-scale", "0.1")
# The same rules as SQL: thresholds and rounding for each table, then the totals.
EXPECTED = """
    SELECT plan, SUM(records), CASE WHEN COUNT(*) = COUNT(visits) THEN SUM(visits) END FROM (
        SELECT plan, (COUNT(*) + 5) / 10 * 10 AS records,
            CASE WHEN COUNT(NULLIF(visits, 0)) >= 20 THEN SUM(MIN(visits, 100)) END AS visits
        FROM users GROUP BY source, plan HAVING COUNT(*) >= 20
    ) GROUP BY plan
"""


def report(cluster: Cluster, name: str, node: str | None = None) -> Any:
    return cluster.http("GET", f"/v1/reports/{name}", node=node)[1]


def states(shown: Any) -> dict[str, str]:
    return {source["table"]: source["state"] for source in shown.get("sources", [])}


def fill(cluster: Cluster, region: str, table: str, plans: list[str]) -> None:
    pipeline = cluster.redis(region).pipeline(transaction=False)
    for number, plan in enumerate(plans):
        pipeline.hset(f"{table}:{number}", "plan", plan)
    pipeline.execute()


def test_the_figures_equal_those_of_sqlite_and_nothing_else_leaves(start_cluster: Callable[..., Cluster]) -> None:
    cluster, dice, rare = start_cluster(options=FAST), random.Random(1), "Rq7x2LpW"
    cluster.create_table("eu", "--placement", "eu-west")
    cluster.create_table("all")
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE users (source, plan, visits)")
    for table in ("eu", "all"):
        plans = dice.choices(["free", "pro", None], [6, 3, 1], k=3000) + ["idle"] * 24 + ["edge"] * (19 + (table == "all"))
        pipeline = cluster.redis("eu-west").pipeline(transaction=False)
        for number, plan in enumerate(plans + [rare] * 19 * (table == "eu")):
            visits = 0 if plan == "idle" and number % 8 else dice.randrange(1, 150)
            database.execute("INSERT INTO users VALUES (?, ?, ?)", (table, plan, visits))
            record = {"visits": visits, **({"plan": plan} if plan else {})}
            if number % 3:
                pipeline.hset(f"{table}:{number}", mapping=record)
            else:
                pipeline.set(f"{table}:{number}", json.dumps(record))
        pipeline.execute()
    wait_until(lambda: cluster.redis("us-east").dbsize() == 3044, "us-east has its table")

    options = ("--table", "eu", "--table", "all", "--group-by", "plan", "--sum", "visits", "--clamp", "100")
    cluster.cli("report", "create", "plans", *options, "--one-record-per-person")
    for node in cluster.nodes:
        wait_until(lambda node=node: report(cluster, "plans", node).get("complete"), f"{node} has the results")
        groups = {(it["value"], it["count"], it["sum"]) for it in report(cluster, "plans", node)["groups"]}
        assert groups == set(database.execute(EXPECTED)) and {("edge", 20), ("idle", 40)} < {it[:2] for it in groups}
    assert {it["table"]: it["withheld"] for it in report(cluster, "plans")["sources"]} == {"all": False, "eu": True}
    assert "small groups withheld" in cluster.cli("report", "show", "plans")
    assert [bool(files_with_canaries(cluster.directory(node), rare)) for node in cluster.nodes] == [False, True, False]


@pytest.mark.short
def test_a_missing_region_is_named_and_another_holder_steps_in(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(options=FAST)
    cluster.create_table("us", "--placement", "us-east")
    cluster.create_table("all")
    fill(cluster, "us-east", "us", ["pro"] * 30)
    fill(cluster, "eu-west", "all", ["pro"] * 20)
    cluster.fault("cut", "us-east")
    create = ("report", "create", "plans", "--table", "us", "--table", "all", "--group-by", "plan", "--one-record-per-person")
    wait_until(lambda: cluster.run(*create, node="eu-west").returncode == 0, "the report is declared")
    wait_until(lambda: states(report(cluster, "plans", "eu-west")) == {"all": "current", "us": "missing"}, "eu-west steps in")
    shown = cluster.run("report", "show", "plans", node="eu-west")
    assert shown.returncode == 1 and "INCOMPLETE: the figures leave out us (us-east)" in shown.stdout
    assert report(cluster, "plans", "eu-west")["groups"][0]["counts"] == {"all": 20}

    cluster.fault("heal")
    wait_until(lambda: report(cluster, "plans", "eu-west")["complete"], "us-east has counted")
    fill(cluster, "eu-west", "all", ["pro"] * 40)
    cluster.fault("kill", "us-east")
    wait_until(lambda: cluster.run("report", "refresh", "plans", node="eu-west").returncode == 0, "the report is refreshed")
    wait_until(lambda: states(report(cluster, "plans", "eu-west")) == {"all": "current", "us": "outdated"}, "a new result")
    assert report(cluster, "plans", "eu-west")["groups"][0]["counts"] == {"all": 40, "us": 30}


def test_a_report_that_could_identify_people_is_refused(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east"])
    create = ("report", "create", "plans", "--table", "default")
    for options in ((), ("--group-by", "customer", "--sum", "total")):
        assert "could be one person" in cluster.run(*create, *options).stderr
    create += ("--one-record-per-person",)
    for options, problem in (
        (("--min-group", "4"), "fewer than 5 are always withheld"),
        (("--round-to", "100"), "no count is rounded to 0"),
        (("--every", "1s"), "1 minute"),
        (("--table", "nothing"), 'no table "nothing"'),
        (("--group-by", ""), "field's name"),
    ):
        assert problem in cluster.run(*create, *options).stderr
    assert cluster.cli("report", "list") == "no reports\n"
    assert cluster.json(*create)["groups"] == []
    assert "drop it first" in cluster.run(*create, "--group-by", "plan").stderr
    cluster.cli("report", "drop", "plans")
    assert 'no report "plans"' in cluster.run("report", "show", "plans").stderr


def test_a_report_includes_the_partitions_of_its_table(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(options=FAST)
    cluster.create_table("users", "--partitioned")
    for partition, region in (("eu", "eu-west"), ("us", "us-east")):
        cluster.create_table(f"users:{partition}", "--placement", region)
        fill(cluster, region, f"users:{partition}", ["pro"] * 20)
    cluster.cli("report", "create", "plans", "--table", "users", "--group-by", "plan", "--one-record-per-person")
    wait_until(lambda: states(report(cluster, "plans")) == {"users:eu": "current", "users:us": "current"}, "both have counted")
    assert report(cluster, "plans")["groups"][0]["counts"] == {"users:eu": 20, "users:us": 20}
