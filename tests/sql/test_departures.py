"""Stranded writes, purges and feeds of a database that leaves its shard."""

import pytest
from changes.consumers import lines
from harness import Cluster, wait_until
from redis.crc import key_slot
from sessions import AP, EU, US, at, create_shop, refusal, value
from sharded import sharded
from spares import growth, wait_for_operation, with_spares

TABLE = "sql@shop"
SLOT = key_slot(TABLE.encode())
SOURCE, TARGET = SLOT // 8192, 1 - SLOT // 8192
MOVE = ("shard", "move", "--slots", str(SLOT), "--to", str(TARGET))


@pytest.fixture
def shards(tmp_path):
    with sharded(tmp_path) as cluster:
        create_shop(at(cluster, US, "postgres")).close()
        yield cluster


def increment(cluster: Cluster) -> None:
    wait_until(lambda: not refusal(at(cluster, US)), "the database is served")
    at(cluster, US).run("psql", "-c", "UPDATE t SET n = n + 1")


def test_stranded_writes_follow_a_split_and_prevent_a_move(tmp_path):
    def is_listed(shard: int) -> bool:
        return TABLE in cluster.cli("stranded", "list", "--shard", str(shard))

    with with_spares(tmp_path, [US, EU, AP]) as cluster:
        create_shop(at(cluster, US, "postgres")).close()
        cluster.cli("table", "alter", TABLE, "--writers", "home", "--ack", "local", "--failover", "manual")
        cluster.cli("home", "move", TABLE, "--to", EU)
        client = at(cluster, EU).connect()
        client.execute("BEGIN; DELETE FROM t")
        cluster.fault("cut", EU)
        client.execute("COMMIT")
        failover = ("home", "failover", TABLE, "--to", US, "--accept-loss")
        wait_until(lambda: cluster.run(*failover).returncode == 0, "the failover")
        cluster.fault("heal")
        wait_until(lambda: TABLE in cluster.cli("stranded", "list"), "the write is listed")
        cluster.cli("shard", "add")
        assert is_listed(SOURCE) and not is_listed(TARGET)
        assert "has stranded writes" in cluster.run(*MOVE).stderr
        cluster.cli("stranded", "drop", "--all", "--shard", str(SOURCE))
        cluster.cli(*MOVE)
        assert not is_listed(TARGET), "the split has left a hidden copy"


def test_a_purge_during_a_move_covers_both_copies(shards):
    secret = "Cnry5Wq"
    at(shards, US).run("psql", "-c", f"CREATE TABLE notes AS SELECT '{secret}'::text AS note")
    at(shards, US).run("psql", "-c", "INSERT INTO t SELECT generate_series(2, 50000), 0")
    shards.cli(*MOVE, "--no-wait")
    wait_until(lambda: "copying" in str(growth(shards)["operation"]), "the move begins")
    at(shards, US).run("psql", "-c", "DELETE FROM notes")
    shards.cli("erase", "purge")
    assert wait_for_operation(shards)["state"] == "done"
    assert value(at(shards, US).connect(), "SELECT count(*) FROM t") == 50_000
    assert [it for it in shards.data.rglob("*") if it.is_file() and secret.encode() in it.read_bytes()] == []


def test_a_feed_over_all_shards_needs_the_whole_database_before_and_after_a_move(shards, tmp_path):
    def read(user: str, node: str, *options: str):
        return shards.run("changes", TABLE, "--all-shards", *options, "--token-file", str(tmp_path / user), node=node)

    def check() -> None:
        for node in (f"{US}/s0", f"{US}/s1"):
            wait_until(lambda it=node: read("whole", it).returncode == 0, "all shards know the users")
            for options in (["--snapshot"], ["--cursor", cursor]):
                assert {"id": 1, "n": 1} in [it.get("row") for it in lines(read("whole", node, *options))]
                refused = read("part", node, *options)
                assert "forbidden" in refused.stderr and '"row"' not in refused.stdout

    for user, keys in (("part", "public.t"), ("whole", "*")):
        shards.cli("user", "set", user, f"on >password-of-{user} +@read ~{TABLE}:{keys}")
        (token := tmp_path / user).touch(0o600)
        token.write_text(f"{user}:password-of-{user}\n")
    cursor = lines(shards.run("changes", TABLE, "--all-shards"))[-1]["cursor"]
    increment(shards)
    check()
    shards.cli(*MOVE)
    check()


def test_after_a_move_and_a_restart_only_a_cursor_that_has_missed_changes_expires(shards):
    behind = lines(shards.run("changes", TABLE, "--all-shards"))[-1]["cursor"]
    increment(shards)
    caught_up = lines(shards.run("changes", TABLE, "--cursor", behind))[-1]["cursor"]
    shards.redis(US).set(shards.key(SOURCE, "unrelated"), 1)
    shards.cli(*MOVE)
    for fault in ("kill", "start"):
        shards.fault(fault, f"{US}/s{SOURCE}")
    shards.wait_ready()
    increment(shards)
    events = lines(shards.run("changes", TABLE, "--cursor", caught_up))
    assert "moved" in [it["event"] for it in events]
    assert [it["row"] for it in events if it["event"] == "change"] == [{"id": 1, "n": 2}]
    assert "cursor_expired" in shards.run("changes", TABLE, "--cursor", behind).stderr
