"""Consumers that change region during partitions, kills and failovers."""

import os
import subprocess
import threading
from contextlib import suppress
from itertools import count

import pytest
import redis
from consumers import contents, copy_of, lines, server_sent
from harness import wait_until
from harness.ports import port_block
from sharded import sharded

US, EU, ASIA = "us-east", "eu-west", "ap-northeast"


@pytest.fixture(autouse=True)
def healed(request):
    yield
    if "shared" in request.fixturenames:
        request.getfixturevalue("shared").fault("heal")


@pytest.mark.parametrize("failures", [pytest.param(1, marks=pytest.mark.short), 3])
def test_a_consumer_that_changes_region_misses_nothing(start_cluster, follow, failures):
    cluster = start_cluster()
    cluster.create_table("a")
    urls = [cluster.url(region) for region in (US, EU, ASIA)]
    followers = [follow(urls, "a"), follow(urls, "a", "--snapshot")]
    acknowledged, stopped = {US: [], EU: [], ASIA: []}, threading.Event()

    def write(region):
        client = cluster.redis(region)
        for n in count():
            if stopped.wait(0.02):
                return
            with suppress(redis.RedisError):
                batch = client.pipeline().set("a:last", f"{region} {n}").incr("a:count").rpush("a:log", n)
                batch.ltrim("a:log", -20, -1).hset(f"a:{n % 7}", region, n).delete(f"a:{(n + 3) % 7}").execute()
                acknowledged[region].append(f"{region} {n}")

    def wait_for_writes_of(region):
        mark = len(acknowledged[region]) + 20
        wait_until(lambda: len(acknowledged[region]) > mark, f"{region} accepts writes", 90)
        for follower in followers:
            follower.wait_for(event="change", value=acknowledged[region][mark])

    writers = [threading.Thread(target=write, args=[region]) for region in acknowledged]
    for writer in writers:
        writer.start()
    try:
        for current, following in [(US, EU), (EU, ASIA), (ASIA, US)][:failures]:
            # The consumers get writes that no other region has, and must continue without them.
            cluster.fault("cut", current)
            wait_for_writes_of(current)
            cluster.fault("kill", current)
            wait_for_writes_of(following)
            cluster.fault("start", current)
            cluster.fault("heal")
            wait_for_writes_of(current)
    finally:
        stopped.set()
        for writer in writers:
            writer.join()
    cluster.wait_converged()
    for follower in followers:
        for region, values in acknowledged.items():
            follower.wait_for(event="change", value=values[-1])
            first = {it["id"]: it["value"] for it in follower.events(event="change", key="a:last", region=region)}
            assert [value for value in first.values() if value in set(values)] == values
        increments = {it["id"] for it in follower.events(event="change", key="a:count")}
        assert len(increments) == int(cluster.redis(US).get("a:count"))
    wait_until(lambda: copy_of(followers[1].events()) == contents(cluster.redis(EU), "a"), "the copy is equal")


def test_a_write_that_a_failover_discards_is_hidden_or_revoked(shared, follow):
    shared.create_table("safe", "--home", EU, "--ack", "majority", "--failover", "auto")
    shared.create_table("fast", "--home", EU, "--ack", "local", "--failover", "auto")
    for table in ("safe", "fast"):
        wait_until(lambda table=table: shared.redis(US).set(f"{table}:k", "kept"), "a first write")
    shared.wait_converged()
    safe = follow([shared.url(EU), shared.url(US)], "safe", "--snapshot")
    fast = follow([shared.url(EU)], "fast", "--snapshot")
    client, stopped = shared.redis(EU), threading.Event()

    def write():
        connections = []
        for n in count():
            if stopped.wait(0.02):
                return
            with suppress(redis.RedisError):
                client.set(f"fast:{n}", "v")
            # The reply would wait for the commit.
            if n < 150:
                connections.append(redis.Connection(port=shared.resp_port(EU)))
                connections[-1].send_command("SET", f"safe:{n}", "v")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        fast.wait_for(event="change")
        shared.fault("cut", EU)
        for table in ("safe", "fast"):
            wait_until(lambda table=table: shared.redis(US).set(f"{table}:k", "after"), "the failover", 90)
    finally:
        stopped.set()
        writer.join()
    safe.wait_for(event="change", value="after")
    shared.fault("heal")
    notice = fast.wait_for(event="discarded")
    shared.wait_converged()
    for table, follower in [("safe", safe), ("fast", fast)]:
        stored = contents(shared.redis(US), table)
        wait_until(lambda follower=follower, stored=stored: copy_of(follower.events()) == stored, "the copy", 60)
    assert {it["key"] for it in safe.events() if "key" in it} == set(contents(shared.redis(US), "safe"))
    lost = [it for it in fast.events(event="change") if it["key"] not in stored]
    assert lost and all(notice["after"] < int(it["id"].split("-")[1]) <= notice["upto"] for it in lost)


