"""Keys and values of a restricted table must not reach us-east by any path beside replication."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import redis
from harness import Cluster, wait_until

INSIDE, ALSO_INSIDE, OUTSIDE = "eu-west", "ap-northeast", "us-east"
SCRIPT = "redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])"


def restrict(cluster: Cluster, table: str, *options: str) -> None:
    cluster.create_table(table, "--placement", f"{INSIDE},{ALSO_INSIDE}", *options)
    wait_until(
        lambda: "ELSEWHERE" in str(relay(cluster, OUTSIDE, OUTSIDE, "GET", f"{table}:1")), f"{table} is restricted"
    )


def relay(cluster: Cluster, node: str, region: str, *words: str) -> Any:
    status, body = cluster.http("POST", "/v1/commands", {"region": region, "words": words}, node=node)
    assert status == 200, body
    return body["reply"]


def files_with_canary(cluster: Cluster, region: str) -> list[str]:
    """Searches a region's files once it has applied every earlier write of eu-west."""
    mark = cluster.redis(INSIDE).execute_command("WITH", "ACK", "all", "INCR", "barrier")
    wait_until(lambda: cluster.redis(region).get("barrier") == str(mark), f"{region} has caught up")
    files = (path for path in cluster.directory(region).rglob("*") if path.is_file())
    return [path.name for path in files if b"CANARY" in path.read_bytes()]


def messages_until(subscriber: redis.client.PubSub, last: str) -> Iterator[str]:
    while (data := wait_until(lambda: subscriber.get_message(timeout=0.1), "a message")["data"]) != last:
        if isinstance(data, str):
            yield data


@pytest.mark.short
def test_stored_and_forwarded_replies_stay_inside(cluster: Cluster) -> None:
    restrict(cluster, "papers", "--home", INSIDE)
    restrict(cluster, "notes")
    cluster.create_table("seats", "--home", INSIDE)
    inside, also_inside, outside = map(cluster.redis, (INSIDE, ALSO_INSIDE, OUTSIDE))
    for key in ("papers:1", "papers:CANARY", "notes:1"):
        wait_until(lambda key=key: inside.set(key, "CANARY"), f"{key} is written")
    for client in (inside, also_inside, outside):
        wait_until(lambda client=client: client.set("seats:0", "ready"), "seats has a primary")

    with_id = ("WITH", "ID", "r1", "EVAL", SCRIPT, 2, "open:1", "notes:1")
    assert [inside.execute_command(*with_id) for _ in range(2)] == ["CANARY"] * 2
    assert (
        inside.execute_command(
            "WITH", "ID", "r2", "EVAL", "redis.call('INCR', KEYS[1]) return redis.call('KEYS', 'p*')", 1, "open:2"
        )
        == []
    )
    assert also_inside.eval(SCRIPT, 2, "seats:1", "papers:1") == "CANARY"
    assert also_inside.pipeline().incr("seats:1").get("papers:1").execute() == [2, "CANARY"]
    assert outside.pipeline().incr("seats:1").keys("*CANARY").execute() == [3, []]
    assert outside.eval("return redis.call('KEYS', '*CANARY')", 1, "seats:1") == []
    assert (
        outside.execute_command(
            "WITH", "READ", "strong", "EVAL_RO", "return redis.call('KEYS', '*CANARY')", 1, "seats:1"
        )
        == []
    )
    assert files_with_canary(cluster, INSIDE)
    assert not files_with_canary(cluster, OUTSIDE)

    cluster.cli("table", "alter", "notes", "--placement", "everywhere")
    wait_until(lambda: outside.get("notes:1"), "notes arrives")
    assert (outside.execute_command(*with_id), outside.get("open:1")) == ("CANARY", "1"), (
        "a retry finds the reply after the change"
    )


