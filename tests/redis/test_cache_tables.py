"""Cache tables on real processes. lc-member/tests/it/eviction.rs checks which keys are chosen."""

import shutil
import subprocess
import time
from collections.abc import Callable

import pytest
import redis
from harness import Cluster, Node, wait_until

LIMIT = 200_000
VALUE_BYTES = 850


def size(client: redis.Redis) -> dict[str, int]:
    return client.info("caches")["cache0"]


def fill(client: redis.Redis, numbers: range) -> None:
    with client.pipeline(transaction=False) as pipeline:
        for number in numbers:
            pipeline.set(f"pages:{number}", "x" * VALUE_BYTES)
        pipeline.execute()


def wait_within_limit(client: redis.Redis) -> None:
    def fits() -> bool:
        now, keys = size(client), len(client.keys("pages:*"))
        # A new key is counted at once, and its bytes a tick later.
        is_measured = now.get("keys") == keys and now["bytes"] > keys * VALUE_BYTES
        return is_measured and LIMIT * 0.8 < now["bytes"] <= LIMIT

    wait_until(fits, "the table returns to its limit")


@pytest.mark.parametrize("dials", [(), ("--home", "hash"), ("--placement", "eu-west,ap-northeast")])
def test_keys_that_another_region_reads_are_kept(start_cluster: Callable[..., Cluster], dials: tuple[str, ...]):
    cluster = start_cluster(options=["--rtt-scale", "0.05"])
    cluster.create_table("pages", "--cache", "lru(200KB)", *dials)
    assert "lru(200KB)" in cluster.cli("table", "show", "pages")
    writer, reader = cluster.redis("eu-west"), cluster.redis("ap-northeast")
    writer.set("orders:1", "stays")
    fill(writer, range(180))
    wait_until(lambda: len(reader.keys("pages:*")) == 180, "the keys arrive")
    # Idle times are whole seconds.
    time.sleep(2)
    hot = [f"pages:{number}" for number in range(20)]
    assert reader.touch(*hot) == 20

    def knows_of_the_reads(client: redis.Redis) -> bool:
        return client.object("idletime", "pages:179") > max(client.object("idletime", key) for key in hot)

    for region in cluster.regions[1:] if "--placement" in dials else cluster.regions:
        wait_until(lambda region=region: knows_of_the_reads(cluster.redis(region)), f"the reads reach {region}")
    fill(writer, range(180, 280))
    wait_within_limit(writer)
    wait_until(lambda: reader.keys("pages:279"), "the new keys arrive")
    wait_within_limit(reader)
    assert writer.exists(*hot, "orders:1") == 21
    assert sum(cluster.metric("lightcone_keys_evicted_total", node) for node in cluster.nodes) >= 80


@pytest.mark.short
def test_eviction_continues_while_the_first_region_is_down(cluster: Cluster):
    cluster.create_table("pages", "--cache", "lfu(200KB)")
    cluster.fault("kill", "us-east")
    fill(cluster.redis("ap-northeast"), range(400))
    wait_within_limit(cluster.redis("ap-northeast"))
    cluster.fault("start", "us-east")
    cluster.wait_converged()
    wait_within_limit(cluster.redis("us-east"))


def test_the_default_table_has_redis_maxmemory(start_cluster: Callable[..., Cluster]):
    cluster = start_cluster(regions=["us-east"])
    client = cluster.redis("us-east")
    fill(client, range(400))
    with pytest.raises(redis.ResponseError, match="only in cache tables"):
        client.object("freq", "pages:0")
    with pytest.raises(redis.ResponseError, match="--cache"):
        client.config_set("maxmemory", "1gb")
    assert "give a size" in cluster.run("table", "alter", "default", "--cache", "lru(5)").stderr
    cluster.cli("table", "alter", "default", "--cache", "lfu(200KB)")
    wait_within_limit(client)
    assert client.config_get("maxmemory", "maxmemory-policy") == {"maxmemory": "200000", "maxmemory-policy": "allkeys-lfu"}
    assert client.info("stats")["evicted_keys"] == 400 - client.dbsize()
    key = client.keys()[0]
    before = client.object("freq", key)
    for _ in range(200):
        client.get(key)
    assert before < client.object("freq", key) < 30
    client.flushall()
    wait_until(lambda: size(client).get("bytes") == 0, "the size follows a flush")
    cluster.cli("table", "alter", "default", "--cache", "off")
    assert client.info("memory")["maxmemory_policy"] == "noeviction" and not client.info("caches")


