"""Writes that a failover discards: NOACK warns of it, and operators list, replay and drop them in pages."""

import json
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, wait_until


def strand(cluster: Cluster, write: Callable[[redis.Redis], None], count: int, *options: str) -> None:
    """Runs `write` on the isolated primary of table `t`, fails over, and waits until `count` writes are listed."""
    cluster.create_table("t", "--home", "eu-west", "--failover", "manual", *options)
    eu = cluster.redis("eu-west")
    wait_until(lambda: eu.xgroup_create("t:log", "g", "0", mkstream=True), "the table takes writes")
    eu.execute_command("WITH", "ACK", "all", "RPUSH", "t:old", "job")
    cluster.fault("cut", "eu-west")
    write(eu)
    take = ("home", "take", "t", "--to", "us-east", "--accept-loss")
    wait_until(lambda: cluster.run(*take).returncode == 0, "the failover completes")
    cluster.fault("heal")
    wait_until(lambda: len(cluster.http("GET", "/v1/stranded-writes")[1]["writes"]) == count, "the stranded writes are listed", timeout_s=120)


def test_an_append_is_not_replayed_before_an_earlier_one(cluster: Cluster) -> None:
    strand(cluster, lambda eu: [eu.rpush("t:queue", job) for job in "ab"], 2)
    first, second = (write["id"] for write in cluster.http("GET", "/v1/stranded-writes")[1]["writes"])
    cluster.run("stranded", "replay", second)
    assert cluster.redis("us-east").lrange("t:queue", 0, -1) == []
    for write in (first, second):
        cluster.cli("stranded", "replay", write)
    assert cluster.redis("us-east").lrange("t:queue", 0, -1) == ["a", "b"]


def test_a_write_is_either_replayed_or_dropped(cluster: Cluster) -> None:
    strand(cluster, lambda eu: [eu.incr("t:count") for _ in range(6)], 6)
    cluster.wait_converged()
    replayed = 0
    with ThreadPoolExecutor(1) as pool:
        for number, write in enumerate(cluster.json("stranded", "list")["writes"]):
            path, nodes = f"/v1/stranded-writes/t/{write['id']}", ["us-east", "ap-northeast", "eu-west"]
            replay = pool.submit(cluster.http, "POST", f"{path}/replay", node=nodes[number % 3])
            dropped = cluster.http("DELETE", path, node=nodes[(number + 1) % 3])[0]
            assert sorted([replay.result()[0], dropped]) == [200, 404]
            replayed += dropped == 404
    assert cluster.redis("us-east").get("t:count") == str(replayed)


def test_writes_are_listed_as_commands_in_pages_and_only_within_the_placement(cluster: Cluster) -> None:
    def write(eu: redis.Redis) -> None:
        eu.rpush("t:queue", "first job")
        eu.xadd("t:log", {"event": "login"}, id="5-1")
        eu.xreadgroup("g", "worker", {"t:log": ">"})
        eu.xack("t:log", "g", "5-1")
        eu.lpop("t:old")
        with pytest.raises(redis.ResponseError, match="^NOACK .* a failover can discard it"):
            eu.execute_command("WITH", "ACK", "all", "INCR", "t:count")

    strand(cluster, write, 6, "--placement", "us-east,eu-west")
    expected = [
        'RPUSH t:queue "first job"',
        "XADD t:log 5-1 event login",
        "XCLAIM t:log g worker 0 5-1",
        "XACK t:log g 5-1",
        "(remove an element from list t:old)",
        "INCRBY t:count 1",
    ]
    first = cluster.http("GET", "/v1/stranded-writes?limit=4")[1]
    cluster.cli("stranded", "replay", first["writes"][0]["id"])
    second = cluster.http("GET", f"/v1/stranded-writes?limit=4&after={first['next']}")[1]
    assert [write["commands"][0] for write in first["writes"] + second["writes"]] == expected
    assert second["next"] is None
    assert all(command in cluster.cli("stranded", "list") for command in expected[1:])
    assert len(cluster.http("GET", "/v1/stranded-writes")[1]["writes"]) == 5
    for invalid in ("after=x", "limit=0"):
        assert cluster.http("GET", f"/v1/stranded-writes?{invalid}")[0] == 400

    outside = cluster.cli("stranded", "list", node="ap-northeast")
    assert "t:" not in outside and "table t is not placed in this region" in outside
    path = f"/v1/stranded-writes/t/{second['writes'][0]['id']}"
    for method, route in (("GET", "/v1/stranded-writes?table=t"), ("POST", f"{path}/replay"), ("DELETE", path)):
        status, problem = cluster.http(method, route, node="ap-northeast")
        assert status == 404 and "excludes ap-northeast" in problem["detail"]

    assert cluster.cli("stranded", "replay").count("changes existing elements") == 2
    us = cluster.redis("us-east")
    assert (us.lrange("t:queue", 0, -1), us.xlen("t:log"), us.get("t:count")) == (["first job"], 1, "1")
    cluster.cli("stranded", "drop", "--all")
    assert cluster.cli("stranded", "list") == "no stranded writes\n"


