"""Commands that name no key, and large replies, outside the home of the default table. The results are one Redis'."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import redis
from harness import Cluster, Node, running_cluster
from harness.links import heal
from harness.pipeline import Pipeline

HOME, NEAR, FAR = "us-east", "eu-west", "ap-northeast"
COUNT_ONE = "return redis.call('INCR', ARGV[1])"


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c"), keys="consistent", options=["--rtt-scale", "0.1"]) as cluster:
        cluster.create_table("jobs")
        cluster.create_table("db2", "--writers", f"consensus({NEAR})", "--hash-tags", "off")
        yield cluster


@pytest.fixture
def cluster(shared: Cluster) -> Iterator[Cluster]:
    """No keys. `jobs` has the home of `default`, and database 2 has another one."""
    assert shared.redis(HOME).flushall()
    yield shared
    heal(shared)
    assert not shared.logged_errors()


def delay_far_region(cluster: Cluster) -> None:
    """The other two regions acknowledge a write long before it reaches the far one."""
    for region in HOME, NEAR:
        cluster.fault("slow", region, FAR, "--rtt-ms", "400")


@pytest.mark.short
def test_a_listing_shows_every_acknowledged_write(cluster: Cluster) -> None:
    delay_far_region(cluster)
    for database, primary in (0, HOME), (2, NEAR):
        writer, far = cluster.redis(primary, db=database), cluster.redis(FAR, db=database)
        assert writer.set("a", 1) and far.randomkey() == "a"
        assert writer.set("jobs:b", 1) and far.dbsize() == 2
        assert writer.delete("a") and far.keys() == ["jobs:b"]
        assert writer.set("c", 1) and sorted(far.scan_iter(count=1)) == ["c", "jobs:b"]
        assert writer.delete("c") and far.pipeline().dbsize().keys().execute() == [1, ["jobs:b"]]


def test_a_listing_fails_in_a_region_that_is_cut_off(cluster: Cluster) -> None:
    assert cluster.redis(FAR).set("seen", 1)
    cluster.fault("cut", FAR)
    assert cluster.redis(HOME).set("unseen", 1)
    with pytest.raises(redis.ResponseError, match="^NOHOME"):
        cluster.redis(FAR).keys()
    assert cluster.redis(FAR).execute_command("WITH", "READ", "eventual", "KEYS", "*") == ["seen"]


def test_a_listing_covers_several_homes_and_leaves_out_tables_stored_elsewhere(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(keys="consistent", options=["--rtt-scale", "0.1"])
    cluster.create_table("users", "--writers", "consensus(segment(2))")
    strong = ["--home", NEAR, "--read", "strong", "--ack", "local", "--failover", "manual"]
    cluster.create_table("shared", *strong, "--placement", f"{NEAR},{FAR}")
    cluster.create_table("own", *strong, "--placement", NEAR)
    delay_far_region(cluster)
    near, far, written = cluster.redis(NEAR), cluster.redis(FAR), []
    assert near.set("own:1", 1)
    for key in "plain", f"users:{HOME}:1", f"users:{NEAR}:1", "shared:1":
        assert near.set(key, 1)
        written.append(key)
        assert sorted(far.keys()) == sorted(written)
    heal(cluster)
    assert near.set(f"users:{NEAR}:2", 1)
    _, listed = cluster.redis(HOME).pipeline().set("plain", 2).keys(f"users:{NEAR}:*").execute()
    assert sorted(listed) == [f"users:{NEAR}:1", f"users:{NEAR}:2"]


def test_a_listing_does_not_show_the_writes_behind_it_in_a_pipeline(cluster: Cluster) -> None:
    pipeline = cluster.redis(FAR).pipeline(transaction=False)
    replies = pipeline.set("a", 1).keys().set("b", 1).dbsize().flushall().set("c", 1).keys().delete("c").execute()
    assert replies == [True, ["a"], True, 2, True, True, ["c"], 1]


def test_export_and_the_http_listing_have_every_acknowledged_write(cluster: Cluster, tmp_path: Path) -> None:
    delay_far_region(cluster)
    home = cluster.redis(HOME)
    assert home.set("jobs:first", 1)
    assert cluster.http("GET", "/v1/tables/jobs/records", node=FAR)[1]["keys"] == ["first"]
    assert cluster.redis(NEAR, db=2).set("other-home", 1) and home.set("last-key", 1)
    export = ["export", "--from", f"redis://127.0.0.1:{cluster.resp_port(FAR)}", "--to", tmp_path / "all.rdb"]
    subprocess.run([cluster.program, *export], stdout=subprocess.DEVNULL, timeout=120, check=True)
    assert all(key in (tmp_path / "all.rdb").read_bytes() for key in (b"jobs:first", b"other-home", b"last-key"))


def test_scripts_and_functions_need_not_declare_their_keys(cluster: Cluster) -> None:
    clients = [cluster.redis(region) for region in cluster.regions]
    for key in "n", "jobs:n":
        assert [client.eval(COUNT_ONE, 0, key) for client in clients] == [1, 2, 3]
    delay_far_region(cluster)
    home, far = clients[0], clients[2]
    assert far.eval(COUNT_ONE, 1, "jobs:n", "n") == 4
    assert home.incr("n") == 5 and far.eval_ro("return {redis.call('GET', 'n'), redis.call('DBSIZE')}", 0) == ["5", 2]
    assert far.pipeline().eval(COUNT_ONE, 0, "n").dbsize().execute() == [6, 2]
    library = "#!lua name=lib\nredis.register_function('bump', function(_, a) return redis.call('INCR', a[1]) end)"
    assert home.function_load(library) == "lib" and len(far.function_list()) == 1
    assert far.fcall("bump", 0, "n") == 7
    assert far.eval("return redis.call('DEL', unpack(redis.call('KEYS', ARGV[1])))", 0, "*n") == 2


def test_a_flush_in_a_transaction_or_script_is_atomic(cluster: Cluster) -> None:
    home, far, one = cluster.redis(HOME), cluster.redis(FAR), cluster.redis(FAR, db=1)
    assert one.set("kept", 1)
    delay_far_region(cluster)
    assert home.mset({f"jobs:{number}": 1 for number in range(9000)})
    assert far.pipeline().dbsize().flushdb().set("a", 1).keys().execute() == [9000, True, True, ["a"]]
    assert far.eval("redis.call('FLUSHDB') redis.call('SET', 'b', 1) return redis.call('KEYS', '*')", 0) == ["b"]
    with pytest.raises(redis.ResponseError, match="^CROSSHOME .*nothing was deleted"):
        far.pipeline().flushall().set("c", 1).execute()
    assert (home.keys(), one.keys()) == (["b"], ["kept"])
    assert one.pipeline().flushdb().dbsize().execute() == [True, 0]


def test_a_single_server_runs_keyless_scripts_and_flushes(node: Node) -> None:
    node.start()
    client = node.redis()
    assert client.eval(COUNT_ONE, 0, "n") == 1 and client.keys() == ["n"]
    assert client.pipeline().flushall().set("a", 1).dbsize().execute() == [True, True, 1]
    assert client.eval("redis.call('FLUSHALL') return redis.call('DBSIZE')", 0) == 0
    assert client.set("a", 1) and client.mget("a", "b") == ["1", None] and client.flushdb() and client.keys() == []
    assert [client.info("stats")[name] for name in ("keyspace_hits", "keyspace_misses")] == [1, 1]


def fill(port: int, key: str, megabytes: int) -> list[bytes]:
    elements = [b"%04d" % number * 250_000 for number in range(megabytes)]
    with Pipeline(port) as pipeline:
        for element in elements:
            pipeline.run([("RPUSH", key, element)])
    return elements


def test_replies_of_reads_writes_and_scripts_may_exceed_a_frame(cluster: Cluster) -> None:
    elements = fill(cluster.resp_port(HOME), "big", 20)
    whole = "return redis.call('LRANGE', KEYS[1], 0, -1)"
    with Pipeline(cluster.resp_port(FAR)) as far:
        for command in ("LRANGE", "big", 0, -1), ("EVAL_RO", whole, 1, "big"), ("EVAL", whole, 1, "big"):
            assert far.run([command]) == [elements], command[0]
        transaction = [("WATCH", "big"), ("MULTI",), ("LRANGE", "big", 0, -1), ("RPOP", "big"), ("EXEC",)]
        assert far.run(transaction)[-1] == [elements, elements[-1]]
        assert far.run([("LPOP", "big", 18), ("LLEN", "big")]) == [elements[:18], 1]


def test_the_limit_of_a_reply_is_that_of_the_clients_node(new_node: Callable[..., Node]) -> None:
    home = new_node()
    home.start()
    other = new_node("eu-west", inviter=home)
    other.configure("[limits]\nreply_bytes_max = 160000000")
    other.start()
    elements = fill(home.port, "big", 140)
    with Pipeline(other.port) as pipeline:
        assert pipeline.run([("LRANGE", "big", 0, -1)]) == [elements]
    with pytest.raises(redis.ResponseError, match="^TOOLARGE"):
        home.redis().lrange("big", 0, -1)
