"""Two nodes that only files connect."""

import json
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
import redis
from harness import Node, wait_until
from sites import (
    Sites,
    converge,
    exchange,
    export,
    fill,
    kill,
    load,
    must,
    problems,
    refusal,
    state,
    wait_reported,
)


@pytest.mark.short
def test_files_alone_give_equal_digests_despite_kills(sites: Sites) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    for node in (earth, mars):
        node.redis().incrby("counter", 5)
        fill(node, f"{node.port}-", 200, size=10_000)
    for sender, recipient, region in ((earth, mars, "mars"), (mars, earth, "earth")):
        file, before = export(sender, region), state(recipient)
        command = [sites.program, "bundle", "import", "--at", recipient.url, file]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
            wait_until(lambda node=recipient, old=before: state(node) != old, "the import begins")
            kill(recipient)
        kill(sender)
        recipient.start()
        sender.start()
    converge(earth, mars)
    assert (mars.redis().get("counter"), mars.redis().dbsize()) == ("10", 401)
    assert load(mars, export(earth, "mars"))[0]["digests_agree"] is True
    assert mars.alarms() == earth.alarms() == {}
    for command in (["QUOTA.CREATE", "stock", 9], ["RATELIMIT", "limit", 9, 1000]):
        with pytest.raises(redis.ResponseError, match="remote region holds no shares"):
            mars.redis().execute_command(*command)
    assert earth.http("GET", "/v1/remote-regions")[1]["nodes"][0]["report_age_ms"] is not None


def test_bad_bundles_change_nothing(sites: Sites) -> None:
    earth, other = sites.node("earth"), sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    sites.node("mars", other, remote=True)
    assert "another cluster" in refusal(mars, export(other, "mars"))
    exchange(earth, mars)
    assert "another cluster" in refusal(mars, export(other, "mars"))
    files = []
    for _ in range(2):
        earth.redis().incr("counter")
        files.append(export(earth, "mars", "--since-last"))
    whole, bad = files[0].read_bytes(), sites.directory / "bad"
    flipped = whole[:20] + bytes([whole[20] ^ 1]) + whole[21:]
    for content, word in ((whole[:-1], "truncated"), (flipped, "damaged"), (whole[:-3] + b"abc", "damaged")):
        bad.write_bytes(content)
        assert word in refusal(mars, bad)
    assert "an earlier bundle is missing" in refusal(mars, files[1])
    assert "the bundle is for mars" in refusal(earth, files[0])
    assert [done["applied"] for done in load(mars, files[1], files[0], files[1])] == [1, 1, 0]
    assert mars.redis().get("counter") == "2"
    mars.redis().set("late", 1)
    late = export(mars, "earth")
    assert earth.run("region", "remove", "mars").returncode == 0
    assert "was removed" in refusal(earth, late)


def test_a_full_bundle_keeps_the_unconfirmed_writes_of_its_recipient(sites: Sites) -> None:
    earth = sites.node("earth", settings="[storage]\njournal_segment_bytes = 1048576\njournal_retain_bytes = 1048576")
    mars = sites.node("mars", earth, remote=True)
    earth.redis().mset({"counter": 1, "deleted": 1})
    exchange(earth, mars)
    mars.redis().incrby("counter", 10)
    earth.redis().incrby("counter", 100)
    earth.redis().delete("deleted")
    fill(earth, "k", 200, size=10_000)
    # A restart stores the records, after which the journal is truncated.
    earth.stop()
    earth.start()
    attempt = ("bundle", "export", "--for", "mars", "--to", str(sites.directory / "attempts"))
    wait_until(lambda: "--full" in earth.run(*attempt).stderr, "the journal no longer covers mars", timeout_s=60)
    assert load(mars, export(earth, "mars", "--full"))[0]["has_records"]
    kill(mars)
    mars.start()
    assert mars.redis().mget("counter", "deleted") == ["111", None]
    load(earth, export(mars, "earth"))
    converge(earth, mars)
    assert (earth.redis().get("counter"), earth.redis().dbsize()) == ("111", 201)