def test_a_list_of_21_mb_is_listed_replayed_in_order_and_dropped(cluster: Cluster) -> None:
    jobs = [f"{number:03}" + "x" * 100_000 for number in range(210)]

    def write(eu: redis.Redis) -> None:
        for job in jobs:
            eu.rpush("t:queue", job)

    strand(cluster, write, len(jobs))
    writes = cluster.json("stranded", "list")["writes"]
    assert [write["operations"][0]["value"] for write in writes] == jobs
    assert cluster.cli("stranded", "list").count("RPUSH t:queue") == len(jobs)
    assert cluster.cli("stranded", "export").count("\n") >= len(jobs)
    cluster.cli("stranded", "drop", writes[-1]["id"])
    cluster.cli("stranded", "replay")
    assert cluster.redis("us-east").lrange("t:queue", 0, -1) == jobs[:-1]
    assert cluster.json("stranded", "list")["writes"] == []


def test_replay_applies_every_write_of_a_key_and_keeps_later_values(cluster: Cluster) -> None:
    def write(eu: redis.Redis) -> None:
        eu.set("t:twice", "first")
        eu.set("t:twice", "second")
        eu.set("t:lock", "mine")
        eu.delete("t:lock")
        eu.zadd("t:scores", {"ann": 2.5})
        eu.set("t:count", 0)
        eu.delete("t:old")

    strand(cluster, write, 7)
    us = cluster.redis("us-east")
    assert (us.incrby("t:count", 5), us.rpush("t:old", "later")) == (5, 2)
    assert "ZADD t:scores 2.5 ann" in cluster.cli("stranded", "list")
    assert cluster.cli("stranded", "replay").count("not replayed") == 2
    assert (us.get("t:twice"), us.get("t:lock"), us.zscore("t:scores", "ann")) == ("second", None, 2.5)
    assert (us.get("t:count"), us.lrange("t:old", 0, -1)) == ("5", ["job", "later"])


@pytest.mark.parametrize("node", ["us-east", pytest.param("ap-northeast", marks=pytest.mark.short)])
def test_replay_keeps_values_that_are_written_while_it_runs(cluster: Cluster, node: str) -> None:
    keys = [f"t:{number}" for number in range(100 if node == "us-east" else 6)]

    def write(eu: redis.Redis) -> None:
        pipeline = eu.pipeline(transaction=False)
        for number, key in enumerate(keys):
            pipeline.execute_command(*(("WITH", "ID", key) if number % 2 else ()), "SET", key, "stranded")
        pipeline.execute()

    strand(cluster, write, len(keys))
    cluster.wait_converged()
    us = cluster.redis("us-east")
    with ThreadPoolExecutor(1) as pool:
        for listed in cluster.json("stranded", "list")["writes"]:
            replay = pool.submit(cluster.http, "POST", f"/v1/stranded-writes/t/{listed['id']}/replay", node=node)
            us.set(listed["operations"][0]["key"], "later")
            assert replay.result()[0] == 200, replay.result()
    assert us.mget(keys) == ["later"] * len(keys)


