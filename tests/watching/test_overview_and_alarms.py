"""The overview, alarms, figures and costs of three regions, over HTTP and as commands."""

from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import pytest
from harness import Cluster, running_cluster, wait_until

pytestmark = pytest.mark.short

NEAR, FAR = "us-east", "eu-west"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        yield cluster


def get(cluster: Cluster, name: str) -> Any:
    return cluster.http("GET", f"/v1/{name}")[1]


def alarms(cluster: Cluster) -> list[str]:
    return [alarm["id"] for alarm in get(cluster, "alarms")["alarms"]]


def test_the_overview_shows_every_region_and_link(cluster: Cluster) -> None:
    def has_all_links() -> bool:
        links = get(cluster, "overview")["links"]
        return len(links) == 3 * 2 and all(link["up"] and link["rtt_ms"] for link in links)

    # The other regions send their reports only after the first request.
    wait_until(has_all_links, "every link is shown from both of its ends")
    overview = get(cluster, "overview")
    assert {region["name"] for region in overview["regions"]} == set(cluster.regions)
    wait_until(lambda: all(region["reachable"] for region in get(cluster, "overview")["regions"]), "all are reachable")
    far = [link for link in overview["links"] if link["floor_ms"] > 1]
    assert far and all(link["rtt_ms"] >= link["floor_ms"] for link in far), "no link is faster than light"
    wait_until(lambda: not alarms(cluster), "no alarm is active")


def test_a_command_runs_in_the_chosen_region(cluster: Cluster) -> None:
    def run(*words: str, **options: str) -> Any:
        return cluster.http("POST", "/v1/commands", {"words": words, **options})[1]

    done = run("SET", "watched:1", "x", region=FAR, ack="regions(2)")
    assert (done["region"], done["reply"]) == (FAR, "OK")
    assert done["receipt"]["level"].startswith("regions(2)")
    assert "WRONGTYPE" in run("LPUSH", "watched:1", "x", region=FAR)["reply"]["error"]
    assert run("PING", region="atlantis")["code"] == "not_found"


def test_a_partition_raises_an_alarm_that_can_be_silenced(cluster: Cluster) -> None:
    def link() -> dict[str, Any]:
        return next(link for link in get(cluster, "overview")["links"] if (link["from"], link["to"]) == (NEAR, FAR))

    alarm = f"region-lost:{FAR}"
    cluster.http("POST", "/v1/world/orders", {"order": "cut", "a": FAR})
    wait_until(lambda: not link()["up"], "the link is shown as down")
    wait_until(lambda: alarm in alarms(cluster), "the alarm begins")
    listed = cluster.cli("alarms")
    assert alarm in listed and "critical" in listed
    assert "CRITICAL" in cluster.cli("top", "--once").splitlines()[0]
    assert "silenced until" in cluster.cli("alarms", "silence", alarm, "--for", "10m")
    assert "no alarm" in cluster.cli("top", "--once")
    assert cluster.http("DELETE", f"/v1/alarms/{quote(alarm, safe='')}/silence")[1]["silenced_until_ms"] is None
    cluster.http("POST", "/v1/world/orders", {"order": "heal", "a": None, "b": None})
    wait_until(lambda: not alarms(cluster), "the alarm ends")


def test_writes_are_counted_for_their_table(cluster: Cluster) -> None:
    def sent(name: str) -> int:
        return sum(table[name] for table in get(cluster, "cost")["tables"] if table["table"] == "default")

    client = cluster.redis(NEAR)
    for number in range(100):
        client.set(f"watched:{number}", "x" * 100)
    wait_until(lambda: sent("writes") >= 100, "the writes are counted")
    wait_until(lambda: sent("bytes") > 100 * 100 * 2, "their bytes count for each other region")
    assert "default" in cluster.cli("cost", "--price-per-gb", "0.09")


def test_each_figure_has_a_value_for_each_minute_of_a_day(cluster: Cluster) -> None:
    figures = get(cluster, "figures")
    assert {len(figure["values"]) for figure in figures["figures"]} == {1440}
    assert figures["step_ms"] == 60_000
