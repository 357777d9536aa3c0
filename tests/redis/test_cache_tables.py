"""Cache tables on real processes. lc-member/tests/it/eviction.rs checks which keys are chosen."""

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