def test_relayed_commands_stay_inside(cluster: Cluster) -> None:
    restrict(cluster, "papers")
    cluster.redis(INSIDE).mset({"papers:CANARY": "CANARY", "open:1": "public"})
    for words in (
        ("GET", "papers:CANARY"),
        ("WITH", "READ", "eventual", "GET", "papers:CANARY"),
        ("KEYS", "*"),
        ("SCAN", "0"),
        ("RANDOMKEY",),
        ("EVAL", "return redis.call('KEYS', '*')", "1", "open:1"),
        ("PUBSUB", "CHANNELS"),
    ):
        assert relay(cluster, OUTSIDE, INSIDE, *words)["error"].startswith("ELSEWHERE"), words
    assert relay(cluster, OUTSIDE, INSIDE, "KEYS", "open:*") == ["open:1"]
    assert relay(cluster, ALSO_INSIDE, INSIDE, "GET", "papers:CANARY") == "CANARY"
    cluster.fault("kill", OUTSIDE)
    assert relay(cluster, INSIDE, OUTSIDE, "SET", "papers:2", "CANARY")["error"].startswith("ELSEWHERE"), (
        "the sender refuses"
    )


def test_messages_and_subscription_names_stay_inside(cluster: Cluster) -> None:
    restrict(cluster, "papers")
    restrict(cluster, "db1")
    inside, also_inside, outside = map(cluster.redis, (INSIDE, ALSO_INSIDE, OUTSIDE))
    near, far = also_inside.pubsub(), outside.pubsub()
    near.psubscribe("*")
    far.psubscribe("*")
    wait_until(lambda: inside.publish("ready", "ready") == 2, "both subscribers are known")
    database = cluster.redis(INSIDE, db=1)
    assert database.publish("result", "CANARY") == 1
    database.pipeline().set("result", "CANARY").publish("result", "CANARY").execute()
    database.eval("redis.call('PUBLISH', 'result', 'CANARY')", 0)
    inside.eval("redis.call('SELECT', 1) redis.call('PUBLISH', 'result', 'CANARY')", 0)
    inside.publish("open", "last")
    assert list(messages_until(near, "last")).count("CANARY") == 4
    assert "CANARY" not in list(messages_until(far, "last"))

    in_database, subscriber = database.pubsub(), inside.pubsub()
    in_database.subscribe("result-CANARY")
    wait_until(lambda: also_inside.pubsub_channels("result-*"), "the subscription in database 1 is announced")
    subscriber.psubscribe("papers:CANARY*", "*:CANARY", "__keyspace@*__:papers:CANARY")
    subscriber.ssubscribe("papers:CANARY")
    subscriber.subscribe(
        "papers:CANARY", "__keyspace@0__:papers:CANARY", "__keyspace@1__:CANARY", "later:CANARY", "open"
    )
    for client in (also_inside, outside):
        wait_until(lambda client=client: client.pubsub_channels("open"), "the last subscription is announced")
    assert (len(also_inside.pubsub_channels()), also_inside.pubsub_numpat(), also_inside.pubsub_shardchannels()) == (
        6,
        4,
        ["papers:CANARY"],
    )
    assert (outside.pubsub_channels(), outside.pubsub_numpat(), outside.pubsub_shardchannels()) == (
        ["later:CANARY", "open"],
        1,
        [],
    )

    restrict(cluster, "later")
    wait_until(lambda: outside.pubsub_channels() == ["open"], "us-east forgets a name that became restricted")
    cluster.cli("table", "alter", "db1", "--placement", "everywhere")
    wait_until(lambda: outside.pubsub_channels("result-*"), "us-east learns a name that it may know now")


def test_a_worker_in_a_removed_region_gets_an_error_and_no_job(cluster: Cluster) -> None:
    cluster.create_table("jobs", "--home", INSIDE)
    inside, outside = cluster.redis(INSIDE), cluster.redis(OUTSIDE)
    wait_until(lambda: outside.set("jobs:0", "ready"), "jobs has a primary")
    with ThreadPoolExecutor(1) as pool:
        popped = pool.submit(outside.blpop, "jobs:queue", 20)
        wait_until(lambda: cluster.metric("lightcone_commands_blocked", INSIDE) == 1, "the worker is blocked")
        cluster.cli("table", "alter", "jobs", "--placement", f"{INSIDE},{ALSO_INSIDE}")
        inside.rpush("jobs:queue", "job")
        with pytest.raises(redis.ResponseError, match="ELSEWHERE"):
            popped.result()
    assert inside.lrange("jobs:queue", 0, -1) == ["job"]
