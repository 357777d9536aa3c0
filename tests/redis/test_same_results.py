"""Cases in which a program written for Redis got a wrong result. Where it can, a test asks `redis-server` too."""

import re
import shlex
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from harness import Cluster, Node, wait_until
from wire import Reply, Wire

US, EU, AP = "us-east", "eu-west", "ap-northeast"
LIBRARY = "FUNCTION LOAD \"#!lua name=l\nredis.register_function('f', function() return 1 end) return\""
KEY_USES = """MSET a 1 b 2,GET a,DEL a,RENAME a b,RENAMENX a b,SETNX a 1,SET a 1 GET,GETDEL a,APPEND a 1,INCR a,EXISTS a,LPUSH a 1,
    LPOP a,BLMOVE a b LEFT LEFT 0,RPOPLPUSH a b,LTRIM a 0 1,SMOVE a b m,SADD a m,HDEL a f,HSET a f 1,ZPOPMIN a,ZREM a m,
    ZUNIONSTORE a 1 b,BITOP NOT a b,PFCOUNT a,PFMERGE a b,RESTORE a 0 x,XGROUP CREATE a g 0,XGROUP DESTROY a g,XDEL a 1"""
# Commands are separated by semicolons.
CASES = [
    "SELECT 1; SET job 1; SELECT 0; SET a 1; KEYS *; SCAN 0; DBSIZE; RANDOMKEY; FLUSHDB; RANDOMKEY; SELECT 1; GET job",
    """SELECT 1; RPUSH q j; SELECT 0; EVAL "for _, k in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', k) end" 0;
        SELECT 1; LLEN q""",
    f"{LIBRARY}; KEYS *; DBSIZE; FLUSHDB; FCALL f 0; FLUSHALL; FCALL F 0; SET a 1; SELECT 1; SET a 1; SELECT 0; FLUSHDB; FCALL f 0",
    "SELECT 1; XREADGROUP GROUP g c STREAMS s >; XPENDING s g; MULTI; XPENDING s g; EXEC",
    """SADD s c a b d; EVAL "return redis.call('SORT', KEYS[1], 'BY', 'nosort')" 1 s""",
    "SADD s 3 1 2 10 -4; SMEMBERS s; SSCAN s 0; ZADD z 1 one 2 two 2 three -inf least; ZSCAN z 0",
    "CLIENT PAUSE 1; CLIENT UNPAUSE; CLIENT PAUSE x; CLIENT PAUSE 1 SOME; SCRIPT DEBUG NO; MODULE LIST",
    *(f"COMMAND GETKEYSANDFLAGS {line}" for line in KEY_USES.split(",")),
    "COMMAND LIST FILTERBY PATTERN client|k*; COMMAND LIST FILTERBY ACLCAT none",
    "CONFIG RESETSTAT; SET w x; MULTI; LPUSH w 1; INCR w; GET w; EXEC; INFO errorstats",
    "FUNCTION LOAD \"#!lua name=tax\nredis.register_function{function_name='vat',callback=function() end,flag={}}\"",
    "CONFIG SET maxmemory-policy noeviction; CONFIG SET slowlog-max-len -1; CONFIG SET slowlog-max-len x",
    "WAIT 0 0; WAIT 1 1; WAIT x 0; WAIT 0 -1; MULTI; WAIT 1 0; EXEC",
    "MEMORY USAGE none; MEMORY USAGE a SAMPLES; MEMORY FOO; SLOWLOG GET -2; LATENCY HISTORY none; LATENCY RESET none",
    "MULTI; SUBSCRIBE c; EXEC; PING",
]
SCRIPTS = [
    "cjson.encode_keep_buffer(false) return 1",
    "return table.getn({1, 2}) .. math.mod(5, 3)",
    "local t = {} for w in string.gfind('a b', '%a') do t[#t + 1] = w end return t",
    "return loadstring('return 1')()",
    "return string.match(redis.call('INFO', 'server'), 'redis_version:(%d+)')",
    "redis.set_repl(redis.REPL_ALL) return 1",
    "redis.call('HSET', 'h', 'f', 'v') redis.setresp(3) return {redis.call('HGETALL', 'h').map.f, redis.call('GET', 'x') == nil}",
    "redis.call('ZADD', 'z', 1.5, 'm') redis.setresp(3) return redis.call('ZRANGE', 'z', 0, -1, 'WITHSCORES')",
    "local ok, e = pcall(redis.call, 'INCR') return 'failed: ' .. e",
    "return type(select(2, pcall(cjson.decode, '{bad')))",
    "return type(redis.pcall().err)",
    "return {{{{{{{{{{{{1}}}}}}}}}}}}",
    "return {type(cjson.decode('[NaN]')[1]), type(cjson.decode('[-Infinity]')[1]), cjson.decode('\"x\\ty\"')}",
    "local function draw(seed) math.randomseed(seed) return math.random(1e6) end return draw(1766700000123) ~= draw(1766700004567)",
    "return cmsgpack.unpack(cmsgpack.pack({'a', nil, 'c', owner = 'anna'})).owner",
    "return {cmsgpack.unpack_one(cmsgpack.pack(1, 2), 0)}",
    "return {{double = 3.5}, {map = {a = 1}}, {set = {b = true}}}",
]
EVENTS = """RPUSH l a b c d e; LPOP l; RPOP l; LINSERT l AFTER b x; LREM l 1 x; LMOVE l m LEFT RIGHT; RPOPLPUSH l m; LTRIM m 0 0;
    BLPOP l 1; LMPOP 1 m RIGHT; INCR n; INCRBYFLOAT n 1.5; SET t x EX 100; APPEND t x; SETRANGE t 0 y; SET t z KEEPTTL; RENAME t u;
    COPY u v; MOVE v 1; PERSIST u; GETDEL u; SADD s a; SUNIONSTORE w s; SMOVE s w2 a; SPOP w; SREM w2 a; ZINCRBY z 1 a; ZADD z 2 b 3 c 4 d;
    ZUNIONSTORE y 1 z; ZPOPMIN z; BZPOPMAX z 1; ZREMRANGEBYSCORE z 2 2; ZREM z c; SORT y ALPHA STORE o; SINTERSTORE o none;
    HINCRBY h f 1; HINCRBYFLOAT h f 1; HDEL h f; XGROUP CREATE x g $ MKSTREAM; XADD x 1-1 a b; XSETID x 2-1;
    XREADGROUP GROUP g ann STREAMS x >; XREADGROUP GROUP g ann STREAMS x 0; XCLAIM x g bob 0 1-1; XAUTOCLAIM x g cy 0 0;
    XGROUP CREATECONSUMER x g di; XGROUP CREATECONSUMER x g di; XGROUP DESTROY x g;
    MULTI; SET k 1; SET k 2; DEL k; EXEC; EVAL "redis.call('RPUSH', 'q', 1) redis.call('LPOP', 'q')" 0;
    SELECT 1; SET y 1; SELECT 0; FLUSHDB; SET last 1"""