def test_a_large_collection_is_evicted_after_a_restart(server: Node):
    wait_until(lambda: server.run("table", "create", "pages", "--cache", "lru(4MB)").returncode == 0, "the table exists")
    server.redis().zadd("pages:ranks", {f"member:{number}": number for number in range(30_000)})
    server.stop()
    server.start()
    client = server.redis()
    wait_until(lambda: size(client).get("bytes", 0) > 1_000_000, "the collection is measured")
    client.config_set("notify-keyspace-events", "Ee")
    events = client.pubsub()
    events.subscribe("__keyevent@0__:evicted")
    assert events.get_message(timeout=30)["type"] == "subscribe"
    fill(client, range(100))
    assert server.run("table", "alter", "pages", "--cache", "lru(1MB)").returncode == 0
    assert events.get_message(timeout=30)["data"] == "pages:ranks"
    wait_until(lambda: client.info("stats")["evicted_keys"] > 0, "a key is evicted")
    assert client.dbsize() == 100


def test_info_reports_evictions_while_clients_write(server: Node):
    load = ["redis-benchmark", "-q", "-p", str(server.port), "-c", "4", "-P", "8", "-n", "20000", "SET", "key", "value"]
    client = server.redis()
    with subprocess.Popen(load, stdout=subprocess.DEVNULL) as writers:
        try:
            while writers.poll() is None:
                assert client.info("stats")["evicted_keys"] == 0
        finally:
            writers.kill()


@pytest.mark.short
def test_expired_keys_free_space_for_live_ones_while_a_region_is_down(cluster: Cluster):
    cluster.create_table("pages", "--cache", "lru(200KB)")
    cluster.fault("kill", "ap-northeast")
    client = cluster.redis("us-east")
    fill(client, range(120))
    for batch in range(6):
        with client.pipeline() as pipeline:
            for number in range(50):
                pipeline.set(f"pages:brief:{batch}:{number}", "x" * VALUE_BYTES, px=100)
            pipeline.execute()
        wait_until(lambda: client.dbsize() == size(client).get("keys") == 120, "only the live keys count")
    wait_until(lambda: client.info("stats")["expired_keys"] >= 200, "the expired keys above the limit are removed")
    assert (len(client.keys("pages:*")), client.info("stats")["evicted_keys"]) == (120, 0)


def test_hashes_whose_fields_have_all_expired_free_space_too(cluster: Cluster):
    cluster.create_table("pages", "--cache", "lru(200KB)")
    cluster.fault("kill", "ap-northeast")
    client = cluster.redis("us-east")
    fill(client, range(100))
    client.hset("pages:partly", mapping={"brief": 1, "lasting": 2})
    client.hpexpire("pages:partly", 100, "brief")
    client.hexpire("pages:partly", 3600, "lasting")
    for batch in range(6):
        with client.pipeline() as pipeline:
            for key in (f"pages:brief:{batch}:{number}" for number in range(40)):
                pipeline.hset(key, "body", "x" * VALUE_BYTES).hpexpire(key, 100, "body")
            pipeline.execute()
        wait_until(lambda: size(client).get("keys") == 101, "only the live keys count")
    wait_until(lambda: client.info("stats")["expired_keys"] >= 150, "the expired keys above the limit are removed")
    assert (len(client.keys("pages:*")), client.info("stats")["evicted_keys"]) == (101, 0)


# For each key, the command that creates it and one that changes a part of it.
PARTIAL_WRITES = {
    "pages:hash": ("HSET a 1 b 2", "HSET c 3"),
    "pages:tally": ("HINCRBY a 100", "HINCRBY a 1"),
    "pages:number": ("SET 100", "INCR"),
    "pages:counter": ("INCRBY 100", "INCR"),
    "pages:list": ("RPUSH a b", "RPUSH c"),
    "pages:set": ("SADD a b", "SADD c"),
    "pages:ranks": ("ZADD 1 a 2 b", "ZINCRBY 1 a"),
    "pages:stream": ("XADD * a 1", "XADD * b 2"),
    "pages:bits": ("SETBIT 1 1", "SETBIT 2 1"),
    "pages:visitors": ("PFADD a", "PFADD b"),
    "pages:text": ("SET abc", "APPEND d"),
    "pages:blob": ("SET abc", "SETBIT 6 1"),
}


def create_values(client: redis.Redis) -> None:
    for key, (create, _) in PARTIAL_WRITES.items():
        name, *arguments = create.split()
        client.execute_command(name, key, *arguments)
        client.expire(key, 3600)
    client.sadd("pages:untouched", "a")


