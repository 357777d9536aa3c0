"""A node without links whose wall clock is wrong."""

import json
import time

import pytest
from harness import Node, wait_until
from harness.clocks import shift_clock
from sites import (
    Sites,
    converge,
    exchange,
    export,
    kill,
    load,
    must,
    problems,
    refusal,
    state,
    wait_reported,
)

DAY_S = 86_400


def set_clock(node: Node, offset_s: int) -> None:
    shift_clock(node.environment, node.directory, offset_s)


def boot(node: Node, offset_s: int) -> None:
    node.stop()
    set_clock(node, offset_s)
    node.start()


def planets(sites: Sites) -> tuple[Node, Node]:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    return earth, mars


@pytest.mark.parametrize(
    ("change", "days", "text"),
    [
        pytest.param(set_clock, 365, "365 days ahead", marks=pytest.mark.short),
        (set_clock, -3, "3 days back"),
        (boot, 10, "10 days ahead"),
        (boot, -9000, "9000 days back"),
    ],
)
def test_a_wrong_clock_is_ignored_and_reported_at_both_ends(sites: Sites, change, days: int, text: str) -> None:
    earth, mars = planets(sites)
    mars.redis().set("session", 1, ex=3600)
    change(mars, days * DAY_S)
    mars.redis().set("during", 1, ex=3600)
    wait_reported(mars, text)
    load(earth, export(mars, "earth"))
    wait_reported(earth, text)
    assert all(0 < node.redis().ttl(key) <= 3601 for node in (earth, mars) for key in ("session", "during"))
    set_clock(mars, 0)
    mars.redis().set("after", 1)
    converge(earth, mars)
    assert earth.redis().get("after") == "1" and problems(earth) == problems(mars) == []


@pytest.mark.short
def test_writes_dated_in_the_future_arrive_and_move_no_other_clock(sites: Sites) -> None:
    earth, mars = planets(sites)
    venus = sites.node("venus", earth)
    # Five days may have passed while the node was stopped, so it cannot notice.
    boot(mars, 5 * DAY_S)
    mars.redis().mset({"log": "future", "kept": "future"})
    file = export(mars, "earth")
    error = refusal(earth, file)
    assert "5 days ahead" in error and "--accept-future-timestamps" in error
    load(mars, export(earth, "mars"))
    for node in (earth, mars):
        wait_reported(node, "5 days ahead")

    set_clock(mars, 0)
    must(mars, "bundle", "accept-clock")
    must(earth, "bundle", "import", "--accept-future-timestamps", str(file))
    for node in (earth, mars):
        kill(node)
        node.start()
    mars.redis().set("log", "present")
    # This bundle repeats the unconfirmed write from the future.
    load(earth, export(mars, "earth"))
    earth.redis().set("own", 1)
    converge(earth, mars)
    wait_until(lambda: state(venus) == state(earth), "a third region accepts the writes")
    for node in (earth, venus, mars):
        assert node.redis().mget("log", "kept") == ["present", "future"] and problems(node) == []
        assert node.metric("lightcone_stamps_ahead_milliseconds") < 60_000
    assert all(alarm["since_ms"] < time.time() * 1000 + 60_000 for alarm in mars.http("GET", "/v1/alarms")[1]["alarms"])
    assert "kept" in must(earth, "timestamps")
    must(earth, "timestamps", "rewrite", "--all")
    assert "kept" not in must(earth, "timestamps")
    assert "on a remote node" in earth.run("bundle", "accept-clock").stderr


def test_a_problem_ends_when_a_later_bundle_goes_to_another_region(sites: Sites) -> None:
    earth, mars = planets(sites)
    venus = sites.node("venus", earth)
    set_clock(mars, DAY_S)
    exchange(earth, mars)
    wait_reported(earth, "24 hours ahead")
    set_clock(mars, 0)
    load(venus, export(mars, "venus"))
    wait_until(lambda: problems(earth) == [], "earth learns of the later bundle")


def test_a_problem_stays_when_a_restart_has_set_the_remote_time_back(sites: Sites) -> None:
    earth, mars = planets(sites)
    venus = sites.node("venus", earth)
    # After its restart the node counts on from its last write, which is then older than its last bundle.
    time.sleep(5)
    load(earth, export(mars, "earth"))
    boot(mars, 10 * DAY_S)
    mars.redis().set("during", 1)
    wait_reported(mars, "10 days ahead")
    load(earth, export(mars, "earth"))
    wait_until(lambda: venus.redis().get("during"), "the write has reached the other region")
    # That region's heartbeats repeat the time of the older bundle.
    time.sleep(2)
    assert "10 days ahead" in str(problems(earth))


def test_an_import_names_the_offset_of_a_clock_that_is_behind(sites: Sites) -> None:
    earth, mars = planets(sites)
    set_clock(mars, -3 * 3600)
    assert json.loads(must(mars, "bundle", "accept-clock", "--json"))["now_ms"] < (time.time() - 7200) * 1000
    earth.redis().set("order", 1)
    files = [export(earth, "mars"), export(earth, "mars", "--full")]
    for file in files:
        assert "3 hours ahead of the clock of mars" in refusal(mars, file)
    wait_reported(mars, "3 hours ahead")
    # The bundle confirms this jump.
    set_clock(mars, 0)
    load(mars, export(earth, "mars"))
    assert mars.redis().get("order") == "1" and problems(mars) == []
