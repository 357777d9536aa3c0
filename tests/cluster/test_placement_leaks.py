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


def test_no_command_or_script_copies_restricted_data_without_the_flag(cluster: Cluster) -> None:
    for table in ("papers", "db1"):
        restrict(cluster, table)
    client, copy = cluster.redis(INSIDE), "return redis.call('SET', KEYS[2], redis.call('GET', KEYS[1]))"
    client.mset({"papers:s": "CANARY", "db1:k": "CANARY"})
    client.rpush("papers:l", "CANARY")
    client.sadd("papers:m", "CANARY")
    client.zadd("papers:z", {"CANARY": 1})
    client.pfadd("papers:p", "CANARY")
    client.geoadd("papers:g", (10, 60, "CANARY"))
    function = f"local function copy(KEYS) {copy} end redis.register_function('plain', copy) "
    client.function_load(f"#!lua name=copies\n{function}redis.register_function{{function_name='flagged', callback=copy, flags={{'copy-restricted'}}}}")
    lines = """
        COPY papers:s open:1; RENAME papers:s open:1; RENAMENX papers:s open:1; BITOP OR open:1 papers:s; PFMERGE open:1 papers:p;
        LMOVE papers:l open:1 LEFT LEFT; BLMOVE papers:l open:1 LEFT LEFT 1; RPOPLPUSH papers:l open:1; SORT papers:l ALPHA STORE open:1;
        SMOVE papers:m open:1 CANARY; SUNIONSTORE open:1 open:m papers:m; SINTERSTORE open:1 papers:m; SDIFFSTORE open:1 papers:m;
        ZUNIONSTORE open:1 2 open:z papers:z; ZRANGESTORE open:1 papers:z 0 -1; GEORADIUS papers:g 10 60 1 km STORE open:1;
        GEOSEARCHSTORE open:1 papers:g FROMMEMBER CANARY BYRADIUS 1 km; FCALL plain 2 papers:s open:1
    """
    scripts = [["EVAL", it, 2, "papers:s", "open:1"] for it in (copy, "return redis.call('PUBLISH', 'news', redis.call('GET', KEYS[1]))")]
    for words in [*map(str.split, lines.split(";")), *scripts]:
        with pytest.raises(redis.ResponseError, match="would copy data of table papers"):
            client.execute_command(*words)
    for words in (["MOVE", "k", 0], ["COPY", "k", "k", "DB", 0]):
        with pytest.raises(redis.ResponseError, match="would copy data of table db1"):
            cluster.redis(INSIDE, db=1).execute_command(*words)
    assert client.pipeline().get("papers:s").set("open:2", "public").execute() == ["CANARY", True]
    assert client.copy("papers:s", "papers:t") and client.lmpop(2, "open:l", "papers:l", direction="LEFT")
    assert files_with_canary(cluster, OUTSIDE) == []
    assert client.eval(f"#!lua flags=copy-restricted\n{copy}", 2, "papers:s", "open:1") and client.fcall("flagged", 2, "papers:s", "open:2")
    wait_until(lambda: cluster.redis(OUTSIDE).mget("open:1", "open:2") == ["CANARY"] * 2, "us-east has the allowed copies")