def change_values(client: redis.Redis) -> None:
    for key, (_, change) in PARTIAL_WRITES.items():
        name, *arguments = change.split()
        client.execute_command(name, key, *arguments)
    client.persist("pages:list")
    client.set("changed", 1)


def evict_values(client: redis.Redis) -> None:
    # This key is evicted last, which leaves space for any fragment.
    client.set("pages:large", "x" * LIMIT)
    wait_until(lambda: not client.keys("pages:*"), "the values are evicted")
    client.set("evicted", 1)


def assert_whole_or_missing(client: redis.Redis) -> None:
    wait_until(lambda: client.exists("changed", "evicted") == 2, "the writes of both sides arrive")
    # A node that catches up is above the limit for a moment, and may evict this one too.
    whole = {"pages:text": "abcd"}
    assert set(client.keys("pages:*")) <= set(whole) and not client.exists(*PARTIAL_WRITES.keys() - whole.keys())
    for key, value in whole.items():
        assert client.get(key) in (value, None) and client.ttl(key) != -1


def wait_for_cleanup(client: redis.Redis) -> None:
    wait_until(lambda: client.info("keyspace")["db0"]["expires"] == len(client.keys("pages:*")), "the hidden keys are removed")


@pytest.mark.short
def test_an_eviction_during_a_partition_leaves_no_fragment(cluster: Cluster):
    evictor, writer = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.create_table("pages", "--cache", "lru(200KB)")
    create_values(writer)
    cluster.wait_converged()
    evictor.config_set("notify-keyspace-events", "KA")
    events = evictor.pubsub()
    events.subscribe("__keyspace@0__:pages:untouched")
    assert events.get_message(timeout=30)["type"] == "subscribe"
    cluster.fault("cut", "eu-west")
    change_values(writer)
    evict_values(evictor)
    assert evictor.delete("pages:hash") == 0
    cluster.fault("heal")
    for region in cluster.regions:
        assert_whole_or_missing(cluster.redis(region))
    wait_for_cleanup(evictor)
    cluster.wait_converged()
    assert_whole_or_missing(writer)
    assert (writer.incr("pages:counter"), writer.rpush("pages:list", "new")) == (1, 1)
    evictor.set("pages:untouched", "new")
    assert [events.get_message(timeout=30)["data"] for _ in range(3)] == ["del", "evicted", "set"]


def evict_twice(client: redis.Redis) -> None:
    evict_values(client)
    client.mset(dict.fromkeys(PARTIAL_WRITES, "text"))
    evict_values(client)


def evict_and_flush(client: redis.Redis) -> None:
    evict_values(client)
    client.flushdb()


@pytest.mark.parametrize("delete", [pytest.param(redis.Redis.flushall, marks=pytest.mark.short), evict_and_flush, evict_twice])
def test_a_fragment_is_hidden_although_the_deleting_node_keeps_nothing(cluster: Cluster, delete: Callable[..., None]):
    deleter, writer = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.create_table("pages", "--cache", "lru(200KB)")
    create_values(writer)
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    change_values(writer)
    delete(deleter)
    deleter.set("evicted", 1)
    assert deleter.info("keyspace")["db0"]["expires"] == 0
    cluster.fault("heal")
    for region in cluster.regions:
        assert_whole_or_missing(cluster.redis(region))
    wait_for_cleanup(deleter)
    cluster.wait_converged()


def test_a_nearly_full_disk_leaves_no_fragment(new_node: Callable[..., Node]):
    first = new_node(keys="active-active")
    first.configure(f"[storage]\ndisk_reserve_bytes = {shutil.disk_usage(first.directory).free * 2 // 3}")
    first.start()
    wait_until(lambda: first.run("table", "create", "pages", "--cache", "lru(200KB)").returncode == 0, "the table exists")
    second = new_node("eu-west", first)
    second.start()
    wait_until(lambda: second.redis().info("caches"), "the table is known")
    create_values(second.redis())
    wait_until(lambda: first.redis().keys("pages:untouched"), "the values arrive")
    first.stop()
    change_values(second.redis())
    second.stop()
    first.start()
    evict_values(first.redis())
    wait_for_cleanup(first.redis())
    second.start()
    for node in (first, second):
        assert_whole_or_missing(node.redis())