def test_replayed_values_are_not_later_than_the_next_stranded_writes(cluster: Cluster) -> None:
    def write(eu: redis.Redis) -> None:
        pipeline = eu.pipeline(transaction=False)
        for key in ("t:quiet", "t:busy"):
            pipeline.incr(key).incr(key).expire(key, 3600)
        pipeline.hset("t:hash", "a", 1).hset("t:hash", "b", 2).hset("t:hash", "a", 3)
        pipeline.set("t:reversed", "first").set("t:reversed", "second").execute()

    strand(cluster, write, 11)
    cluster.wait_converged()
    us = cluster.redis("us-east")
    us.incrby("t:busy", 10)
    ids = [listed["id"] for listed in cluster.json("stranded", "list")["writes"]]
    outcomes = [cluster.cli("stranded", "replay", it, node="ap-northeast") for it in [*ids[:-2], ids[-1], ids[-2]]]
    assert [at for at, outcome in enumerate(outcomes) if "not replayed" in outcome] == [5, 10]
    assert us.mget("t:quiet", "t:busy", "t:reversed") == ["2", "12", "second"]
    assert us.ttl("t:quiet") > 0 and us.ttl("t:busy") == -1 and us.hgetall("t:hash") == {"a": "3", "b": "2"}


def test_a_replay_without_acknowledgements_can_be_repeated(cluster: Cluster) -> None:
    def write(eu: redis.Redis) -> None:
        eu.pipeline().set("t:value", "stranded").incr("t:count").execute()
        eu.execute_command("WITH", "ID", "add", "HSET", "t:hash", "field", 1)

    strand(cluster, write, 2)
    cluster.cli("table", "alter", "t", "--ack", "all")
    cluster.fault("cut", "ap-northeast")
    assert "NOACK" in cluster.run("stranded", "replay").stderr
    cluster.fault("heal")
    assert cluster.cli("stranded", "replay").count(": replayed") == 2
    us = cluster.redis("us-east")
    assert us.mget("t:value", "t:count") == ["stranded", "1"]
    assert us.execute_command("WITH", "ID", "add", "HSET", "t:hash", "field", 1) == 1


def test_a_replayed_expiry_deletes_no_key_that_a_later_write_has_kept(cluster: Cluster) -> None:
    def write(eu: redis.Redis) -> None:
        pipeline = eu.pipeline(transaction=False)
        pipeline.pexpire("t:old", 1000).persist("t:old")
        pipeline.set("t:lock", "first", px=1000).set("t:lock", "second")
        pipeline.expire("t:log", 5000).execute()

    strand(cluster, write, 5)
    us = cluster.redis("us-east")
    us.expire("t:log", 9000)
    results = [json.loads(line) for line in cluster.cli("stranded", "replay", "--json").splitlines()]
    assert [(it["replayed"], it.get("held_back")) for it in results] == [(0, "expiry"), (0, "earlier write"), (1, None), (1, None), (0, None)]
    assert (us.lrange("t:old", 0, -1), us.get("t:lock")) == (["job"], "second") and us.ttl("t:log") > 5000


def test_a_skipped_write_is_applied_in_no_part_and_keeps_its_place(cluster: Cluster) -> None:
    def write(eu: redis.Redis) -> None:
        eu.pipeline().incr("t:count").hset("t:hash", "field", 1).execute()
        eu.pipeline(transaction=False).incr("t:text").delete("t:old").rpush("t:old", "new").set("t:last", 1).execute()

    strand(cluster, write, 5)
    us = cluster.redis("us-east")
    us.pipeline().set("t:hash", "later").set("t:text", "later").rpush("t:old", "later").execute()
    output = cluster.cli("stranded", "replay")
    assert [output.count(text) for text in ("another type", "newer values", "held back", ": replayed")] == [2, 1, 1, 1]
    assert cluster.cli("stranded", "replay", "--over").count("another type") == 2
    assert us.mget("t:count", "t:hash", "t:text", "t:last") == [None, "later", "later", "1"]
    assert us.lrange("t:old", 0, -1) == ["new"]


