"""A change of a table reaches every region, and clients notice neither the change nor the loss of the catalogue's leader."""

import time
from itertools import groupby

from background import inserter, running, wait_inserted
from harness import Cluster, wait_until
from harness.clients import call
from harness.links import heal, partitioned
from latencies import TABLES, catalogue_changes, probe
from operations import (
    AP,
    EU,
    REGIONS,
    US,
    assert_refused,
    conflicts,
    history,
    kill,
    leader,
    others,
    show,
)

PRESETS_WITH_A_HOME = {"active-passive", "home-region", "partitioned", "synchronous", "external", "global"}


def test_every_available_preset_has_tests(cluster: Cluster) -> None:
    for region in REGIONS:
        wait_until(lambda region=region: len(cluster.http("GET", "/v1/regions", node=region)[1]["regions"]) == 3, "all regions are known")
    available = {preset["name"] for preset in cluster.json("table", "presets")["presets"] if preset["available"]}
    assert available == {"full-geode", "crdt", "siblings", "leaderless"} | PRESETS_WITH_A_HOME


def versions(cluster: Cluster, regions: list[str]) -> set[tuple[int, int]]:
    """The versions of the table `geode` in these regions, each with its `wait_ms`."""
    return {(shown["version"], shown["policy"]["wait_ms"]) for shown in (show(cluster, region, "geode") for region in regions)}


def change_without(cluster: Cluster, lost: str, wait_ms: int) -> None:
    regions = others(lost)
    leader(cluster, regions)
    version = cluster.json("table", "alter", "geode", "--wait-ms", str(wait_ms), node=regions[0])["version"]
    wait_until(lambda: versions(cluster, regions) == {(version, wait_ms)}, f"{regions} have the change")


def agreed_wait_ms(cluster: Cluster) -> int:
    return wait_until(lambda: len(found := versions(cluster, REGIONS)) == 1 and found.pop(), "all regions have one version")[1]


def test_tables_change_and_serve_while_the_leader_is_isolated(cluster: Cluster) -> None:
    cluster.create_table("geode", *TABLES["geode"])
    catalogue_changes(cluster, "geode", 3)
    alone, probes = leader(cluster, REGIONS), {region: probe(cluster, region) for region in REGIONS}
    with running(*probes.values()):
        with partitioned(cluster, alone):
            change_without(cluster, alone, 2001)
            before = versions(cluster, [alone])
            assert_refused(cluster, alone, ["table", "alter", "geode", "--wait-ms", "2999"])
            probes[alone].wait_successes(10)
            assert versions(cluster, [alone]) == before
        # The refused request is committed everywhere or nowhere.
        assert agreed_wait_ms(cluster) in (2001, 2999)
    assert not [error for each in probes.values() for error in each.errors()]


def test_tables_change_and_serve_while_the_leader_is_down(cluster: Cluster) -> None:
    cluster.create_table("geode", *TABLES["geode"])
    dead = leader(cluster, REGIONS)
    probes = [probe(cluster, region) for region in others(dead)]
    with running(*probes):
        kill(cluster, dead)
        change_without(cluster, dead, 2002)
        cluster.fault("start", dead)
        heal(cluster)
        assert agreed_wait_ms(cluster) == 2002
    assert not [error for each in probes for error in each.errors()]


def test_each_write_has_the_acknowledgements_of_its_level_while_the_level_changes(cluster: Cluster) -> None:
    levels, needed = ["local", "majority", "all", "local"], {"local": 1, "majority": 2, "all": 3}
    cluster.create_table("flow", "--ack", "local")
    writers = [inserter(cluster, region, "flow") for region in REGIONS]
    with running(*writers, warm_up=5):
        for version, (region, level) in enumerate(zip(REGIONS, levels[1:], strict=True), start=1):
            cluster.cli("table", "alter", "flow", "--ack", level, "--expect-version", str(version), node=region)
            wait_until(
                lambda level=level: all(done.result["ack"] == level for each in writers for done in each.successes()[-5:]),
                f"five writes of each region have the level {level}",
            )
    for writer in writers:
        assert not writer.errors()
        receipts = [done.result for done in writer.attempts]
        assert [level for level, _ in groupby(receipt["ack"] for receipt in receipts)] == levels
        assert not [receipt for receipt in receipts if receipt["held-by"] < needed[receipt["ack"]]]
    wait_inserted(cluster, REGIONS, "flow", writers)
    assert history(cluster, "flow", "ack") == list(enumerate(levels, start=1))
    assert_refused(cluster, US, ["table", "alter", "flow", "--ack", "all", "--expect-version", "1"], "version 4")


def test_siblings_are_collapsed_only_on_request(cluster: Cluster) -> None:
    def counts() -> set[int]:
        return {len(call(cluster, region, "SIBLINGS", key)[1]) for region in REGIONS for key in keys}

    keys, alter = ["drain:1", "drain:2", "drain:3"], ["table", "alter", "drain", "--merge", "lww"]
    cluster.create_table("drain", "--preset", "siblings")
    with partitioned(cluster, US):
        for key in keys:
            call(cluster, EU, "SET", key, "there")
            # The later write wins, so the two need different timestamps.
            time.sleep(0.05)
            call(cluster, US, "SET", key, "here")
    writers = [inserter(cluster, region, "drain") for region in REGIONS]
    with running(*writers, warm_up=5):
        assert_refused(cluster, US, alter, "3 keys, 3 values", "--collapse")
        counted = cluster.json(*alter, "--dry-run", node=EU)["would_collapse"]
        assert (counted["keys"], counted["values"], counts()) == (3, 3, {2})
        cluster.cli(*alter, "--collapse", node=AP)
        for writer in writers:
            writer.wait_successes(5)
    assert not [error for writer in writers for error in writer.errors()]
    wait_until(lambda: counts() == {1}, "each key has one value")
    for region in REGIONS:
        assert call(cluster, region, "MGET", *keys) == ["here"] * 3
        lost = {loss["key"]: loss["loser"]["value"] for loss in conflicts(cluster, region, "drain") if loss["rule"] == "collapse"}
        assert lost == dict.fromkeys(keys, "there")
    assert history(cluster, "drain", "merge") == [(1, "siblings"), (2, "lww")]
    wait_inserted(cluster, REGIONS, "drain", writers)
