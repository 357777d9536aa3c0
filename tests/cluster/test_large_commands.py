"""The results of commands on large collections."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor

import pytest
from filling import REGIONS, fill, twice
from harness import Cluster, wait_until
from harness.pipeline import Command, Pipeline
from primaries import create, incr


@pytest.mark.short
def test_a_large_deletion_keeps_concurrent_writes_and_survives_a_crash(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "sorted set", 20_000)
    cluster.fault("cut", *REGIONS)
    cluster.redis("eu-west").zadd("big", {"concurrent": 1})
    client = cluster.redis("us-east")
    assert client.delete("big") == 1
    client.zadd("big", {"later": 2})
    cluster.fault("kill", "us-east")
    cluster.fault("start", "us-east")
    cluster.fault("heal")
    cluster.wait_converged()
    for region in REGIONS:
        assert cluster.redis(region).zrange("big", 0, -1) == ["concurrent", "later"]
        assert cluster.metric("lightcone_divergences_total", region) == 0


def test_a_long_read_shows_one_moment(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "list", 60_000)
    done = threading.Event()

    def rotate() -> None:
        client = cluster.redis("us-east")
        while not done.is_set():
            client.lmove("big", "big", "LEFT", "RIGHT")

    writer = threading.Thread(target=rotate)
    writer.start()
    try:
        with Pipeline(cluster.resp_port("us-east")) as client:
            replies: list[list[int]] = []

            def was_rotated_meanwhile() -> bool:
                replies.append([int(element) for element in client.run([["LRANGE", "big", 0, -1]])[0]])
                return len({reply[0] for reply in replies}) >= 4

            wait_until(was_rotated_meanwhile, "four reads see different rotations")
    finally:
        done.set()
        writer.join()
    for reply in replies:
        assert reply == [(reply[0] + offset) % 60_000 for offset in range(60_000)]


def test_no_region_shows_a_part_of_a_long_write(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "set", 10_000)

    def sizes_until_copied(region: str) -> set[int]:
        client, sizes = cluster.redis(region), set()
        while 10_000 not in sizes:
            sizes.add(client.scard("copy"))
        return sizes

    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(sizes_until_copied, region) for region in REGIONS]
        assert cluster.redis("us-east").copy("big", "copy")
        assert all(reader.result(timeout=60) <= {0, 10_000} for reader in readers)
    cluster.wait_converged()


def test_dbsize_counts_the_whole_of_a_long_write(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS[:1])
    with Pipeline(cluster.resp_port(REGIONS[0])) as client:
        client.run([["SET", "db1:other", 1]])
        replies = client.run([["MSET", *twice(range(40_000))], ["DBSIZE"], ["FLUSHDB"], ["DBSIZE"]])
    assert replies[1::2] == [40_000, 0]


def begin_copy_of_several_entries(cluster: Cluster, pool: ThreadPoolExecutor) -> Future:
    near, far = (cluster.redis(region, socket_timeout=120) for region in REGIONS)
    for _ in range(150):
        near.rpush("t:big", *["x" * 200] * 1000)
    near.set("t:copy", "old")
    cluster.wait_converged()
    copying = pool.submit(near.copy, "t:big", "t:copy", replace=True)
    while far.execute_command("WITH", "READ", "eventual", "TYPE", "t:copy") == "string" and not copying.done():
        time.sleep(0.005)
    return copying


def test_the_destination_of_an_interrupted_copy_keeps_later_writes(cluster: Cluster) -> None:
    create(cluster, "t", REGIONS[0], "--ack", "majority")
    with ThreadPoolExecutor() as pool:
        copying = begin_copy_of_several_entries(cluster, pool)
        time.sleep(0.1)
        cluster.fault("kill", REGIONS[0])
        assert copying.exception()
    incr(cluster, REGIONS[1], "t:count")
    assert cluster.redis(REGIONS[1]).rpush("t:copy", "job") == 1
    cluster.fault("start", REGIONS[0])
    cluster.wait_converged()
    assert cluster.redis(REGIONS[1]).lrange("t:copy", 0, -1) == ["job"]


def test_a_stranded_rename_of_several_entries_is_listed_once_and_not_replayed(cluster: Cluster) -> None:
    create(cluster, "t", REGIONS[0], "--failover", "manual")
    near, far = (cluster.redis(region) for region in REGIONS)
    for _ in range(16):
        near.rpush("t:big", "x" * (1 << 20))
    cluster.wait_converged()
    cluster.fault("cut", REGIONS[0])
    near.rename("t:big", "t:copy")
    take = ("home", "take", "t", "--to", REGIONS[1], "--accept-loss")
    wait_until(lambda: cluster.run(*take, node=REGIONS[1]).returncode == 0, "the failover")
    cluster.fault("heal")
    wait_until(lambda: "large COPY or RENAME to t:copy" in cluster.run("stranded", "list").stdout, "the write is listed", 120)
    cluster.wait_converged()
    assert "repeat that command manually" in cluster.cli("stranded", "replay", "--over")
    assert len(cluster.http("GET", "/v1/stranded-writes")[1]["writes"]) == 1
    assert (far.llen("t:big"), far.exists("t:copy")) == (16, 0)


def test_a_change_of_the_merge_rule_waits_for_a_long_write(cluster: Cluster) -> None:
    cluster.create_table("t")
    with ThreadPoolExecutor() as pool:
        copying = begin_copy_of_several_entries(cluster, pool)
        cluster.cli("table", "alter", "t", "--merge", "lww", "--collapse")
        assert copying.result()


SPIN = """redis.call('INCR', KEYS[1]) for i = 1, 5000000 do end
    return {redis.call('INCR', KEYS[1]), redis.call('TIME')}"""
STAND_BY = "redis.call('INCR', KEYS[2]) return {redis.call('EXISTS', KEYS[1]), redis.call('TIME')}"


@pytest.mark.parametrize("region", ["us-east", "eu-west"])
def test_a_long_script_holds_up_only_writes_of_its_keys(cluster: Cluster, region: str) -> None:
    create(cluster, "jobs", "us-east")
    commands: list[Command] = [["EVAL", SPIN, 1, "jobs:count"], ["INCRBY", "jobs:count", 10]]
    with ThreadPoolExecutor() as pool, Pipeline(cluster.resp_port(region)) as client:
        bystander = cluster.redis("us-east")

        def is_overtaken() -> bool:
            """Whether a write of another key began after the script, and ended before it."""
            bystander.delete("jobs:count")
            script, seen = pool.submit(client.run, commands), []
            while not script.done():
                seen.append(bystander.eval(STAND_BY, 2, "jobs:count", "jobs:other"))
            (count, began), next_count = script.result()
            assert (count, next_count) == (2, 12), "the pipeline keeps its order"
            # TIME is the moment at which a script began.
            return any(not exists and [*map(int, at)] > [*map(int, began)] for exists, at in seen)

        assert any(is_overtaken() for _ in range(20)), "no write ran meanwhile"

        # A write of the script's key is executed before it or after it, and none is lost.
        script, written = pool.submit(client.run, commands[:1]), 0
        while not script.done():
            assert bystander.incrby("jobs:count", 100) % 100 in (12, 14)
            written += 100
        assert script.result()[0][0] % 100 == 14
        assert bystander.get("jobs:count") == str(14 + written)


def test_a_long_push_serves_blocked_clients_and_a_long_rename_is_forwarded(cluster: Cluster) -> None:
    create(cluster, "queue", "us-east")
    clients = [cluster.redis(region, socket_timeout=60) for region in REGIONS]
    with ThreadPoolExecutor() as pool:
        pops = [pool.submit(client.blpop, "queue:new") for client in clients]
        wait_until(lambda: cluster.metric("lightcone_commands_blocked", "us-east") >= 1, "a client waits")
        assert clients[1].rpush("queue:new", *range(8000)) == 8000
        assert sorted(pop.result(timeout=60)[1] for pop in pops) == ["0", "1"]
    with Pipeline(cluster.resp_port("eu-west")) as client:
        replies = client.run([["RENAME", "queue:new", "queue:old"], ["LPOP", "queue:old"], ["LLEN", "queue:old"]])
    assert replies == [b"OK", b"2", 7997]


def test_conflicts_of_the_largest_values_can_be_listed(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.fault("cut", *REGIONS)
    for index, region in enumerate(REGIONS):
        cluster.redis(region, socket_timeout=60).set("large", str(index) + '"' * 7_000_000)
    cluster.fault("heal")
    cluster.wait_converged()
    assert "large" in cluster.cli("conflicts", "--limit", "1")


def test_a_large_collection_can_be_watched_and_read_by_a_quorum(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    # A busy machine can take longer than the default to apply the large entry below.
    create(cluster, "t", REGIONS[0], "--wait-ms", "20000")
    fill(cluster, "hash", 30_000, "t:big")
    near, far = (cluster.redis(region, socket_timeout=60) for region in REGIONS)
    for is_changed in (False, True):
        with Pipeline(cluster.resp_port(REGIONS[1])) as watcher:
            watcher.run([["WATCH", "t:big"]])
            if is_changed:
                near.hset("t:big", "7", "changed")
            watcher.run([["MULTI"], ["INCR", "t:count"], ["EXEC"]])
        assert near.get("t:count") == "1"
    near.hset("t:big", "8", "latest")
    assert far.execute_command("WITH", "READ", "quorum(2)", "HGET", "t:big", "8") == "latest"
    # The primary replies while it still applies the entry.
    fill(cluster, "set", 30_000, "t:set")
    near.sunionstore("t:union", "t:set")
    assert far.execute_command("WITH", "READ", "quorum(2)", "SCARD", "t:union") == 30_000
