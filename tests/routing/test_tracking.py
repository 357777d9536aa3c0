"""`CLIENT TRACKING`: compared with Redis, under every kind of change, and with the caches of real clients."""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from edges import Raw, free_port
from harness import Cluster, Node, freeze, running_cluster, wait_until
from redis.cache import CacheConfig

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        yield cluster


def tracking(port: int, options: str = "") -> Raw:
    connection = Raw(port)
    assert connection(f"CLIENT TRACKING ON {options}") == "OK"
    return connection


# A tracks keys, and B writes them.
SCRIPT = """
A CLIENT CACHING YES; A CLIENT GETREDIR; A CLIENT TRACKINGINFO; A CLIENT TRACKING MAYBE; A CLIENT TRACKING ON PREFIX
A CLIENT TRACKING ON PREFIX a; A CLIENT TRACKING ON BCAST OPTIN; A CLIENT TRACKING ON OPTIN OPTOUT
A CLIENT TRACKING ON REDIRECT 999999; A CLIENT TRACKING ON REDIRECT x; A CLIENT TRACKING ON BCAST PREFIX a PREFIX ab
A CLIENT TRACKING ON; A CLIENT GETREDIR; A CLIENT TRACKING ON BCAST; A CLIENT CACHING YES; A CLIENT CACHING WHY
A GET a; B SET a 1; B SET a 2; A MGET a b; B MSET a 3 b 3 c 3; A GET a; A SET a 4; A GET a; B DEL a; A GET a; B DEL a
B HSET h f 1; A HGET h f; B HSET h f 2; A HLEN h; B EXPIRE h 100; A TTL h; B RENAME h i; A INCR n; B INCR n
B ZADD z 1 m; A ZSCORE z m; B ZINCRBY z 1 m; A LLEN l; B RPUSH l x; A SCARD s; B SADD s x; A XLEN x; B XADD x 1-1 f v
A MULTI; A GET m; A EXEC; B SET m 1; A MULTI; A GET m; A DISCARD; B SET m 2
A EVAL_RO "return redis.call('GET',KEYS[1])" 1 e; B SET e 1
A SELECT 2; B SELECT 2; A GET d; B SET d 1; A SELECT 0; B SELECT 0
A CLIENT TRACKING ON NOLOOP; A GET o; A SET o 1; A GET o; B SET o 2; A CLIENT TRACKING OFF; A GET p; B SET p 1
A CLIENT TRACKING ON OPTIN; A CLIENT TRACKING ON OPTOUT; A CLIENT CACHING NO; A GET p; B SET p 2
A CLIENT CACHING YES|CLIENT TRACKINGINFO|GET p|GET q; B MSET p 3 q 3
A CLIENT CACHING YES|MULTI|GET p|GET q|EXEC|GET r; B MSET p 4 q 4 r 4; A CLIENT TRACKING OFF
A CLIENT TRACKING ON OPTOUT; A CLIENT CACHING NO|GET p|GET q; B MSET p 5 q 5; A CLIENT TRACKING OFF
A CLIENT TRACKING ON BCAST PREFIX u: PREFIX t:; A CLIENT TRACKING ON BCAST PREFIX u:1; A CLIENT TRACKINGINFO
B MSET u:1 1 t:1 1 v:1 1; B SET u:1 2; A SET u:2 1; A RESET|HELLO 3|CLIENT TRACKINGINFO; B SET u:1 3
"""


def play(port: int, script: str = SCRIPT) -> list[Any]:
    connections, seen = {"A": Raw(port), "B": Raw(port)}, []
    for step in script.strip().replace("\n", "; ").split("; "):
        replies = [(connections[step[0]](line), line) for line in step[2:].split("|")]
        seen.append((step, [reply for reply, line in replies if line != "HELLO 3"], connections["A"].invalidated()))
    return seen


def play_on_redis(directory: Path, script: str = SCRIPT) -> list[Any]:
    port = free_port()
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL) as server:
        try:
            wait_until(lambda: Raw(port)("PING"), "Redis starts")
            expected = play(port, script)
        finally:
            server.kill()
    assert sum(bool(keys) for _, _, keys in expected) > 15
    return expected


def test_replies_and_invalidations_equal_those_of_redis(shared: Cluster, tmp_path: Path) -> None:
    expected = play_on_redis(tmp_path)
    assert [pair for pair in zip(expected, play(shared.resp_port("us-east")), strict=True) if pair[0] != pair[1]] == []


