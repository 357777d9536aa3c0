"""Slots move between two shards with all their records, under writes, and while nodes are killed or frozen."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import redis
from harness import Node, freeze, wait_until
from moving import SLOTS, assert_one_copy, is_moved, move, owner
from sharded import Sharded, sharded
from spares import wait_for_operation
from splitting import Writer, read_all, wait_for_progress

REGIONS = ("us-east", "eu-west", "ap-northeast")
# eu-west stores every table.
NEAR, OTHER = "eu-west/s0", "eu-west/s1"
TABLES = {
    "any": [],
    "home": ["--home", "eu-west"],
    "safe": ["--writers", "consensus(us-east)"],
    "quorum": ["--ack", "regions(2)", "--read", "quorum(2)"],
    "placed": ["--placement", "eu-west,ap-northeast", "--global-fields", "plan", "--key-names", "any"],
    "cached": ["--cache", "lru(100MB)"],
}
FAR_MS = 4_000_000_000_000
# For each type: the writes that create a record, and the reads that must not notice a move.
TYPES = {
    "string": ([f"SET K text PXAT {FAR_MS}"], ["GET K", "PEXPIRETIME K"]),
    "counter": (["INCRBY K 7", "INCRBYFLOAT K 0.25"], ["GET K"]),
    "hash": (
        ["HSET K plan gold name ann", "HINCRBY K visits 3", f"HPEXPIREAT K {FAR_MS} FIELDS 1 name"],
        ["HGETALL K", "HPEXPIRETIME K FIELDS 2 name plan"],
    ),
    "set": (["SADD K a b c", f"PEXPIREAT K {FAR_MS}"], ["SMEMBERS K", "PEXPIRETIME K"]),
    "zset": (["ZADD K 1 a 2 b", "ZINCRBY K 1.5 a"], ["ZRANGE K 0 -1 WITHSCORES"]),
    "list": (["RPUSH K a b", "LPUSH K c", "LINSERT K AFTER a d"], ["LRANGE K 0 -1"]),
    "stream": (
        ["XADD K 1-1 f a", "XADD K 2-1 f b", "XGROUP CREATE K g 0", "XREADGROUP GROUP g ann COUNT 1 STREAMS K >"],
        ["XRANGE K - +", "XPENDING K g"],
    ),
    "bits": (["SET K abc", "SETBIT K 100000 1"], ["BITCOUNT K", "GETRANGE K 0 2"]),
    "hll": (["PFADD K a b c"], ["PFCOUNT K"]),
    "json": (['JSON.SET K $ {"n":1,"tags":["a"]}', "JSON.NUMINCRBY K $.n 2"], ["JSON.GET K"]),
}


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sharded]:
    with sharded(tmp_path_factory.mktemp("c"), REGIONS) as cluster:
        for name, options in {**TABLES, "kept": ["--merge", "siblings"]}.items():
            cluster.create_table(name, *options)
        yield cluster


@pytest.fixture
def cluster(running: Sharded) -> Sharded:
    wait_until(running.redis(NEAR).flushall, "the cluster is emptied")
    return running


def run(client: redis.Redis, line: str, key: str) -> Any:
    return client.execute_command(*(key if word == "K" else word for word in line.split()))


def fill(client: redis.Redis, count: int) -> list[str]:
    keys, pipeline = [f"old:{number}" for number in range(count)], client.pipeline(transaction=False)
    for key in keys:
        pipeline.set(key, key)
    pipeline.execute()
    return keys


def stop_without_errors(writers: dict[str, Writer]) -> None:
    for writer in writers.values():
        writer.stop()
    assert {name: writer.errors[:2] for name, writer in writers.items() if writer.errors} == {}


def test_slots_return_to_the_half_that_a_split_took_them_from(new_node: Callable[..., Node]) -> None:
    def succeed(*arguments: str) -> None:
        def attempt() -> bool:
            if (done := first.run("shard", *arguments)).returncode:
                # `wait_until` retries after this error, and reports the last one.
                raise OSError(done.stderr)
            return True

        wait_until(attempt, " ".join(arguments))

    first = new_node(keys="active-active")
    first.start()
    keys, second = fill(first.redis(), 2000), new_node("us-east", first)
    second.start()
    succeed("enable")
    succeed("split")
    # The first node's journal still has the writes of these keys.
    assert wait_until(lambda: first.redis().delete(*keys[1000:]), "both shards serve") == 1000
    keys = keys[:1000]
    succeed("move", "--slots", "8192-16383", "--to", "0")
    assert first.process is not None
    first.process.kill()
    first.process.wait()
    first.start()
    wait_until(lambda: first.http("GET", "/status")[1]["control_plane"]["leader"], "the shard has a leader")
    third = new_node("us-east", first)
    third.start()
    wait_until(lambda: read_all(third.redis(), keys) == keys, "the new node has the imports")
    assert [node.http("GET", "/status")[1]["keys"] for node in (first, second, third)] == [1000, 0, 1000]
    # The shard without slots keeps serving its clients, and gets new definitions.
    second.stop()
    second.start()
    wait_until(lambda: read_all(second.redis(), keys) == keys, "the empty shard forwards")
    library = "#!lua name=lib\nredis.register_function('get', function(keys) return redis.call('GET', keys[1]) end)"
    wait_until(lambda: first.redis().function_load(library, replace=True), "the function is loaded")
    succeed("move", "--slots", SLOTS, "--to", "1")
    moved = list(filter(is_moved, keys))
    assert (first.redis().fcall("get", 1, moved[0]), second.http("GET", "/status")[1]["keys"]) == (moved[0], len(moved) + 1)


def test_every_type_in_every_kind_of_table_moves_there_and_back(cluster: Sharded) -> None:
    client = cluster.redis(NEAR)
    records = {f"{table}:{{b}}{name}": lines for table in TABLES for name, lines in TYPES.items()}
    for key, (writes, _) in records.items():
        for line in writes:
            run(client, line, key)

    def state(node: str) -> dict[str, list[Any]]:
        reader = cluster.redis(node)
        return {key: [run(reader, line, key) for line in reads] for key, (_, reads) in records.items()}

    before = state(NEAR)
    for _ in range(2):
        move(cluster)
        assert state(OTHER) == before
        assert state("ap-northeast/s0") == before
        assert cluster.redis("us-east/s1").hget("placed:{b}hash", "plan") == "gold"
        assert_one_copy(cluster, "eu-west")
    for table in TABLES:
        assert client.xreadgroup("g", "bob", {f"{table}:{{b}}stream": ">"})[0][1] == [("2-1", {"f": "b"})]
        changes = ["JSON.NUMINCRBY K n 1", "JSON.ARRAPPEND K tags 1", "JSON.ARRINSERT K tags 1 2", "JSON.SET K a 0", "JSON.GET K"]
        assert [run(client, line, f"{table}:{{b}}json") for line in changes][-1] == '{"n":4,"tags":["a",2,1],"a":0}'
    assert not [it for it in cluster.http("GET", "/v1/alarms")[1]["alarms"] if "diverge" in it["id"]]


def test_siblings_quotas_request_ids_and_sessions_outlast_a_move(cluster: Sharded) -> None:
    client = cluster.redis(NEAR, single_connection_client=True)
    cluster.fault("cut", "ap-northeast")
    cluster.redis("ap-northeast/s0").set("kept:{b}", "far")
    # Within one millisecond, the later of two concurrent writes need not win.
    time.sleep(0.002)
    client.set("kept:{b}", "near")
    cluster.fault("heal")
    run(client, "QUOTA.CREATE K 9", "{b}stock")
    run(client, "QUOTA.RESERVE K 2", "{b}stock")
    assert run(client, "WITH ID once INCR K", "{b}n") == 1
    token = client.execute_command("SESSION", "TOKEN")
    wait_until(lambda: "far" in str(run(client, "SIBLINGS K", "kept:{b}")), "the partition has healed")
    assert client.get("kept:{b}") == "near"
    move(cluster)
    later = cluster.redis("us-east/s1", single_connection_client=True)
    later.execute_command("SESSION", "RESUME", token)
    assert (run(later, "WITH ID once INCR K", "{b}n"), later.get("{b}n")) == (1, "1")
    assert later.get("kept:{b}") == "near" and "far" in str(run(later, "SIBLINGS K", "kept:{b}"))
    run(later, "QUOTA.RESERVE K 7 WAIT 20000", "{b}stock")
    with pytest.raises(redis.ResponseError, match="SOLDOUT"):
        run(later, "QUOTA.RESERVE K 1 WAIT 20000", "{b}stock")


def test_every_write_counts_once_and_blocked_clients_follow_their_keys(cluster: Sharded) -> None:
    keys = [f"{table}:{{b}}:{node}" for table in TABLES for node in (NEAR, "ap-northeast/s1")]
    clients: dict[str, Any] = {key: cluster.redis(key.rpartition(":")[2]) for key in keys}
    clients["{b}cluster"] = redis.RedisCluster("127.0.0.1", cluster.resp_port(NEAR) + 25)
    writers = {key: Writer(lambda _, key=key: (clients[key].incr(key), clients[key].get(key)), 0.1) for key in clients}
    queues = ["any:{b}queue", "safe:{b}queue"]
    with ThreadPoolExecutor(len(queues)) as pool:
        blocked = [pool.submit(cluster.redis(NEAR, socket_timeout=130).blpop, queue, 120) for queue in queues]
        for _ in range(2):
            wait_for_progress(list(writers.values()), 3)
            move(cluster)
        for queue in queues:
            cluster.redis("us-east/s1").rpush(queue, "job")
        assert [it.result() for it in blocked] == [(queue, "job") for queue in queues]
    stop_without_errors(writers)
    counts = [str(len(writer.acknowledged)) for writer in writers.values()]
    wait_until(lambda: read_all(cluster.redis(OTHER), list(clients)) == counts, "the counters are exact")


def test_large_collections_keep_the_order_of_pipelined_changes(cluster: Sharded) -> None:
    clients = {f"{{b}}{node}": cluster.redis(node) for node in (NEAR, OTHER)}
    for key, client in clients.items():
        client.rpush(key, *range(-20_000, 0))

    def rotate(key: str, number: int) -> None:
        pipeline = clients[key].pipeline(transaction=False)
        for element in range(20 * number, 20 * number + 20):
            pipeline.rpush(key, element).lpop(key)
        # This key changes its type all the time.
        pipeline.set(f"{key}:shape", 1).delete(f"{key}:shape").sadd(f"{key}:shape", number).execute()

    writers = {key: Writer(lambda number, key=key: rotate(key, number), 0.02) for key in clients}
    move(cluster)
    stop_without_errors(writers)
    for key, writer in writers.items():
        rounds = len(writer.acknowledged)
        assert list(map(int, clients[key].lrange(key, 0, -1))) == list(range(20 * rounds - 20_000, 20 * rounds))
        assert clients[key].smembers(f"{key}:shape") == {str(rounds - 1)}


def test_scans_and_counts_show_each_key_through_moves(cluster: Sharded) -> None:
    client, sizes = cluster.redis(NEAR), set()
    keys = fill(client, 4000)
    counter = Writer(lambda _: sizes.add(client.dbsize()))
    for _ in range(2):
        cursor, seen = client.scan(0, count=1500)
        move(cluster)
        while cursor:
            cursor, page = client.scan(cursor, count=1500)
            seen += page
        assert set(seen) == set(keys)
        assert_one_copy(cluster, "eu-west")
    stop_without_errors({"DBSIZE": counter})
    assert sizes == {len(keys)}


def begin_move(cluster: Sharded, step: int, *options: str) -> int:
    """Starts a move, and returns its source after so many versions of that shard's catalogue."""
    source = owner(cluster)

    def version() -> int:
        return cluster.http("GET", "/status", node=f"us-east/s{source}")[1]["control_plane"]["catalogue_version"]

    goal, deadline = version() + step, time.monotonic() + 120
    command = ("shard", "move", "--slots", SLOTS, "--to", str(1 - source), "--no-wait", *options)
    wait_until(lambda: cluster.run(*command).returncode == 0, "the move is accepted")
    while version() < goal:
        assert time.monotonic() < deadline
        time.sleep(0.005)
    return source