def test_placements_homes_and_erasures(sites: Sites) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    assert earth.run("table", "create", "private", "--placement", "earth").returncode == 0
    assert earth.run("table", "create", "orders", "--home", "earth").returncode == 0
    earth.redis().mset({"private:1": "x", "person": "ann"})
    earth.redis().set("orders:1", "x")
    load(mars, export(earth, "mars", "--full"))
    exchange(earth, mars)
    assert sorted(mars.redis().keys()) == ["orders:1", "person"]
    for command, word in ((["SET", "orders:1", "y"], "remote region"), (["WITH", "ACK", "all", "SET", "a", 1], "remote")):
        with pytest.raises(redis.ResponseError, match=word):
            mars.redis().execute_command(*command)
    assert "remote region" in mars.run("table", "create", "t").stderr
    assert "remote region" in earth.run("table", "alter", "private", "--placement", "everywhere").stderr

    def erasure() -> dict:
        return earth.http("GET", "/v1/erasures")[1]["erasures"][-1]

    body = json.dumps({"keys": ["person"], "purge_now": True})
    assert earth.http("POST", "/v1/erasures", {"Content-Type": "application/json"}, body)[0] == 200
    assert (erasure()["state"], erasure()["nodes"][1]["state"]) == ("deleting", "waiting")
    mars.redis().set("person", "written before Mars knew")
    assert load(earth, export(mars, "earth"))[0]["applied"] >= 1
    wait_until(lambda: earth.redis().get("person") is None, "the late write is deleted without another bundle")
    wait_until(lambda: exchange(earth, mars) or erasure()["state"] == "purged", "bundles confirm it", timeout_s=90)
    assert mars.redis().get("person") is None


def has_in_files(node: Node, text: str) -> bool:
    def has(file: Path) -> bool:
        with suppress(OSError):
            return text.encode() in file.read_bytes()
        return False

    return any(map(has, (node.directory / "data").rglob("*")))


def test_an_absent_region_does_not_delay_an_erasure_in_a_table_that_it_never_stored(sites: Sites) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    assert earth.run("table", "create", "private", "--placement", "earth").returncode == 0
    earth.redis().mset({"private:ann": "Zq8x1Lw", "kept": 1})
    mars.redis().set("own", 1)
    erasure = json.loads(earth.run("erase", "private:ann", "--now", "--json").stdout)
    assert [erasure["state"]] + [node["state"] for node in erasure["nodes"]] == ["purged", "purged", "exempt"]
    assert not has_in_files(earth, "Zq8x1Lw") and earth.redis().set("private:ann", "new")
    load(mars, export(earth, "mars", "--full"))
    # Earth sends increments again once it knows that the full bundle has arrived.
    load(earth, export(mars, "earth"))
    # The digests differ by the table that only Earth stores.
    wait_until(lambda: exchange(earth, mars) or state(earth)[0] == state(mars)[0], "equal vectors")
    assert [site.redis().mget("kept", "own") for site in (earth, mars)] == [["1", "1"]] * 2


@pytest.mark.parametrize("options", [(), ("--full",)])
def test_a_bundle_after_the_request_does_not_carry_the_erased_value(sites: Sites, options: tuple[str, ...]) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    earth.redis().hincrby("person", "visits", 3)
    exchange(earth, mars)
    earth.redis().hset("person", mapping={"visits": "Zq8x1Lw", "Zq8x1Lw": 1})
    earth.redis().mset({"string": "Zq8x1Lw", "kept": "Kp3v9Rt"})
    name = json.loads(earth.run("erase", "person", "string", "--now", "--no-wait", "--json").stdout)["id"]
    load(mars, export(earth, "mars", *options))
    assert mars.redis().keys() == ["kept"] and not has_in_files(mars, "Zq8x1Lw")
    assert options or has_in_files(mars, "Kp3v9Rt")

    def is_purged() -> bool:
        exchange(earth, mars)
        return earth.http("GET", f"/v1/erasures/{name}")[1]["state"] == "purged"

    wait_until(is_purged, "bundles confirm the erasure", timeout_s=90)
    converge(earth, mars)


def test_a_write_before_a_narrowing_is_imported_where_its_table_is_stored(sites: Sites) -> None:
    earth = sites.node("earth")
    venus = sites.node("venus", earth)
    mars = sites.node("mars", earth, remote=True)
    assert earth.run("table", "create", "t").returncode == 0
    exchange(earth, mars)
    assert "the bundle is for earth" in refusal(venus, export(mars, "earth"))
    for key in ("before", "t:1", "after"):
        mars.redis().set(key, 1)
    wait_until(lambda: earth.run("table", "alter", "t", "--placement", "venus").returncode == 0, "t is narrowed")

    def assert_blocked(file: Path, advice: str) -> None:
        done = earth.run("bundle", "import", str(file))
        assert done.returncode == 1 and "until venus has that write" in done.stderr and advice in done.stderr, done
        assert earth.redis().mget("before", "after") == ["1", None]

    early = export(mars, "earth")
    assert_blocked(early, "import this file there")
    load(mars, export(earth, "mars"))
    assert_blocked(export(mars, "earth"), "--for venus")
    for node in (earth, mars):
        assert "--for venus" in node.run("bundle", "status").stdout
        wait_until(lambda it=node: "remote:mars" in it.alarms(), "the alarm fires", timeout_s=60)
    assert load(venus, early)[0]["applied"] == 2
    wait_until(lambda: earth.redis().get("after") == "1", "venus passes the writes on")
    assert venus.redis().get("t:1") == "1"
    exchange(earth, mars)
    for node in (earth, mars):
        assert node.http("GET", "/v1/remote-regions")[1]["blocked"] == []