@pytest.mark.parametrize("region", ["us-east", "eu-west"])
def test_the_default_table_is_tracked_like_redis(start_cluster: Callable[..., Cluster], tmp_path: Path, region: str) -> None:
    cluster = start_cluster(keys="consistent", options=["--rtt-scale", "0.1"])
    # NOLOOP does not cover forwarded writes.
    script = SCRIPT if region == "us-east" else SCRIPT.replace("A SET o 1; ", "")
    pairs = zip(play_on_redis(tmp_path, script), play(cluster.resp_port(region), script), strict=True)
    assert [pair for pair in pairs if pair[0] != pair[1]] == []


def test_a_cache_outside_the_home_never_keeps_an_outdated_reply(start_cluster: Callable[..., Cluster]) -> None:
    """Each write races with the read of its key, whose reply and invalidation come from the home together."""
    cluster = start_cluster(keys="consistent")
    home, reader = cluster.redis("us-east"), tracking(cluster.resp_port("eu-west"))
    for number in range(20):
        keys = [f"first:{number}", f"pipelined:{number}"]
        reader.send(*(f"GET {key}" for key in keys))
        time.sleep(number * 0.004)
        home.mset(dict.fromkeys(keys, "new"))
        cached, unseen = {}, list(keys)
        reader.send(f"SET barrier {number}", "ECHO end")
        while (reply := reader.read()) != "end":
            if isinstance(reply, list):
                cached = {key: value for key, value in cached.items() if key not in reply[1]}
            elif unseen:
                cached[unseen.pop(0)] = reply
        late = reader.invalidated()
        assert all(value == "new" for key, value in cached.items() if key not in late), (number, cached)


def test_a_redirect_reaches_its_target_and_ends_with_either_connection(shared: Cluster) -> None:
    port, writer = shared.resp_port("us-east"), shared.redis("us-east")
    target, source = Raw(port, protocol=2), Raw(port, protocol=2)
    number = target("CLIENT ID")
    target("SUBSCRIBE __redis__:invalidate")
    assert [source(f"CLIENT TRACKING ON REDIRECT {number}"), source("GET redirected")] == ["OK", None]
    writer.set("redirected", 1)
    assert target.read() == ["message", "__redis__:invalidate", ["redirected"]]
    source.close()
    assert target.read() == ["message", "__redis__:invalidate", None]

    target = Raw(port)
    number = target("CLIENT ID")
    source = tracking(port, f"REDIRECT {number}")
    source("GET redirected")
    writer.set("redirected", 2)
    target.wait_invalidated("redirected")
    target.close()
    assert source.read() == ["tracking-redir-broken", number]
    assert "broken_redirect" in source("CLIENT TRACKINGINFO")["flags"]


def test_writes_of_other_regions_invalidate_also_a_blocked_connection(shared: Cluster) -> None:
    reader = tracking(shared.resp_port("us-east"))
    reader("GET far")
    reader.send("BLPOP jobs 0")
    shared.redis("ap-northeast").set("far", "1")
    reader.wait_invalidated("far")
    shared.redis("us-east").rpush("jobs", "x")
    assert [reader.reply(), reader("GET far")] == [["jobs", "x"], "1"]


def test_a_key_is_invalidated_when_it_expires_although_its_removal_waits(shared: Cluster) -> None:
    port = shared.resp_port("us-east")
    shared.redis("eu-west").execute_command("WITH", "ACK", "all", "SET", "brief", "1", "PX", 20_000)
    reader, listener = tracking(port), tracking(port, "BCAST PREFIX bri")
    assert reader("GET brief") == "1"
    shared.fault("cut", "eu-west")
    try:
        reader.wait_invalidated("brief")
        assert reader("GET brief") is None
        listener.wait_invalidated("brief")
    finally:
        shared.fault("heal")


@pytest.mark.parametrize("command", ["DEL big", "RENAME big other", "COPY big other", "FLUSHDB", "FLUSHALL"])
def test_long_writes_and_bulk_removals_invalidate(shared: Cluster, command: str) -> None:
    writer = shared.redis("us-east")
    writer.delete("other")
    writer.sadd("big", *range(12_000))
    shared.wait_converged()
    key, before = ("other", 0) if command.startswith("COPY") else ("big", 12_000)
    readers = [tracking(shared.resp_port(region)) for region in ("us-east", "eu-west")]
    assert [reader(f"SCARD {key}") for reader in readers] == [before, before]
    writer.execute_command(*command.split())
    for reader in readers:
        size = before
        # A large copy takes several entries, each of which may invalidate the key.
        while size == before:
            reader.wait_invalidated(key)
            size = reader(f"SCARD {key}")
        assert size == 12_000 - before