def test_only_regions_that_hold_the_table_and_its_changes_serve_it(shared, follow):
    shared.create_table("eu", "--placement", EU)
    wait_until(lambda: "elsewhere" in shared.run("changes", "eu", node=US).stderr, "us-east refuses")
    old = lines(shared.run("changes", "eu", node=EU))[-1]["cursor"]
    follower = follow([shared.url(EU), shared.url(US)], "eu")
    shared.redis(EU).set("eu:1", "early")
    session = shared.http("POST", "/v1/sessions", {}, node=EU)[1]["session"]
    wait_until(lambda: shared.http("POST", "/v1/sessions/wait", {"session": session})[1]["covered"], "us-east has it")
    shared.cli("table", "alter", "eu", "--placement", US, node=EU)
    wait_until(lambda: shared.redis(US).set("eu:2", "late"), "the table has moved", 90)
    follower.wait_for(key="eu:2")
    assert follower.events(key="eu:1")
    assert "cursor_expired" in shared.run("changes", "eu", "--cursor", old, node=US).stderr


def test_events_pass_through_a_gateway(shared, tmp_path):
    shared.create_table("g")
    (tmp_path / "secret").touch(mode=0o600)
    (tmp_path / "secret").write_text("5" * 64)
    with port_block() as port:
        shared.cli("route", "create", "feed", "--name", "feed.example.org", "--endpoint", f"{US}=127.0.0.1:{port}")
        command = [os.environ["LIGHTCONE"], "gateway", "--service", "feed", "--region", US, "--at", shared.url(US)]
        command += ["--listen", f"127.0.0.1:{port}", "--upstream", shared.url(US)[7:], "--response-timeout", "1s"]
        with subprocess.Popen([*command, "--secret-file", tmp_path / "secret"]) as gateway:
            try:
                url = f"http://127.0.0.1:{port}/v1/tables/g/changes"
                cursor = wait_until(lambda: next(server_sent(url)), "the gateway starts")["cursor"]
                shared.redis(EU).set("g:1", 1)
                stream = server_sent(url, {"Last-Event-ID": cursor})
                assert next(it for it in stream if "key" in it)["key"] == "g:1"
                assert [next(it for it in stream if it["event"] == "checkpoint") for _ in range(2)]
            finally:
                gateway.kill()


def test_each_shard_has_its_own_feed(tmp_path):
    with sharded(tmp_path, regions=[US]) as cluster:
        nodes, keys = [f"{US}/s0", f"{US}/s1"], [cluster.key(shard, "k") for shard in (0, 1)]
        for key in keys:
            cluster.redis(US).set(key, 1)
        assert "its own change feed" in cluster.run("changes", "default").stderr
        assert "directly" in cluster.run("changes", "default", "--shard", "1").stderr
        for shard in (0, 1):
            events = lines(cluster.run("changes", "default", "--snapshot", "--shard", str(shard), node=nodes[shard]))
            assert list(copy_of(events)) == [keys[shard]]
        assert "belongs to shard 1" in cluster.run("changes", "default", "--cursor", events[-1]["cursor"]).stderr


def test_records_show_a_rename_of_several_entries_in_another_region(shared, follow):
    shared.create_table("large")
    near, far = shared.redis(US, socket_timeout=120), shared.redis(EU)
    for first in range(0, 60_000, 1000):
        near.hset("source", mapping=dict.fromkeys(range(first, first + 1000), "x" * 250))
    wait_until(lambda: far.hlen("source") == 60_000, "the source arrives")
    follower = follow([shared.url(EU)], "large", "--snapshot")
    near.rename("source", "large:moved")
    near.set("large:end", 1)
    follower.wait_for(key="large:end")
    expected = contents(far, "large")
    assert len(expected["large:moved"][1]) == 60_000
    wait_until(lambda: copy_of(follower.events()) == expected, "the consumer has every field")