def test_a_transaction_with_an_id_gets_a_reply_for_each_command_after_its_replay(cluster: Cluster) -> None:
    def transact(client: redis.Redis, name: str) -> list:
        second = ("INCR", "t:other") if name == "two" else ("MSET", "t:a", 1, "t:b", 2)
        pipeline = client.pipeline(transaction=False)
        for command in (("WITH", "ID", name, "MULTI"), ("INCR", f"t:{name}"), second, ("EXEC",)):
            pipeline.execute_command(*command)
        pipeline.response_callbacks = {}
        return pipeline.execute()[-1]

    strand(cluster, lambda eu: [transact(eu, name) for name in ("two", "three")], 2)
    cluster.cli("stranded", "replay")
    us = cluster.redis("us-east")
    assert (transact(us, "two"), transact(us, "three")) == ([1, 1], ["OK", "OK"])
    assert us.mget("t:two", "t:three", "t:other", "t:b") == ["1", "1", "1", "2"]


def test_a_script_with_an_id_is_applied_once_by_a_retry_and_a_replay(cluster: Cluster) -> None:
    def order(client: redis.Redis, name: str) -> None:
        script = "redis.call('RPUSH', KEYS[2], 'job') return redis.call('INCR', KEYS[1])"
        client.execute_command("WITH", "ID", name, "EVAL", script, 2, f"t:{name}:count", f"t:{name}:jobs")

    strand(cluster, lambda eu: [order(eu, name) for name in ("before", "after")], 2)
    us = cluster.redis("us-east")
    order(us, "before")
    cluster.cli("stranded", "replay", "--over")
    assert us.get("t:after:count") == "1"
    order(us, "after")
    for name in ("before", "after"):
        assert (us.get(f"t:{name}:count"), us.lrange(f"t:{name}:jobs", 0, -1)) == ("1", ["job"])


def test_a_transfer_counts_once_after_an_erasure_and_in_a_region_that_lacks_a_table(cluster: Cluster) -> None:
    def transfer(client: redis.Redis, name: str) -> None:
        script = "redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])"
        client.execute_command("WITH", "ID", "pay", "EVAL", script, 2, f"t:{name}:payer", f"t:{name}:payee")

    expected = {"payer": [None, "1"], "payee": ["-1", None], "nobody": ["-1", "1"]}
    names = [f"{retry}-{erased}" for retry in ("before", "after") for erased in expected]
    cluster.create_table("restricted", "--placement", "eu-west")
    strand(cluster, lambda eu: [transfer(eu, name) for name in names], len(names))
    us = cluster.redis("us-east")
    for erased in expected:
        transfer(us, f"before-{erased}")
    cluster.cli("erase", *(f"t:{name}:{name.partition('-')[2]}" for name in names))
    assert cluster.cli("stranded", "replay").count("retry has been applied") == 1
    for name in names:
        try:
            transfer(us, name)
        except redis.ResponseError as error:
            assert "applied already" in str(error)
        assert us.mget(f"t:{name}:payer", f"t:{name}:payee") == expected[name.partition("-")[2]], name


def test_writes_that_a_retry_has_applied_leave_no_alarm(cluster: Cluster) -> None:
    cluster.create_table("t", "--home", "eu-west", "--ack", "majority", "--failover", "auto")
    client, done = cluster.redis("us-east", socket_timeout=60), threading.Event()
    wait_until(lambda: client.set("t:count", 0), "the table takes writes")

    def count() -> None:
        while not done.is_set():
            client.incr("t:count")

    def applied() -> dict[str, int]:
        return cluster.http("GET", "/status", node="eu-west")[1]["applied"]

    with ThreadPoolExecutor(65) as pool:
        try:
            for _ in range(64):
                pool.submit(count)
                done.wait(0.005)
            # The primary first loses only what it sends, so that it surely executes a write that it cannot replicate.
            links = [{"peer": peer, "cut": True} for peer in (1, 3)]
            assert cluster.http("POST", "/emulation", {"links": links}, "eu-west")[0] == 204
            before = applied()
            pool.submit(count)
            wait_until(lambda: applied() != before, "the primary executes a write")
            cluster.fault("cut", "eu-west")
            wait_until(lambda: client.set("t:after", 1), "the failover completes")
        finally:
            done.set()
    cluster.fault("heal")
    wait_until(lambda: cluster.metric("lightcone_writes_stranded_total", "eu-west") > 0, "a write is discarded")
    cluster.wait_converged()
    # The alarm gets time to fire. A listing would remove the writes too, so the test asks for none.
    time.sleep(5)
    wait_until(lambda: "stranded:t" not in cluster.cli("alarms"), "the alarm is resolved")
