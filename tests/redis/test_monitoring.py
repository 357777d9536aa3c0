"""`INFO`, `SLOWLOG`, `LATENCY`, `MONITOR`, `MEMORY`, `WAIT` and `CLIENT PAUSE`."""

import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, Node, wait_until
from wire import Reply, Wire

US, EU, AP = "us-east", "eu-west", "ap-northeast"
SPIN = "local t = redis.call('TIME') for i = 1, 5e6 do t = i end return redis.call('SET', KEYS[1], t)"


def ask(wire: Wire, line: str) -> Reply:
    return wire.ask(line.encode().split())


def as_user(port: int, name: str) -> Wire:
    wire = Wire(port, 2)
    assert ask(wire, f"AUTH {name} secret") == ("+", "OK")
    return wire


def monitored(monitor: Wire, last: str) -> list[str]:
    """The commands that a monitor is shown, up to one that contains `last`."""
    lines: list[str] = []
    while not lines or last not in lines[-1]:
        match = re.fullmatch(r"\d+\.\d{6} \[(\d+) \S+\] (.*)", monitor.read()[1].decode())
        assert match
        lines.append(" ".join(match.groups()))
    return lines


def logged(wire: Wire) -> list[str]:
    return [" ".join(word[1].decode() for word in entry[1][3][1]) for entry in ask(wire, "SLOWLOG GET -1")[1]]


def test_statistics_equal_those_of_redis(server: Node, reference: redis.Redis) -> None:
    lines = "CONFIG RESETSTAT,SET a x,GET a,GET b,GET,INCR a,LPUSH a 1,NOSUCH,CLIENT ID,SELECT 3,SET c 1 EX 1000,SET d 1,SELECT 9,SADD e 1"

    def counts(client: redis.Redis) -> dict[str, object]:
        wire = Wire(client.get_connection_kwargs()["port"], 2)
        wire.send([line.encode().split() for line in [*lines.split(","), "INFO all"]])
        text = [wire.read() for _ in range(lines.count(",") + 2)][-1][1].decode()
        text = re.sub(r"usec=\d+,usec_per_call=[\d.]+|avg_ttl=\d+|p50=.*", "", text)
        wanted = ("cmdstat_", "errorstat_", "latency_percentiles", "db", "total_error_replies")
        return dict(line.strip().split(":") for line in text.split("\n") if line.startswith(wanted))

    theirs = counts(reference)
    assert counts(server.redis()) == theirs and {"db3", "errorstat_WRONGTYPE", "cmdstat_client|id"} <= set(theirs)
    client = server.redis()
    assert 900_000 < client.info("keyspace")["db3"]["avg_ttl"] <= 1_000_000
    assert "errorstat_ERR" in client.info() and "cmdstat_get" not in client.info()
    assert client.role()[::2] == ["master", []] and client.role()[1] > 0
    assert abs(client.lastsave().timestamp() - time.time()) < 60


def test_a_slow_command_is_logged_but_a_blocked_one_is_not(server: Node) -> None:
    client = server.redis()
    client.config_set("latency-monitor-threshold", 1)
    client.config_set("slowlog-log-slower-than", 1000)
    client.eval(SPIN, 1, "a")
    entry = next(entry for entry in client.slowlog_get(-1) if entry["command"].startswith(b"EVAL"))
    assert entry["duration"] >= 1000
    assert client.info("commandstats")["cmdstat_eval"]["usec"] == entry["duration"]
    latest = {event: longest for event, _, _, longest in client.latency_latest()}
    assert latest["command"] >= entry["duration"] // 1000 and client.latency_history("command")
    assert client.execute_command("LATENCY", "HISTOGRAM", "eval")[1][:2] == ["calls", 1]
    assert client.latency_reset("command") == 1
    client.config_set("slowlog-log-slower-than", 900_000)
    assert client.slowlog_reset() and client.blpop("none", 1) is None
    assert not [entry for entry in client.slowlog_get(-1) if entry["command"].startswith(b"BLPOP")]


def test_users_see_only_commands_on_their_keys(server: Node) -> None:
    admin = Wire(server.port, 2)
    for user in ("ann on >secret +@all ~a:* ~db1:*", "bob on >secret +@all -@admin ~*"):
        assert ask(admin, f"ACL SETUSER {user}") == ("+", "OK")
    assert all(ask(as_user(server.port, "bob"), line)[1].startswith("NOPERM") for line in ("MONITOR", "SLOWLOG GET"))
    everything, of_ann = Wire(server.port, 2), as_user(server.port, "ann")
    assert ask(of_ann, "MONITOR") == ask(everything, "MONITOR") == ("+", "OK")
    ask(admin, "CONFIG SET slowlog-log-slower-than 0")
    for line in ("SET a:1 x", "SET b:1 y", "MGET a:1 b:1", "EVAL return(1) 1 a:1 y", "AUTH ann wrong", "SELECT 1", "GET last"):
        ask(admin, line)
    assert monitored(of_ann, "last") == ['0 "SET" "a:1" "x"', '1 "GET" "last"']
    lines = monitored(everything, "last")
    assert len(lines) == 7 and '0 "AUTH" "(redacted)"' in lines
    ann = as_user(server.port, "ann")
    assert logged(ann) == ["GET last", "SET a:1 x"] and ask(ann, "SLOWLOG LEN") == (":", 2)
    assert ask(ann, "SLOWLOG RESET")[1].startswith("NOPERM")
    assert "SET b:1 y" in logged(admin) and not any("secret" in line or "wrong" in line for line in logged(admin))

    assert ask(admin, "ACL SETUSER ann -monitor") == ("+", "OK")
    with pytest.raises((EOFError, ConnectionError)):
        of_ann.read()
    everything.send([[b"RESET"]])
    while everything.read() != ("+", "RESET"):
        pass
    ask(admin, "GET more")
    assert ask(everything, "PING") == ("+", "PONG")


