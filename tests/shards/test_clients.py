"""What Redis clients and the HTTP API see of a cluster with two shards in two regions."""

import os
import signal
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from harness import freeze, wait_until
from redis.crc import key_slot
from sharded import Sharded, sharded

HERE, THERE = "us-east/s0", "us-east/s1"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c")) as running:
        yield running


def raw(port: int, text: str, lines: int) -> list[str]:
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        connection.sendall(text.replace("; ", "\r\n").encode() + b"\r\n")
        replies = connection.makefile()
        return [replies.readline().strip() for _ in range(lines)]


def test_cluster_clients_get_the_slot_map_of_their_region_and_moved(cluster: Sharded) -> None:
    for region in cluster.regions:
        ports = [cluster.resp_port(f"{region}/s{shard}") + 25 for shard in (0, 1)]
        slots = cluster.direct(f"{region}/s1").execute_command("CLUSTER", "SLOTS")
        assert [(it[0], it[1], it[2][1]) for it in slots] == [(0, 8191, ports[0]), (8192, 16383, ports[1])]
        assert slots[0][2][2] != slots[1][2][2], "node 1 of each shard has its own id"
        assert raw(ports[0], "GET foo", 1) == [f"-MOVED 12182 127.0.0.1:{ports[1]}"]
    forwarded = cluster.metric("lightcone_shard_forwarded_total", HERE)
    client = redis.RedisCluster(host="127.0.0.1", port=cluster.resp_port(HERE) + 25, decode_responses=True)
    keys = [f"spread:{n}" for n in range(100)]
    assert all(client.set(key, key) for key in keys) and client.mget_nonatomic(keys) == keys
    assert sorted(client.scan_iter("spread:*")) == sorted(keys)
    assert cluster.metric("lightcone_shard_forwarded_total", HERE) == forwarded
    stored = cluster.direct(THERE).keys("spread:*")
    assert sorted(stored) == sorted(key for key in keys if key_slot(key.encode()) >= 8192)
    wait_until(lambda: cluster.redis("eu-west/s0").mget(keys) == keys, "both shards replicate")


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_plain_client_sees_one_database(cluster: Sharded, protocol: int) -> None:
    client = cluster.redis(HERE, protocol=protocol, db=protocol)
    keys = [f"k{n}" for n in range(600)]
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.incr(key).incrby(key, 10).get(key)
    assert pipeline.execute() == [1, 11, "11"] * len(keys)
    assert client.dbsize() == len(keys) and sorted(client.keys()) == sorted(client.scan_iter(count=50)) == sorted(keys)
    assert client.randomkey() in keys and client.mget(["none", *keys[:20]]) == [None] + ["11"] * 20
    assert client.exists(*keys[:20], keys[0]) == 21 and client.delete(*keys[:20], "none") == 20
    for key in (f"z{n}" for n in range(6)):
        assert client.zadd(key, {"a": 1.5}) == 1 and client.zscore(key, "a") == 1.5 and client.type(key) == "zset"
        with pytest.raises(redis.ResponseError, match="WRONGTYPE"):
            client.get(key)
    assert client.flushdb() and client.dbsize() == 0 and client.randomkey() is None


def test_large_values_cross_in_a_pipeline(cluster: Sharded) -> None:
    key, value = cluster.key(1, "large"), "x" * (4 << 20)
    pipeline = cluster.redis(HERE).pipeline(transaction=False).set(key, value)
    for _ in range(8):
        pipeline.get(key)
    assert pipeline.delete(key).execute() == [True, *[value] * 8, 1]


def test_atomic_commands_need_one_slot(cluster: Sharded) -> None:
    client, tag = cluster.redis(HERE), "{" + cluster.key(1, "tag") + "}"
    for command in ["MSET a 1 b 2", "RENAME a b", "SUNIONSTORE a b", """EVAL "redis.call('set','b',1)" 1 a"""]:
        assert "CROSSSLOT" in raw(cluster.resp_port(HERE), command, 1)[0]
    replies = raw(cluster.resp_port(HERE), "MULTI; SET a 1; SET b 1; EXEC", 4)
    assert [reply.split()[0] for reply in replies] == ["+OK", "+QUEUED", "-CROSSSLOT", "-EXECABORT"]
    assert client.exists("a", "b") == 0
    assert client.mset({f"{tag}a": 1, f"{tag}b": 2})
    assert client.pipeline().incr(f"{tag}a").get(f"{tag}b").execute() == [2, "2"]


def test_watch_protects_a_key_of_another_shard(cluster: Sharded) -> None:
    key = cluster.key(1, "watched")

    def add(node: str) -> None:
        def increment(pipeline: redis.client.Pipeline) -> None:
            value = int(pipeline.get(key) or 0)
            pipeline.multi()
            pipeline.set(key, value + 1)

        client = cluster.redis(node)
        for _ in range(30):
            client.transaction(increment, key)

    with ThreadPoolExecutor() as threads:
        list(threads.map(add, [HERE, HERE, THERE]))
    assert cluster.redis(HERE).get(key) == "90"
    with cluster.redis(HERE).pipeline() as pipeline, pytest.raises(redis.WatchError):
        pipeline.watch(key)
        cluster.redis(THERE).incr(key)
        pipeline.multi()
        pipeline.set(key, 0).execute()