def test_a_flush_during_a_move_leaves_no_key(cluster: Sharded) -> None:
    client = cluster.redis(NEAR)
    fill(client, 4000)
    source = begin_move(cluster, 10)
    wait_until(client.flushall, "a flush succeeds")
    wait_for_operation(cluster)
    assert (owner(cluster), client.keys()) == (1 - source, [])
    assert_one_copy(cluster, "eu-west")


@pytest.mark.parametrize("step", [5, 10, 17, 20])
def test_an_erasure_at_any_step_of_a_move_leaves_no_copy(cluster: Sharded, step: int) -> None:
    keys = fill(client := cluster.redis(NEAR), 1000)
    client.set(key := f"{{b}}person:{step}", "private")
    source = begin_move(cluster, step)
    assert cluster.json("erase", key, "--now")["state"] == "purged"
    assert wait_for_operation(cluster)["state"] == "done" and owner(cluster) == 1 - source
    assert read_all(cluster.redis(OTHER), [key, *keys]) == [None, *keys]
    assert_one_copy(cluster, "eu-west")


def test_a_context_from_before_a_move_matches_only_its_own_value(cluster: Sharded) -> None:
    client, keys = cluster.redis(NEAR), [f"{{b}}price:{number}" for number in range(20)]
    client.mset(dict.fromkeys(keys, 10))
    outdated = [run(client, "CONTEXT K", key) for key in keys]
    client.mset(dict.fromkeys(keys, 20))
    client.set("kept:{b}", "tea")
    unresolved = run(client, "CONTEXT K", "kept:{b}")
    client.pipeline().setbit("seen:{b}", 100_000, 1).setbit("seen:{b}", 7, 1).pfadd("visitors:{b}", "ann", "bob").execute()
    patched = {key: run(client, "CONTEXT K", key) for key in ("seen:{b}", "visitors:{b}")}
    move(cluster)
    assert {key: run(client, "CONTEXT K", key) for key in patched} == patched
    assert not any(run(client, f"SET K 11 IFCONTEXT {old}", key) for key, old in zip(keys, outdated, strict=True))
    assert run(client, "CONTEXT K", "kept:{b}") == unresolved
    assert run(client, "RESOLVE K - coffee", "kept:{b}") == 2
    assert run(client, f"RESOLVE K {unresolved} milk", "kept:{b}") == 2
    both = run(client, "CONTEXT K", "kept:{b}")
    move(cluster)
    assert run(client, f"RESOLVE K {both} both", "kept:{b}") == 1