def port_of(client: redis.Redis) -> int:
    return client.get_connection_kwargs()["port"]


def replies(client: redis.Redis, commands: list[list[str]], protocol: int = 2) -> list[Reply]:
    client.flushall()
    wire = Wire(port_of(client), protocol)
    return [wire.ask([word.encode() for word in words]) for words in commands]


def parsed(case: str) -> list[list[str]]:
    return [shlex.split(line) for line in case.split(";")]


def test_replies_equal_those_of_redis(server: Node, reference: redis.Redis) -> None:
    cases = [(parsed(case), 2) for case in CASES]
    cases += [([["EVAL", script, "0"]], protocol) for script in SCRIPTS for protocol in (2, 3)]
    results = [(case, replies(server.redis(), *case), replies(reference, *case)) for case in cases]
    assert "\n".join(f"{case}\n{ours}\n{theirs}" for case, ours, theirs in results if ours != theirs) == ""


def events(writer: redis.Redis, listener: redis.Redis, classes: str, commands: str = EVENTS) -> list[bytes]:
    listener.config_set("notify-keyspace-events", classes)
    subscriber = Wire(port_of(listener), 2)
    subscriber.ask([b"PSUBSCRIBE", b"__keyevent*"])
    replies(writer, parsed(commands))
    found = [b""]
    while not found[-1].endswith(b" last"):
        found.append(b" ".join(part[1] for part in subscriber.read()[1][2:]))
    return found