def test_a_blocked_client_is_served_and_one_that_hangs_up_takes_nothing(cluster: Sharded) -> None:
    key, owner = cluster.key(1, "jobs"), cluster.redis(THERE)
    with socket.create_connection(("127.0.0.1", cluster.resp_port(HERE))) as gone:
        gone.sendall(f"BLPOP {key} 0\r\n".encode())
        wait_until(lambda: owner.info("clients")["blocked_clients"] == 1, "the client waits in the owner")
    wait_until(lambda: owner.info("clients")["blocked_clients"] == 0, "the wait ends with its client")
    with ThreadPoolExecutor() as threads:
        popped = threads.submit(cluster.redis(HERE).blpop, [key], 20)
        wait_until(lambda: owner.info("clients")["blocked_clients"] == 1, "the next client waits")
        owner.rpush(key, "job")
        assert list(popped.result()) == [key, "job"]
    assert cluster.redis(HERE).blpop([key], 0.05) is None


def test_scripts_functions_and_messages_reach_every_shard(cluster: Sharded) -> None:
    client = cluster.redis(HERE)
    sha = client.script_load("return redis.call('incr', KEYS[1])")
    client.function_load("#!lua name=lib\nredis.register_function('get', function(k) return redis.call('get', k[1]) end)")
    for shard in (0, 1):
        key = cluster.key(shard, "script")
        assert client.evalsha(sha, 1, key) == 1 and client.fcall("get", 1, key) == "1"
    subscribers = [cluster.redis(node).pubsub() for node in cluster.nodes]
    for subscriber in subscribers:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=60)["type"] == "subscribe"
    for number in range(20):
        client.publish("news", number)
    for subscriber in subscribers:
        assert [subscriber.get_message(timeout=60)["data"] for _ in range(20)] == [str(number) for number in range(20)]


def test_a_session_token_covers_the_writes_of_every_shard(cluster: Sharded) -> None:
    cluster.create_table("carts", "--read", "session")
    keys = [cluster.key(shard, "carts:") for shard in (0, 1)]
    cluster.fault("cut", "us-east")
    try:
        pipeline = cluster.redis(HERE).pipeline(transaction=False)
        token = pipeline.set(keys[0], "a").set(keys[1], "b").execute_command("SESSION TOKEN").execute()[-1]
        for node in ("eu-west/s0", "eu-west/s1"):
            for key in keys:
                replies = raw(cluster.resp_port(node), f"SESSION RESUME {token}; GET {key}", 2)
                assert replies[1].startswith("-BEHIND"), replies
        assert raw(cluster.resp_port("eu-west/s0"), f"SESSION RESUME {token}; SESSION RESET; GET {keys[1]}", 3)[2] == "$-1"
        region_token = cluster.http("POST", "/v1/sessions?scope=region", node=THERE)[1]["session"]
        wait = {"session": region_token, "timeout_ms": 100}
        assert cluster.http("POST", "/v1/sessions/wait", wait, "eu-west/s1")[1] == {"covered": False}
    finally:
        cluster.fault("heal")
    path = "/v1/tables/carts/records/" + keys[1].removeprefix("carts:")
    assert cluster.http("GET", path, node="eu-west/s0", headers={"Lightcone-Session": token})[1]["value"] == "b"
    assert cluster.http("POST", "/v1/sessions/wait", wait, "eu-west/s1")[1] == {"covered": True}


def test_http_reaches_the_records_of_every_shard(cluster: Sharded) -> None:
    cluster.create_table("pages")
    names = [str(number) for number in range(30)]
    for name in names:
        assert cluster.http("PUT", f"/v1/tables/pages/records/{name}", {"value": name}, THERE)[0] < 300
    assert [cluster.http("GET", f"/v1/tables/pages/records/{name}")[1]["value"] for name in names] == names
    found, cursor = [], "0"
    while cursor:
        page = cluster.http("GET", f"/v1/tables/pages/records?limit=7&cursor={cursor}")[1]
        found, cursor = found + page["keys"], page["next"]
    assert sorted(found) == sorted(names)
    status, problem = cluster.http("POST", "/v1/transactions", {"then": [["SET", "a", "1"], ["SET", "b", "1"]]})
    assert status == 400 and "CROSSSLOT" in problem["detail"]