def test_a_blocked_read_of_new_entries_misses_none_in_a_move(cluster: Sharded) -> None:
    cluster.redis(NEAR).xadd("{b}events", {"n": 0}, "1-1")
    with ThreadPoolExecutor() as pool:
        read = pool.submit(cluster.redis(NEAR, socket_timeout=130).xread, {"{b}events": "$"}, block=120_000)
        wait_until(lambda: sum(cluster.redis(it).info("clients")["blocked_clients"] for it in (NEAR, OTHER)), "it blocks")
        move(cluster)
        cluster.redis(OTHER).xadd("{b}events", {"n": 1}, "2-1")
        assert "2-1" in str(read.result()) and "1-1" not in str(read.result())


def test_a_move_keeps_the_last_use_of_cached_keys(cluster: Sharded) -> None:
    client = cluster.redis(NEAR)
    client.set("cached:{b}", "cold")
    wait_until(lambda: client.object("idletime", "cached:{b}") >= 8, "the key is idle")
    move(cluster)
    assert client.object("idletime", "cached:{b}") >= 8


def test_a_move_that_exceeds_its_pause_leaves_no_copy(cluster: Sharded) -> None:
    keys, source = fill(cluster.redis(NEAR), 1000), owner(cluster)
    failed = cluster.run("shard", "move", "--slots", SLOTS, "--to", str(1 - source), "--max-pause", "1ms")
    assert failed.returncode != 0 and "pausing the slots took more than 1 ms" in failed.stderr
    assert (owner(cluster), read_all(cluster.redis(OTHER), keys)) == (source, keys)
    assert_one_copy(cluster, "eu-west")