@pytest.mark.parametrize("key", [pytest.param("order", marks=pytest.mark.short), "own:1", "shared:1"])
def test_a_bundle_carries_the_writes_of_a_region_that_is_down(sites: Sites, key: str) -> None:
    earth = sites.node("earth")
    venus = sites.node("venus", earth)
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    for table, regions in (("own", "earth"), ("shared", "earth,venus")):
        must(earth, "table", "create", table, "--placement", regions)
    wait_until(lambda: venus.http("GET", "/v1/tables/shared")[0] == 200, "venus knows the tables")
    venus.stop()
    earth.redis().set(key, "Zq8x1Lw")
    load(mars, export(earth, "mars"))
    kill(earth)
    venus.start()
    assert load(venus, export(mars, "venus"))[0]["applied"] == 0, "no write depends on it yet"
    mars.redis().set("log", 1)
    file = export(mars, "venus")
    if key == "shared:1":
        # Venus needs the value, which Mars must not have.
        assert "depends on writes of earth" in refusal(venus, file)
        wait_reported(venus, "imports from mars are blocked")
        earth.start()
    load(venus, file)
    assert problems(venus) == []
    assert venus.redis().get("log") == "1"
    assert (has_in_files(mars, "Zq8x1Lw"), has_in_files(venus, "Zq8x1Lw")) == (key == "order", key != "own:1")


@pytest.mark.parametrize("is_busy", [False, True])
def test_a_remote_region_keeps_its_writes_when_a_removed_region_loses_earlier_ones(sites: Sites, is_busy: bool) -> None:
    earth = sites.node("earth")
    venus, mercury = sites.node("venus", earth), sites.node("mercury", earth)
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    earth.redis().set("old", "kept")
    wait_until(lambda: mercury.redis().get("old") and "mars" in must(mercury, "bundle", "status"), "mercury follows")
    earth.stop()
    venus.stop()
    mercury.redis().mset({"old": "lost", "new": "lost"})
    load(mars, export(mercury, "mars", "--full"))
    kill(mercury)
    earth.start()
    venus.start()
    mars.redis().incr("log")
    wait_until(lambda: earth.run("region", "remove", "mercury").returncode == 0, "mercury is removed", timeout_s=60)
    if is_busy:
        load(mars, export(earth, "mars"))
        # Venus might have the write.
        venus.stop()
        assert "depends on writes of a removed node" in refusal(earth, export(mars, "earth"))
        wait_reported(earth, "imports from mars are blocked")
        venus.start()
        text = must(earth, "bundle", "import", str(export(mars, "earth")))
        assert "applied 1 new writes" in text and "skipped the lost writes of a removed node in mercury" in text
    else:
        file = export(mars, "earth")
        results = [(it["applied"], it["skipped_lost_writes_of"]) for it in load(earth, file, file)]
        assert results == [(1, ["mercury"]), (0, [])]
    kill(earth)
    earth.start()
    if is_busy:
        mars.redis().incr("log")
        load(mars, export(earth, "mars", "--full"))
        wait_reported(mars, "lost writes of a removed node")
        load(earth, export(mars, "earth"))
    load(mars, export(earth, "mars", "--full"))
    load(earth, export(mars, "earth"))
    converge(earth, mars)
    wait_until(lambda: state(venus) == state(earth), "venus follows", timeout_s=60)
    for node in (earth, venus, mars):
        assert node.redis().mget("old", "new", "log") == ["kept", None, str(1 + is_busy)] and problems(node) == []


def test_the_audit_report_has_the_data_that_leaves_in_bundles(sites: Sites) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    for words in ("audit enable", "table create users --placement earth --global-fields plan"):
        done = earth.run(*words.split())
        assert done.returncode == 0, done.stderr
    wait_until(lambda: earth.http("GET", "/v1/tables/users")[0] == 200, "the table exists")
    earth.redis().hset("users:42", mapping={"plan": "pro", "address": "Dublin"})
    file = export(earth, "mars")
    report = earth.http("GET", "/v1/audit/report")[1]
    assert ("mars", "users", "global_fields") in {(it["to"], it["table"], it["reason"]) for it in report["flows"]}
    assert any(it["kind"] == "export" and file.name in it["detail"] for it in report["changes"])
    assert report["regions_omitted"] == ["mars"] and "Not included: the logs of mars" in earth.run("audit", "report").stdout


def test_with_the_default_dials_an_invitation_names_or_creates_the_table_to_write(new_node) -> None:
    earth = new_node("earth")
    earth.start()
    assert "table create TABLE --writers any" in earth.cli("region", "invite", "moon", "--remote")
    assert "has a home" in earth.run("region", "invite", "mars", "--remote", "--table", "default").stderr
    assert "locally: samples" in earth.cli("region", "invite", "mars", "--remote", "--table", "samples")