def test_a_table_with_a_home_works_from_another_region_and_shard(cluster: Sharded) -> None:
    cluster.create_table("db9", "--home", "eu-west", "--ack", "regions(2)")
    client = cluster.redis(HERE, db=9)
    pipeline = client.pipeline(transaction=False)
    for number in range(40):
        pipeline.incr(f"n{number % 10}")
    assert pipeline.execute() == [number // 10 + 1 for number in range(40)]
    receipts = cluster.redis(HERE, protocol=3, single_connection_client=True)
    receipts.execute_command("RECEIPT ON")
    _, receipt = receipts.execute_command("INCRBY", cluster.key(1, "db9:"), 1)
    assert (receipt["ack"], receipt["decided-by"]) == ("regions(2)", "eu-west")
    assert client.flushdb() and client.dbsize() == 0


@pytest.mark.parametrize("command", ["FLUSHALL", "FLUSHDB"])
def test_a_flush_empties_the_home_tables_of_every_shard(tmp_path: Path, command: str) -> None:
    homes = {"near": "us-east", "far": "eu-west", "hashed": "hash", "named": "segment(2)"}
    keys = [f"{table}:{region}:{n}" for table in [*homes, "plain"] for region in ("us-east", "eu-west") for n in range(4)]
    with sharded(tmp_path) as cluster:
        for table, home in homes.items():
            cluster.create_table(table, "--home", home)
        for node in HERE, THERE:
            client = cluster.redis(node)
            assert all(client.set(key, 1) for key in keys)
            assert client.execute_command(command)
            assert client.keys() == []


@pytest.mark.short
def test_a_lost_shard_fails_only_its_keys_and_loses_no_acknowledged_write(cluster: Sharded) -> None:
    near, far, client = cluster.key(0, "kill"), cluster.key(1, "kill"), cluster.redis(HERE)

    def count() -> int:
        acknowledged = 0
        try:
            while True:
                acknowledged = client.incr(far)
        except redis.RedisError:
            return acknowledged

    with ThreadPoolExecutor() as threads:
        counted = threads.submit(count)
        wait_until(lambda: int(cluster.redis(THERE).get(far) or 0) > 50, "the client writes")
        for node in ("eu-west/s1", THERE):
            cluster.fault("kill", node)
    assert client.set(near, 1)
    with pytest.raises(redis.ResponseError, match="UNAVAILABLE shard 1 is unreachable in us-east"):
        client.get(far)
    wait_until(lambda: cluster.metric("lightcone_routing_health", HERE) == 1, "routing avoids the region")
    with pytest.raises(redis.ResponseError, match="not executed"):
        client.flushall()
    assert client.get(near) == "1"
    for node in ("eu-west/s1", THERE):
        cluster.fault("start", node)
    wait_until(lambda: cluster.direct(THERE).get(far), "the shard is back")
    assert int(wait_until(lambda: client.get(far), "the shard is served")) - counted.result() in (0, 1)


def test_a_write_to_all_shards_succeeds_as_soon_as_a_shard_is_back(cluster: Sharded) -> None:
    for _ in range(3):
        cluster.fault("kill", THERE)
        wait_until(lambda: cluster.metric("lightcone_routing_health", HERE) == 1, "the shard counts as unreachable")
        cluster.fault("start", THERE)
        wait_until(lambda: cluster.direct(THERE).set(cluster.key(1, "back"), 1), "the shard accepts writes")
        assert cluster.redis(HERE).script_flush() and cluster.redis(THERE).script_flush()


def test_keyspace_notifications_cover_all_shards(cluster: Sharded) -> None:
    client, keys = cluster.redis(HERE), [cluster.key(shard, "told") for shard in (0, 1)]
    client.config_set("notify-keyspace-events", "Ex")
    with client.pubsub() as subscriber:
        subscriber.subscribe("__keyevent@0__:expired")
        assert subscriber.get_message(timeout=30)["type"] == "subscribe"
        for key in keys:
            client.set(key, 1, px=50)
        assert sorted(subscriber.get_message(timeout=30)["data"] for _ in keys) == sorted(keys)
    client.config_set("notify-keyspace-events", "")


def test_a_silent_shard_does_not_hold_a_client_for_ever(cluster: Sharded) -> None:
    key, client, pid = cluster.key(1, "silent"), cluster.redis(HERE), cluster.pid(THERE)
    client.set(key, 1)
    freeze(pid)
    try:
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE"):
            client.get(key)
    finally:
        os.kill(pid, signal.SIGCONT)
    wait_until(lambda: client.get(key) == "1", "the shard responds again")


def test_monitoring_commands_follow_their_key_and_wait_covers_one_shard(cluster: Sharded) -> None:
    client = cluster.redis(HERE, single_connection_client=True)
    here, there = cluster.key(0, "waited"), cluster.key(1, "waited")
    assert client.set(here, "x") and client.wait(1, 0) == 1
    assert client.set(there, "x" * 1000) and client.memory_usage(there) > 1000 > client.memory_usage(here)
    with pytest.raises(redis.ResponseError, match="shard"):
        client.wait(1, 10)