# With three nodes the copy begins at version 8 of a move, the pause at 14, the commit at 20, the deletion at 24.
FAULTS = [("kill", "us-east/s{source}"), ("kill", "us-east/s{target}"), ("freeze", "ap-northeast/s{source}")]


@pytest.mark.parametrize(
    ("step", "fault", "victim"),
    [
        pytest.param(step, *fault, marks=[pytest.mark.short] if (step, fault) == (17, FAULTS[0]) else [])
        for step in (9, 17, 20, 25)
        for fault in FAULTS
    ],
)
def test_a_fault_at_any_step_loses_no_write(cluster: Sharded, step: int, fault: str, victim: str) -> None:
    keys = fill(cluster.redis(NEAR), 1000)
    prefixes = {f"{table}:{{b}}{node}:": cluster.redis(node) for node in cluster.nodes[::3] for table in ("any", "safe")}
    writers = {it: Writer(lambda n, it=it: prefixes[it].set(f"{it}{n}", f"{it}{n}")) for it in prefixes}
    victim = victim.format(source=owner(cluster), target=1 - owner(cluster))
    pid = cluster.pid(victim)
    source = begin_move(cluster, step)
    if fault == "freeze":
        # Longer than the pause may last.
        freeze(pid)
        time.sleep(6)
        os.kill(pid, signal.SIGCONT)
    else:
        cluster.fault("kill", victim)
        cluster.fault("start", victim)
    wait_for_operation(cluster)
    wait_for_progress(list(writers.values()), 3)
    for writer in writers.values():
        writer.stop()
    assert owner(cluster) == 1 - source
    keys += [f"{prefix}{number}" for prefix, writer in writers.items() for number in writer.acknowledged]
    for region in REGIONS:
        wait_until(lambda it=region: read_all(cluster.redis(f"{it}/s0"), keys) == keys, "no acknowledged write is lost")
    assert_one_copy(cluster, "eu-west")
