"""One feed over all shards, through splits, moves and removals."""

import threading
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from consumers import Event, contents, copy_of, lines
from harness import Cluster, wait_until
from redis.crc import key_slot
from sharded import Sharded, sharded
from spares import with_spares

US, EU = "us-east", "eu-west"
KEYS = [f"t:{number}" for number in range(24)]


@contextmanager
def counting(cluster: Cluster) -> Iterator[None]:
    """Sets every key to 1, 2, 3 and so on."""
    stop, client = threading.Event(), cluster.redis(US)

    def write() -> None:
        while not stop.wait(0.1):
            batch, value = client.pipeline(transaction=False), int(client.get(KEYS[0]) or 0) + 1
            for key in KEYS:
                batch.set(key, value)
            batch.execute()

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
    writer.result()


def histories(events: list[Event]) -> dict[str, list[int]]:
    changes, values = [event for event in events if event["event"] == "change"], defaultdict(list)
    assert len({change["id"] for change in changes}) == len(changes)
    for change in changes:
        values[change["key"]].append(int(change["value"]))
    return values


def all_writes(cluster: Cluster) -> dict[str, list[int]]:
    return {key: list(range(1, int(cluster.redis(US).get(key)) + 1)) for key in KEYS}


def resumed(cluster: Cluster, events: list[Event], table: str = "t", node: str = US) -> list[Event]:
    return events + lines(cluster.run("changes", table, "--cursor", events[-1]["cursor"], node=node))


def test_a_cursor_follows_its_keys_through_splits_moves_and_a_removal(tmp_path, follow):
    with with_spares(tmp_path, spares=2) as cluster:
        cluster.create_table("t")
        for number in range(20):
            cluster.redis(US).rpush(f"t:list{number}", "a", "b")
        cluster.wait_converged()
        live = follow([cluster.url(EU)], "t", "--all-shards", "--snapshot")
        start = lines(cluster.run("changes", "t", "--all-shards", "--snapshot"))
        only_changes = lines(cluster.run("changes", "t", "--all-shards"))
        with counting(cluster):
            cluster.cli("shard", "add")
            cluster.cli("shard", "add")
            for shard in ("1", "2", "0"):
                cluster.cli("shard", "move", "--slots", "0-2999", "--to", shard)
        events, expected = resumed(cluster, start), (all_writes(cluster), contents(cluster.redis(US), "t"))
        assert (histories(events), copy_of(events)) == expected
        assert histories(resumed(cluster, only_changes)) == expected[0]
        assert [it["to"] for it in events if it["event"] == "moved" and it["slots"] == [[0, 2999]]] == [1, 2, 0]
        wait_until(lambda: contents(cluster.redis(EU), "t") == expected[1], "eu-west has all writes")
        marks = [at for at in range(len(start), len(events)) if events[at]["event"] in ("moved", "snapshot_begin")]
        for end in {at + offset for at in marks for offset in (0, 1, 2)}:
            again = resumed(cluster, events[:end], node=EU)
            assert (histories(again), copy_of(again)) == expected, events[end - 1]

        with counting(cluster):
            cluster.cli("shard", "remove", "1")
        expected = (all_writes(cluster), contents(cluster.redis(US), "t"))
        wait_until(lambda: (histories(live.events()), copy_of(live.events())) == expected, "the follower has all writes")
        wait_until(lambda: live.events()[-1]["cursor"].count(".") == 2, "the cursor forgets the removed shard")
        assert "shard 1 was removed" in cluster.run("changes", "t", "--cursor", events[-1]["cursor"]).stderr


@pytest.fixture(scope="module")
def two(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), regions=[US]) as cluster:
        yield cluster


def test_events_name_their_shard_and_a_snapshot_its_slots(two):
    two.create_table("a")
    keys = [two.key(shard, "a:") for shard in (0, 1)]
    events = lines(two.run("changes", "a", "--all-shards", "--snapshot"))
    begun = {it["shard"]: it["slots"] for it in events if it["event"] == "snapshot_begin"}
    assert begun == {0: [[0, 8191]], 1: [[8192, 16383]]}
    for key in keys:
        two.redis(US).set(key, 1)
    events = resumed(two, events, "a", f"{US}/s1")
    assert {it["key"]: it["slot"] for it in events if it["event"] == "record"} == {it: key_slot(it.encode()) for it in keys}
    two.direct(f"{US}/s1").flushall()
    assert list(copy_of(resumed(two, events, "a"))) == keys[:1]


def test_wrong_cursors_and_options_are_refused(two):
    whole = lines(two.run("changes", "default", "--all-shards"))[-1]["cursor"]
    single = lines(two.run("changes", "default", "--shard", "0"))[-1]["cursor"]
    head, first, second = whole.split(".")
    wrong = [whole[:-3], whole[3:], f"{head}.{first}", f"{head}.{second}.{first}", f"{head}.{single}.{second}", first]
    for query in [*wrong, f"{single}&all_shards", f"{whole}&records"]:
        assert two.http("GET", f"/v1/tables/default/changes?follow=false&cursor={query}")[1]["code"] == "bad_cursor"
    assert "cannot name a shard" in two.run("changes", "default", "--all-shards", "--shard", "0").stderr
    assert "no_such_table" in two.run("changes", "sql@missing", "--all-shards").stderr
    assert "no_such_table" in two.run("changes", "nothing", "--all-shards").stderr


def test_every_shard_applies_the_users_permissions(two, tmp_path):
    two.create_table("b", "--hash-tags", "on")
    two.redis(US).execute_command("ACL SETUSER ann on >a-long-password +@read %R~b:*")
    (tmp_path / "ann").write_text("ann:a-long-password\n")
    keys, as_ann = {two.key(shard, "b:") for shard in (0, 1)}, ("--all-shards", "--token-file", str(tmp_path / "ann"))
    for key in (*keys, "{b}:hidden"):
        two.redis(US).set(key, 1)
    for node in two.nodes:
        wait_until(lambda node=node: "ann" in two.redis(node).acl_users(), "every shard has the user")
    for node in two.nodes:
        assert set(copy_of(lines(two.run("changes", "b", "--snapshot", *as_ann, node=node)))) == keys
    assert "forbidden" in two.run("changes", "default", *as_ann).stderr


@pytest.mark.short
def test_a_feed_skips_no_shard_that_is_down(two, follow):
    two.create_table("c")
    follower, key = follow([two.url(US)], "c", "--all-shards"), two.key(1, "c:")
    two.fault("kill", f"{US}/s1")
    assert "shard 1 is unreachable" in two.run("changes", "c", "--all-shards").stderr
    two.fault("start", f"{US}/s1")
    wait_until(lambda: two.redis(US).set(key, 1), "the shard is back")
    follower.wait_for(key=key)


def test_cursors_outlast_a_shard_without_slots(two):
    two.create_table("d")
    client, keys = two.redis(US), [two.key(shard, "d:") for shard in (0, 1)]
    whole, single = (lines(two.run("changes", "d", "--snapshot", it)) for it in ("--all-shards", "--shard=0"))
    for value, (target, owned) in enumerate([("0", keys), ("1", keys[:1])]):
        for key in keys:
            client.set(key, value)
        two.cli("shard", "move", "--slots", "8192-16383", "--to", target)
        whole, single = resumed(two, whole, "d"), resumed(two, single, "d")
        assert (copy_of(whole), set(copy_of(single))) == (contents(client, "d"), set(owned))
    assert histories(whole) == {key: [0, 1] for key in keys}
    assert any(event["event"] == "redefined" for event in single)