def test_events_equal_those_of_redis(server: Node, reference: redis.Redis) -> None:
    for classes in ("EA", "En"):
        assert events(server.redis(), server.redis(), classes) == events(reference, reference, classes)


def test_events_outside_the_home_equal_those_of_redis(start_cluster: Callable[..., Cluster], reference: redis.Redis) -> None:
    """The home itself has notifications turned off. The script is long enough to run on a snapshot."""
    cluster = start_cluster(keys="consistent", options=["--rtt-scale", "0.1"])
    long_script = "for n = 1, 20000 do redis.call('EXISTS', KEYS[1]) end redis.call('RPUSH', KEYS[1], 1, 2) redis.call('RPOP', KEYS[1])"
    commands = f'EVAL "{long_script}" 1 long; {EVENTS}'
    expected = events(reference, reference, "EA", commands)
    home, *others = cluster.regions
    for writer, listener in [(others[0], others[0]), (home, others[1])]:
        cluster.wait_converged()
        assert events(cluster.redis(writer), cluster.redis(listener), "EA", commands) == expected


def test_blocking_commands_outside_the_home_get_what_follows_them(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(keys="consistent")
    home, far = cluster.redis(cluster.regions[0]), Wire(cluster.resp_port(cluster.regions[2]), 2)
    home.xgroup_create("group", "g", mkstream=True)
    for waits, wakes in [
        ("BLPOP list 0", "RPUSH list new"),
        ("BLMOVE list taken LEFT LEFT 0", "RPUSH list new"),
        ("BZPOPMIN scores 0", "ZADD scores 1 new"),
        ("XREADGROUP GROUP g ann BLOCK 0 STREAMS group >", "XADD group * field new"),
        ("XREAD BLOCK 0 STREAMS log $", "XADD log * field new"),
    ]:
        # This write is acknowledged before the distant region has it.
        home.xadd("log", {"field": "old"})
        far.send([waits.encode().split()])
        wait_until(lambda: any(cluster.metric("lightcone_commands_blocked", node) for node in cluster.nodes), f"{waits} blocks")
        home.execute_command(*wakes.split())
        reply = repr(far.read())
        assert "new" in reply and "old" not in reply, waits


def test_every_command_of_redis_is_offered_or_listed_with_a_reason(server: Node, reference: redis.Redis) -> None:
    page = (Path(__file__).parents[2] / "docs/reference/commands.md").read_text()
    offered, unsupported = set(server.redis().command_list()), page.partition("## Unsupported commands")[2]
    missing = []
    for name in reference.command_list():
        command, _, subcommand = name.partition("|")
        if command not in offered:
            missing += [name] * (f"`{command.upper()}`" not in unsupported)
        elif subcommand:
            # Within MULTI, a subcommand is checked but not executed.
            error = replies(server.redis(), [["MULTI"], [command, subcommand]])[1][1]
            is_unlisted = "not supported" in error and f"`{command} {subcommand}`".upper() not in unsupported
            missing += [name] * ("unknown subcommand" in error or is_unlisted)
    assert missing == []


def test_reply_on_is_answered_after_skip(server: Node, reference: redis.Redis) -> None:
    for port in (server.port, port_of(reference)):
        wire = Wire(port, 2)
        wire.send([line.split() for line in (b"CLIENT REPLY SKIP", b"CLIENT REPLY ON", b"ECHO x")])
        assert wire.read()[1] == "OK" and wire.read()[1] == b"x"


def test_a_paused_client_counts_as_blocked(server: Node, reference: redis.Redis) -> None:
    for client in (server.redis(), reference):
        writer = Wire(port_of(client), 2)
        writer_id = writer.ask([b"CLIENT", b"ID"])[1]
        client.client_pause(600_000, all=False)
        writer.send([[b"SET", b"a", b"1"]])
        wait_until(lambda client=client: client.info("clients")["blocked_clients"] == 1, "the writer is paused")
        assert client.client_list(client_id=[str(writer_id)])[0]["flags"] == "b"
        client.client_unpause()
        assert writer.read()[1] == "OK" and client.info("clients")["blocked_clients"] == 0


def test_blocked_moves_run_before_the_pushers_next_command(server: Node) -> None:
    client, (pusher, *movers) = server.redis(), (Wire(server.port, 2) for _ in range(6))
    for _ in range(10):
        for number, mover in enumerate(movers):
            mover.send([f"BLMOVE q{number} q{number + 1} LEFT LEFT 0".encode().split()])
        wait_until(lambda: client.info("clients")["blocked_clients"] == len(movers), "the movers block")
        began = time.monotonic()
        pusher.send([[b"RPUSH", b"q0", b"job"], [b"LINDEX", b"q5", b"0"]])
        pusher.read()
        # The node gives woken clients 250 ms.
        assert pusher.read()[1] == b"job" or time.monotonic() - began >= 0.25
        assert [mover.read()[1] for mover in movers] == [b"job"] * len(movers) and client.delete("q5") == 1


def test_xtrim_removes_at_most_its_limit(server: Node) -> None:
    client = server.redis()
    for _ in range(3):
        client.xadd("s", {"a": "b"})
    assert (client.xtrim("s", maxlen=0, limit=1), client.xlen("s")) == (1, 2)


def test_a_loaded_script_outlives_other_scripts(server: Node) -> None:
    client = server.redis()
    sha = client.script_load("return 7")
    for number in range(90):
        client.eval(f"return {number} --{'x' * 1_000_000}", 0)
    assert client.evalsha(sha, 0) == 7


def test_cluster_clients_work_over_tls(node: Node) -> None:
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout resp.key"
    command += " -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE -out resp.pem"
    subprocess.run(command.split(), cwd=node.directory, capture_output=True, check=True)
    settings = '[resp]\ncluster_enabled = true\ncertificate_file = "resp.pem"\nkey_file = "resp.key"'
    node.config.write_text(re.sub(r"(?m)^\[resp\]", settings, node.config.read_text()))
    node.start()
    tls = {"ssl": True, "ssl_ca_certs": str(node.directory / "resp.pem"), "ssl_check_hostname": True}
    assert redis.Redis(host="localhost", port=node.port, **tls).execute_command("CLUSTER", "SLOTS")[0][2][0] == b"localhost"


@pytest.mark.parametrize("flush", ["FLUSHDB", "FLUSHALL"])
def test_a_flush_wakes_blocked_readers_in_every_region(start_cluster: Callable[..., Cluster], flush: str) -> None:
    cluster = start_cluster(regions=(US, EU))
    cluster.redis(US).xgroup_create("s", "g", mkstream=True)
    cluster.wait_converged()
    readers = [Wire(cluster.resp_port(region), 2) for region in cluster.regions]
    for region, reader in zip(cluster.regions, readers, strict=True):
        reader.send([b"XREADGROUP GROUP g c BLOCK 0 STREAMS s >".split()])
        wait_until(lambda region=region: cluster.redis(region).info("clients")["blocked_clients"], "the reader blocks")
    cluster.wait_converged()
    cluster.redis(US).execute_command(flush)
    assert [reader.read()[1].split()[0] for reader in readers] == ["NOGROUP"] * 2


def test_the_largest_message_reaches_another_region(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=(US, EU))
    subscriber, near = Wire(cluster.resp_port(EU), 2), cluster.redis(US)
    subscriber.ask([b"SUBSCRIBE", b"news"])
    wait_until(near.pubsub_channels, "the subscription is known")
    for size in (5_000_000, 8 << 20):
        assert near.publish("news", "x" * size) == 1
        assert len(subscriber.read()[1][2][1]) == size


def test_expired_events_come_once_while_a_region_is_down(cluster: Cluster) -> None:
    cluster.create_table("sessions", "--home", EU, "--failover", "manual")
    home = cluster.redis(EU)
    home.config_set("notify-keyspace-events", "Ex")
    subscriber = Wire(cluster.resp_port(EU), 2)
    subscriber.ask([b"SUBSCRIBE", b"__keyevent@0__:expired"])

    def expire(*keys: str) -> None:
        for key in keys:
            wait_until(lambda key=key: home.set(key, 1, px=200), "the table accepts writes")
        assert {subscriber.read()[1][2][1].decode() for _ in keys} == set(keys)

    expire("sessions:first")
    cluster.fault("kill", AP)
    expire("sessions:7", "plain")
    cluster.fault("start", AP)
    wait_until(lambda: home.info("stats")["expired_keys"] == 3, "the keys are removed", timeout_s=60)
    expire("sessions:last")