def test_concurrent_changes_merge_while_nothing_is_deleted(cluster: Cluster):
    clients = [cluster.redis("us-east"), cluster.redis("eu-west")]
    cluster.create_table("pages", "--cache", "lru(200KB)")
    create_values(clients[0])
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    for client in clients:
        change_values(client)
        client.incr("pages:new")
    cluster.fault("heal")
    cluster.wait_converged()
    for client in clients:
        assert client.mget("pages:number", "pages:counter", "pages:new", "pages:blob") == ["102", "102", "2", "cbc"]
        assert client.lrange("pages:list", 0, -1) == ["a", "b", "c", "c"]
        assert [key for key in PARTIAL_WRITES if client.ttl(key) < 0] == ["pages:list"]


def test_evicting_values_that_are_older_than_the_cache_leaves_no_fragment(cluster: Cluster):
    evictor, writer = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.create_table("pages")
    create_values(writer)
    cluster.cli("table", "alter", "pages", "--cache", "lru(200KB)")
    wait_until(lambda: evictor.info("caches") and writer.info("caches"), "the limit is known")
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    change_values(writer)
    assert writer.exists(*PARTIAL_WRITES) == len(PARTIAL_WRITES)
    evict_values(evictor)
    cluster.fault("heal")
    for client in (evictor, writer):
        assert_whole_or_missing(client)
    wait_for_cleanup(evictor)


def test_commands_that_delete_a_key_leave_no_fragment(cluster: Cluster):
    deleter, writer = cluster.redis("us-east"), cluster.redis("eu-west")
    cluster.create_table("pages", "--cache", "lru(200KB)")
    commands = [
        "MOVE @ 2", "RENAME @ renamed", "RENAMENX @ other", "SUNIONSTORE @ none", "ZUNIONSTORE @ 1 none",
        "ZRANGESTORE @ none 0 -1", "SORT none STORE @", "BITOP OR @ none", "LTRIM @ 1 0", "LPOP @ 2",
    ]  # fmt: skip
    keys = {f"pages:{command.split()[0]}": command for command in commands}
    for key in keys:
        writer.pipeline().rpush(key, "a", "b").expire(key, 9999).execute()
    cluster.wait_converged()
    cluster.fault("cut", "eu-west")
    for key, command in keys.items():
        deleter.execute_command(*command.replace("@", key).split())
        assert writer.rpush(key, "c") == 3
    cluster.fault("heal")
    cluster.wait_converged()
    assert (writer.keys("pages:*"), writer.lrange("renamed", 0, -1)) == ([], ["a", "b"])


def test_a_state_transfer_after_an_eviction_leaves_no_fragment(new_node: Callable[..., Node]):
    def digest(node: Node) -> str:
        return node.http("GET", "/status")[1]["digest"]

    def outrun_journal(node: Node) -> None:
        client = node.redis()
        for number in range(16):
            client.set(f"filler:{node.port}:{number}", "x" * 500_000)
        wait_until(lambda: client.set("filler", "x" * 100_000) and client.info()["journal_bytes"] < 4 << 20, "the journal is cut")

    storage = "[storage]\njournal_segment_bytes = 1048576\njournal_retain_bytes = 2097152\ndirty_bytes_max = 1048576"
    first = new_node(keys="active-active")
    first.configure(storage)
    first.start()
    wait_until(lambda: first.run("table", "create", "pages", "--cache", "lru(200KB)").returncode == 0, "the table exists")
    second = new_node("eu-west", first)
    second.configure(storage)
    second.start()
    wait_until(lambda: second.redis().info("caches"), "the table is known")
    create_values(second.redis())
    wait_until(lambda: first.redis().keys("pages:untouched"), "the values arrive")
    first.stop()
    change_values(second.redis())
    outrun_journal(second)
    second.stop()
    first.start()
    evict_values(first.redis())
    outrun_journal(first)
    second.start()
    for node in (first, second):
        wait_until(lambda node=node: node.metric("lightcone_catch_ups_total") > 0, "a state transfer ends")
    wait_until(lambda: digest(first) == digest(second), "the nodes have equal rows")
    for node in (first, second):
        assert_whole_or_missing(node.redis())
        wait_for_cleanup(node.redis())


def test_an_erasure_removes_cached_and_deleted_collections(cluster: Cluster):
    cluster.create_table("pages", "--cache", "lru(200KB)")
    client = cluster.redis("us-east")
    for key in ("pages:ann", "pages:bob"):
        client.hset(key, "name", "x")
    client.delete("pages:bob")
    cluster.cli("erase", "pages:ann", "pages:bob")
    cluster.wait_converged()
    assert client.keys("pages:*") == []
