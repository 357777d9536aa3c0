"""Writes of a remote region to a table that has got a home in its absence."""

import json
import os
import signal
import socket

import pytest
import redis
from harness import Node, freeze, wait_until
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
    state,
    wait_reported,
)


def stranded(node: Node) -> list[str]:
    return ["; ".join(write["commands"]) for write in node.http("GET", "/v1/stranded-writes")[1]["writes"]]


@pytest.mark.parametrize("writers", [pytest.param("home(earth)", marks=pytest.mark.short), "consensus(earth)"])
def test_a_late_write_is_stranded_and_a_full_bundle_removes_it_from_its_origin(sites: Sites, writers: str) -> None:
    earth = sites.node("earth")
    others = [sites.node(region, earth) for region in ("venus", "mercury") if "consensus" in writers]
    mars = sites.node("mars", earth, remote=True)
    earth.redis().mset({"t:old": "kept", "t:count": 1})
    exchange(earth, mars)
    mars.redis().set("t:early", "in time")
    load(earth, export(mars, "earth"))
    must(earth, "table", "create", "t", "--writers", writers)
    wait_until(lambda: earth.redis().set("t:seat", "ann"), "the table takes writes")
    mars.redis().mset({"t:seat": "bob", "log": "sold"})
    mars.redis().delete("t:old")
    mars.redis().incrby("t:count", 10)
    file = export(mars, "earth")
    load(earth, file, file)

    def values(node: Node) -> list[str]:
        return [node.redis().execute_command("WITH", "READ", "eventual", "GET", key) for key in expected]

    expected = {"t:seat": "ann", "t:old": "kept", "t:count": "1", "t:early": "in time", "log": "sold"}
    for node in (earth, *others):
        wait_until(lambda it=node: state(it) == state(earth), "the import is passed on")
        assert values(node) == list(expected.values())
        assert stranded(node) == ["SET t:seat bob", "DEL t:old", "INCRBY t:count 10"]
    wait_until(lambda: "stranded:t" in earth.alarms(), "the alarm fires")

    assert load(mars, export(earth, "mars"))[0]["digests_agree"] is None
    kill(mars)
    mars.start()
    load(earth, export(mars, "earth"))
    for node in (earth, mars):
        wait_reported(node, "mars wrote to t before")
    fill(earth, "filler", 40, size=10_000)
    mars.redis().set("unconfirmed", 1)
    load(mars, export(earth, "mars", "--full"))
    assert values(mars) == list(expected.values()) and mars.redis().get("unconfirmed") == "1"
    load(earth, export(mars, "earth"))
    replay = earth.run("stranded", "replay")
    assert "newer values" in replay.stdout
    converge(earth, mars)
    assert (values(mars)[:3], stranded(earth)) == (["ann", None, "11"], ["SET t:seat bob"]), replay.stderr
    assert problems(earth) == problems(mars) == []


def transfer(node: Node, source: str, target: str) -> list[int]:
    pipeline = node.redis().pipeline(transaction=False)
    pipeline.execute_command("WITH", "ID", "transfer", "MULTI").decrby(source, 10).incrby(target, 10)
    return pipeline.execute_command("EXEC").execute()[-1]


@pytest.mark.parametrize("late", ["a", "ab"])
def test_a_late_transaction_counts_once_despite_a_retry_and_a_replay(sites: Sites, late: str) -> None:
    earth = sites.node("earth")
    for region in ("venus", "mercury"):
        sites.node(region, earth)
    mars = sites.node("mars", earth, remote=True)
    pairs = [("a:1", "b:1"), ("b:2", "a:2"), ("a:3", "b:3")]
    keys = [key for pair in pairs for key in pair]
    earth.redis().mset(dict.fromkeys(keys, 100))
    exchange(earth, mars)
    assert [transfer(mars, *pair) for pair in pairs] == [[90, 110]] * 3
    for table in "ab":
        must(earth, "table", "create", table, "--preset", "external", "--home", "earth")
        wait_until(lambda it=table: earth.redis().set(f"{it}:ready", 1), "the table takes writes")
        if late.endswith(table):
            load(earth, export(mars, "earth"))
    assert [transfer(earth, *pair) for pair in pairs[:2]] == [[90, 110]] * 2
    must(earth, "stranded", "replay")
    if late == "ab":
        assert transfer(earth, *pairs[2]) == [90, 110]
    assert earth.redis().mget(keys) == ["90", "110"] * 3 and stranded(earth) == []
    load(mars, export(earth, "mars", "--full"))
    converge(earth, mars)
    assert mars.redis().execute_command("WITH", "READ", "eventual", "MGET", *keys) == ["90", "110"] * 3
    with pytest.raises(redis.ResponseError, match="NOHOME"):
        mars.redis().mget(keys)


