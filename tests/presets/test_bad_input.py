"""Wrong dials and levels are refused with a reason, and change nothing."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Cluster, running_cluster
from harness.clients import error
from latencies import TABLES as VALID_TABLES
from operations import AP, EU, REGIONS, TIMEOUTS, US, assert_refused, request

# Dials, and words that the refusal must have.
TABLES: list[tuple[tuple[str, ...], tuple[str, ...]]] = [
    (("--colour", "red"), ("--colour",)),
    (("--merge", "newest"), ("merge", "newest", "lww")),
    (("--preset", "nobodys"), ("nobodys", "full-geode")),
    (("--read", "strong"), ("strong", "writers=any", "nearest")),
    (("--writers", "home"), ("does not specify the home region", "nearest", "home(ap-northeast)")),
    (("--writers", "consensus", "--ack", "local"), ("writers=consensus",)),
    (("--ack", "all", "--ack-timeout-ms", "10"), ("ack_timeout_ms", "nearest")),
    (("--read", "bounded(50ms)"), ("bounded", "nearest")),
    (("--placement", ""), ("no region given",)),
    (("--placement", "us-east,mars"), ("mars", "us-east")),
    (("--placement", "us-east,eu-west", "--read", "quorum(3)"), ("quorum(3)", "has 2", "quorum(2)")),
    (("--placement", "us-east", "--ack", "regions(2)"), ("regions(2)", "has 1", "regions(1)")),
    (("--preset", "partitioned"), ("does not specify the home region",)),
    (("--preset", "external", "--placement", "us-east,eu-west"), ("needs 3 regions", "writers=home(")),
    (("--read", "quorum(4)"), ("quorum(4)", "has 3", "quorum(3)")),
    (("--read", "quorum(0)"), ("quorum(0)",)),
    (("--ack", "regions(4)"), ("regions(4)", "has 3", "regions(3)")),
    (("--merge", "json(items..sku: max)"), ("items..sku", "character")),
    (("--merge", "json(items: union by)"), ("json",)),
    (("--merge", "json(items: largest)"), ("items", "largest")),
    (("--merge", "json(items: max, items: min)"), ("items", "two rules")),
    (("--merge", "json(items: union by sku"), ("bracket",)),
]

CHANGES: list[tuple[tuple[str, ...], tuple[str, ...]]] = [
    (("--read", "quorum(4)"), ("quorum(4)", "has 3")),
    (("--read", "strong"), ("strong", "nearest")),
    (("--placement", "mars"), ("mars",)),
    (("--merge", "json(: max)"), ("json",)),
    (("--ack", "all", "--expect-version", "77"), ("version 1", "77")),
]

BODIES: list[tuple[dict[str, Any], int, str]] = [
    ({"name": "bad", "colour": "red"}, 400, "invalid_request"),
    ({"name": "bad", "placement": []}, 422, "refused"),
    ({"name": "bad", "read": "quorum(4)"}, 422, "refused"),
    ({"name": "bad", "placement": ["eu-west"], "ack": "all", "read": "quorum(2)"}, 422, "refused"),
    ({"name": "bad", "writers": "home"}, 422, "refused"),
    ({"name": "bad", "writers": "consensus", "failover": "manual"}, 422, "refused"),
    ({"name": "bad", "merge": "json(items..sku: max)"}, 400, "invalid_request"),
    ({"name": "Bad Name"}, 400, "invalid_request"),
    ({"name": "geode"}, 409, "already_exists"),
]

REQUESTS = [
    ("WITH", "READ", "quorum(4)", "GET", "geode:x"),
    ("WITH", "ACK", "regions(4)", "SET", "geode:x", "1"),
    ("WITH", "READ", "freshest", "GET", "geode:x"),
    ("WITH", "READ", "strong", "GET", "geode:x"),
    ("RESOLVE", "wishes:x", "no-context", "1"),
    ("SET", "wishes:x", "1", "IFDOT", "no-dot"),
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        for table in "geode", "wishes", "orders":
            cluster.create_table(table, *VALID_TABLES[table])
        cluster.create_table("narrow", "--placement", f"{US},{EU}")
        yield cluster


@pytest.fixture(autouse=True)
def nothing_changes(cluster: Cluster) -> Iterator[None]:
    def policies(region: str) -> dict[str, Any]:
        tables = cluster.http("GET", "/v1/tables", node=region)[1]["tables"]
        return {table["name"]: (table["version"], table["policy"]) for table in tables}

    before = policies(US)
    yield
    assert [policies(region) for region in REGIONS] == [before] * len(REGIONS)


@pytest.mark.parametrize(("dials", "words"), TABLES, ids=" ".join)
def test_a_table_with_wrong_dials(cluster: Cluster, dials: tuple[str, ...], words: tuple[str, ...]) -> None:
    assert_refused(cluster, US, ["table", "create", "bad", *dials], *words)


@pytest.mark.parametrize(("dials", "words"), CHANGES, ids=" ".join)
def test_a_change_to_wrong_dials(cluster: Cluster, dials: tuple[str, ...], words: tuple[str, ...]) -> None:
    assert_refused(cluster, EU, ["table", "alter", "orders", *dials], *words)


@pytest.mark.parametrize("placement", ["everywhere", ",".join(REGIONS)])
def test_dials_that_count_a_region_before_it_has_the_table(cluster: Cluster, placement: str) -> None:
    widen = ["table", "alter", "narrow", "--placement", placement]
    assert_refused(cluster, US, [*widen, "--ack", "regions(3)"], "the table has 2", "widen it first", "[eu-west, us-east]")
    assert cluster.json(*widen, "--dry-run")["arriving"] == [AP]
    body = {"placement": "everywhere", "ack": "regions(3)"}
    assert request(cluster, US, "PATCH", "/v1/tables/narrow", body).problem == (422, "refused")


def test_a_drop_that_would_give_records_to_another_region(cluster: Cluster) -> None:
    assert_refused(cluster, US, ["table", "drop", "narrow"], "default", "give it placement=everywhere first")


def test_a_policy_file_with_an_unknown_dial(cluster: Cluster, tmp_path: Path) -> None:
    path = tmp_path / "policy.toml"
    path.write_text('writers = "any"\ncolour = "red"\n')
    assert_refused(cluster, US, ["table", "create", "bad", "--policy", str(path)], "unknown dial", "colour", "writers")


@pytest.mark.parametrize(("body", "status", "code"), BODIES, ids=str)
def test_a_wrong_table_over_http(cluster: Cluster, body: dict[str, Any], status: int, code: str) -> None:
    response = request(cluster, US, "POST", "/v1/tables", body)
    assert response.problem == (status, code)
    assert response.headers["content-type"] == "application/problem+json"


@pytest.mark.parametrize("command", REQUESTS, ids=" ".join)
def test_a_wrong_level_or_context_of_a_command(cluster: Cluster, command: tuple[str, ...]) -> None:
    assert not error(cluster, EU, *command).startswith(TIMEOUTS)