def test_a_policy_change_flushes_and_strict_reads_are_never_cached(shared: Cluster) -> None:
    shared.create_table("stock")
    reader = tracking(shared.resp_port("eu-west"))
    reader("GET stock:1")
    assert reader.invalidated() == set()
    shared.cli("table", "alter", "stock", "--read", "quorum(2)")
    reader.wait_invalidated("*")
    for line, key in (("GET stock:1", "stock:1"), ("WITH READ bounded(60s) GET plain", "plain")):
        reader(line)
        assert key in reader.invalidated()


@pytest.mark.short
def test_a_forwarded_write_invalidates_and_so_does_its_rollback(shared: Cluster) -> None:
    shared.create_table("t", "--home", "eu-west", "--failover", "manual")
    remote = tracking(shared.resp_port("us-east"))
    wait_until(lambda: remote("WITH ACK all SET t:1 first") == "OK", "the table takes writes")
    remote("GET t:1")
    remote.invalidated()
    assert remote("WITH ACK all SET t:1 kept") == "OK" and "t:1" in remote.invalidated()

    shared.fault("cut", "eu-west")
    shared.redis("eu-west").set("t:1", "discarded")
    reader = tracking(shared.resp_port("eu-west"))
    cached = reader("GET t:1")
    assert cached == "discarded"
    wait_until(
        lambda: shared.run("home", "take", "t", "--to", "us-east", "--accept-loss").returncode == 0, "the failover"
    )
    shared.fault("heal")
    while cached == "discarded":
        reader.wait_invalidated("t:1")
        cached = reader("GET t:1")
    wait_until(lambda: reader("GET t:1") == "kept", "the record is fetched again")


def test_a_state_transfer_invalidates(new_node: Callable[..., Node]) -> None:
    first = new_node(keys="active-active")
    first.configure(
        "[storage]\njournal_segment_bytes = 1048576\njournal_retain_bytes = 2097152\ndirty_bytes_max = 1048576"
    )
    first.start()
    second = new_node("eu-west", first)
    second.start()
    writer = first.redis()
    writer.set("moved", "old")
    wait_until(lambda: second.redis().get("moved") == "old", "the second region has the key")
    reader = tracking(second.port)
    assert reader("GET moved") == "old" and second.process is not None
    transfers = second.metric("lightcone_catch_ups_total")
    freeze(second.process.pid)
    try:
        wait_until(lambda: first.metric("lightcone_peer_up") == 0, "the link is down")
        writer.set("moved", "new")
        for number in range(16):
            writer.set(f"filler:{number}", "x" * 500_000)
        wait_until(
            lambda: writer.set("filler:0", "x" * 100_000) and writer.info()["journal_bytes"] < 4 << 20,
            "the journal is cut",
        )
    finally:
        second.process.send_signal(signal.SIGCONT)
    reader.wait_invalidated("moved")
    wait_until(lambda: reader("GET moved") == "new", "the record arrives")
    wait_until(lambda: second.metric("lightcone_catch_ups_total") > transfers, "a state transfer is counted")


def test_the_cache_of_redis_py_follows_concurrent_writes_in_other_regions(shared: Cluster) -> None:
    cached = shared.redis("us-east", protocol=3, cache_config=CacheConfig())
    plain = shared.redis("us-east")
    keys = [f"py:{number}" for number in range(5)]

    def write(region: str) -> None:
        client = shared.redis(region)
        for number in range(200):
            client.incr(keys[number % 5])

    writers = [threading.Thread(target=write, args=(region,)) for region in shared.regions]
    for writer in writers:
        writer.start()
    while any(writer.is_alive() for writer in writers):
        for key in keys:
            cached.get(key)
    wait_until(lambda: [cached.get(key) for key in keys] == ["120"] * 5, "the cache has every increment")
    lookups = plain.info("stats")["keyspace_hits"]
    assert {cached.get(keys[0]) for _ in range(100)} == {"120"}
    assert plain.info("stats")["keyspace_hits"] - lookups < 10
    for number in range(50):
        cached.set("py:own", number)
        assert cached.get("py:own") == str(number)


def test_the_cache_of_node_redis_follows_a_write_in_another_region(shared: Cluster) -> None:
    modules = Path(os.environ.get("LIGHTCONE_NODE_MODULES", ROOT / "target/node"))
    ports = [str(shared.resp_port(region)) for region in ("us-east", "eu-west")]
    script = (ROOT / "tests/routing/cache.mjs").read_text()
    subprocess.run(
        ["node", "--input-type=module", "-", *ports], input=script, text=True, cwd=modules, timeout=60, check=True
    )