@pytest.mark.parametrize("dials", [["--ack", "majority"], ["--preset", "external"]], ids=["home", "consensus"])
def test_a_retry_before_the_import_counts_twice_only_in_tables_without_a_home(sites: Sites, dials: list[str]) -> None:
    earth = sites.node("earth")
    sites.node("venus", earth)
    importer = sites.node("mercury", earth)
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    expected = {
        ("t:1", "t:2"): ["-10", "10"],
        ("t:3", "any:3"): ["-10", "20"],
        ("any:4", "t:4"): ["-20", "10"],
        ("any:5", "any:6"): ["-20", "20"],
    }
    for pair in [*expected, ("t:7", "any:7")]:
        assert transfer(mars, *pair) == [-10, 10]
    must(earth, "table", "create", "t", "--home", "earth", *dials)
    wait_until(lambda: earth.redis().set("t:ready", 1), "the table takes writes")
    # The last one is another request with the same id, so it does not replace the late write.
    for pair in [*expected, ("t:7", "any:8")]:
        assert transfer(earth, *pair) == [-10, 10]
    wait_until(lambda: state(importer) == state(earth), "the importer has the retries")
    load(importer, export(mars, "mercury"))
    wait_until(lambda: state(importer) == state(earth), "the import is passed on")
    assert stranded(earth) == ["INCRBY t:7 -10"]
    must(earth, "stranded", "replay")
    assert [transfer(earth, *pair) for pair in expected] == [[-10, 10]] * 4
    load(mars, export(earth, "mars", "--full"))
    converge(earth, mars)
    for node in (earth, mars):
        values = {pair: node.redis().execute_command("WITH", "READ", "eventual", "MGET", *pair) for pair in expected}
        assert values == expected


def test_a_late_flush_is_stranded_although_its_origin_learns_of_the_home_first(sites: Sites) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    earth.redis().mset({"t:1": "kept", "other": "kept"})
    exchange(earth, mars)
    must(earth, "table", "create", "t", "--home", "earth")
    mars.redis().flushall()
    load(mars, export(earth, "mars", "--full"))
    wait_reported(mars, "stranded writes")
    load(earth, export(mars, "earth"))
    assert stranded(earth) == ["FLUSHALL"] and "is a FLUSHALL" in earth.run("stranded", "replay").stdout
    load(mars, export(earth, "mars", "--full"))
    assert mars.redis().mget("t:1", "other") == ["kept"] * 2 and state(mars) == state(earth) and problems(mars) == []


def test_an_erasure_removes_a_late_write_from_the_list_and_from_its_origin(sites: Sites) -> None:
    earth = sites.node("earth")
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)
    must(earth, "table", "create", "t", "--home", "earth")
    mars.redis().set("t:ann", "secret")
    exchange(earth, mars)
    assert stranded(earth) == ["SET t:ann secret"]
    name = json.loads(must(earth, "erase", "t:ann", "--now", "--no-wait", "--json"))["id"]

    def is_purged() -> bool:
        load(mars, export(earth, "mars", *["--full"] * bool(problems(earth))))
        load(earth, export(mars, "earth"))
        return earth.http("GET", f"/v1/erasures/{name}")[1]["state"] == "purged"

    wait_until(is_purged, "bundles confirm the erasure", timeout_s=90)
    assert stranded(earth) == stranded(mars) == [] and mars.redis().get("t:ann") is None


def test_a_node_with_a_link_fetches_the_keys_of_its_late_writes(sites: Sites) -> None:
    cluster = sites.dev(["us-east", "eu-west"], ["--remote", "moon"])
    moon, earth = cluster.redis("moon"), cluster.redis("us-east")
    wait_until(lambda: moon.set("t:early", 1) and earth.get("t:early"), "the Moon takes writes", timeout_s=60)
    # The Moon learns of the home only after its write, because it is paused meanwhile.
    pid = int(moon.info("server")["process_id"])
    with socket.create_connection(("127.0.0.1", cluster.resp_port("moon"))) as client:
        freeze(pid)
        try:
            client.sendall(b"SET t:seat bob\r\n")
            cluster.cli("table", "create", "t", "--home", "us-east")
            wait_until(lambda: earth.set("t:seat", "ann"), "the table takes writes")
        finally:
            os.kill(pid, signal.SIGCONT)
        assert client.recv(5) == b"+OK\r\n"
    wait_until(lambda: "SET t:seat bob" in cluster.cli("stranded", "list"), "the write is listed", timeout_s=60)

    def has_converged() -> bool:
        return len({cluster.http("GET", "/status", node=region)[1]["digest"] for region in cluster.regions}) == 1

    wait_until(lambda: moon.get("t:seat") == "ann" and has_converged(), "the Moon has the home's value", timeout_s=90)