def test_a_monitor_that_never_reads_is_disconnected(server: Node) -> None:
    monitor, client = Wire(server.port, 2), server.redis()
    ask(monitor, "MONITOR")
    for _ in range(200):
        client.exists(*[b"k" * 1000] * 200)
    assert server.metric("lightcone_clients_stopped_total") == 1


@pytest.mark.short
def test_wait_counts_the_nodes_that_have_the_writes(cluster: Cluster) -> None:
    cluster.create_table("orders", "--home", EU, "--failover", "manual")
    cluster.create_table("papers", "--placement", f"{US},{EU}")
    near = cluster.redis(US, single_connection_client=True)
    wait_until(lambda: near.set("orders:0", 1) and near.set("a", 1), "the tables accept writes")
    assert near.wait(2, 0) == 2 and near.waitaof(1, 2, 0) == [1, 2]

    restricted, monitor = cluster.redis(US, single_connection_client=True), Wire(cluster.resp_port(US), 2)
    ask(monitor, "MONITOR")
    wait_until(lambda: restricted.set("papers:1", "secret"), "the table accepts writes")
    assert restricted.wait(1, 0) == restricted.wait(2, 1500) == 1
    assert '0 "SET" "(redacted)"' in monitored(monitor, "WAIT")

    cluster.fault("kill", AP)
    forwarded = cluster.redis(US, single_connection_client=True)
    assert forwarded.set("orders:1", 1) and forwarded.wait(1, 0) == forwarded.wait(2, 500) == 1
    cluster.fault("cut", US, EU)
    assert near.set("a", 2) and near.wait(1, 500) == 0
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(near.wait, 1, 0)
        wait_until(lambda: cluster.redis(US).info("clients")["blocked_clients"] == 1, "WAIT blocks")
        cluster.fault("heal")
        assert waiting.result(60) == 1
    assert cluster.redis(EU).get("a") == "2"


def test_a_client_that_hangs_up_stops_waiting(server: Node) -> None:
    waiter, client = Wire(server.port, 2), server.redis()
    waiter.send([[b"WAIT", b"1", b"0"]])
    wait_until(lambda: client.info("clients")["blocked_clients"] == 1, "WAIT blocks")
    waiter.close()
    wait_until(lambda: client.info("clients")["connected_clients"] == 1, "the connection ends")


def test_a_pause_delays_writes_until_it_ends(server: Node) -> None:
    client, writer = server.redis(), Wire(server.port, 2)
    assert client.client_pause(600_000, all=False)
    writer.send([[b"PING"], [b"SET", b"a", b"1"]])
    assert writer.read() == ("+", "PONG")
    time.sleep(0.2)
    assert client.get("a") is None
    assert client.client_unpause() and writer.read() == ("+", "OK") and client.get("a") == "1"
    assert client.client_pause(50) and client.get("a") == "1"


def test_the_keys_of_each_database_are_counted_across_restarts(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=(US, EU))
    near, one = cluster.redis(US), cluster.redis(US, db=1)

    def has_counts(region: str, expected: dict[str, tuple[int, int]]) -> bool:
        keyspace = cluster.redis(region).info("keyspace")
        return {name: (line["keys"], line.get("expires")) for name, line in keyspace.items()} == expected

    one.mset({f"k{number}": 1 for number in range(6000)})
    assert one.expire("k0", 1000) and one.pexpire("k1", 1) and near.mset({"a": 1, "db2:a": 1, "db16:a": 1})
    near.function_load("#!lua name=l\nredis.register_function('f', function() return 1 end)")
    with pytest.raises(redis.ResponseError):
        one.eval("redis.call('DEL', 'k0') redis.call('SET', 'new', 1, 'EX', 9) error('undone')", 0)
    expected = {"db0": (2, 0), "db1": (5999, 1), "db2": (1, 0)}
    wait_until(lambda: has_counts(US, expected) and has_counts(EU, expected), "both regions have the counts")
    for stop in (lambda: cluster.fault("kill", EU), lambda: cluster.terminate(EU)):
        stop()
        cluster.fault("start", EU)
        wait_until(lambda: has_counts(EU, expected), "the restarted node has the counts", 60)
    assert (near.dbsize(), one.dbsize(), near.flushall()) == (2, 5999, True)
    wait_until(lambda: has_counts(US, {}) and has_counts(EU, {}), "no key is left")
