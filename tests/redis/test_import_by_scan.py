"""`lightcone import` from a server that refuses replication, and the selection of databases."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness import Node, wait_until
from harness.ports import port_block
from migration import (
    FAR_MS,
    LIBRARY,
    Following,
    Start,
    assert_same,
    client,
    contents,
    failures,
    fill,
    running_redis,
    transfer,
    url,
    writing,
)

HOSTED = ("--rename-command", "PSYNC", "", "--notify-keyspace-events", "EA")
# The rules of the manual.
RULES = "~* &* +@read +@connection +info +psubscribe +cluster|slots +function|list"


def arrives(target: int, key: str, value: bytes | None) -> None:
    wait_until(lambda: client(target).get(key) == value, f"{key} is {value}")


@pytest.mark.parametrize(
    ("variable", "events"), [pytest.param(None, "EA", marks=pytest.mark.short), ("REDIS_8_8", "KA"), ("VALKEY_9", "KEAmn")]
)
def test_a_user_without_psync_imports_under_writes(
    start_redis: Start, target: int, stack: ExitStack, tmp_path: Path, variable: str, events: str
):
    source = start_redis("--notify-keyspace-events", events, variable=variable)
    client(source).execute_command("ACL", "SETUSER", "mover", "on", ">secret", *RULES.split())
    client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    (tmp_path / "password").write_text("secret")
    fill(source)
    with writing(source):
        following = Following(stack, source, target, "--from-password-file", tmp_path / "password", user="mover")
        following.wait_ready()
        client(source).rename("string:1", "renamed")
        arrives(target, "renamed", b"127")
        arrives(target, "string:1", None)
    result = following.cut_over()
    assert_same(contents(source), contents(target))
    assert "refuses replication (NOPERM" in result["warnings"][0]
    assert result["counts"]["scans"] == 2 and not result["counts"]["source_is_active"]
    assert client(target).execute_command("FCALL", "answer", 0) == 42


def test_the_cut_over_finds_what_no_notification_has_named(start_redis: Start, target: int, stack: ExitStack):
    source = start_redis(*HOSTED)
    client(source).mset({"changed": 1, "deleted": 1, "expiring": 1, "overwritten": 1})
    following = Following(stack, source, target)
    following.wait_ready()
    client(target).mset({"of another client": 1, "overwritten": 2})
    silent = client(source).pipeline().config_set("notify-keyspace-events", "")
    silent.mset({"changed": 2, "new": 1}).delete("deleted").pexpireat("expiring", FAR_MS)
    silent.config_set("notify-keyspace-events", "EA").set("notified", 1).execute()
    arrives(target, "notified", b"1")
    counts = following.cut_over()["counts"]
    assert [counts[name] for name in ("verified", "repaired", "deleted", "extra")] == [5, 4, 1, 1]
    assert client(target).delete("of another client")
    assert_same(contents(source), contents(target))


def test_a_save_does_not_hide_the_writes_during_the_cut_over(start_redis: Start, target: int, stack: ExitStack):
    source = start_redis("--rename-command", "PSYNC", "")
    client(source).eval("for n = 1, 20000 do redis.call('SET', n, n) end", 0)
    following = Following(stack, source, target)
    following.wait_ready()
    with ThreadPoolExecutor() as pool:
        result = pool.submit(following.cut_over, status=1)
        while not result.done():
            # The count of changes is 0 whenever the import can read it.
            client(source).pipeline(transaction=False).incr("orders").save().execute()
    assert "may still take writes" in result.result()["errors"][0]


@pytest.mark.parametrize(
    ("fault", "warning"),
    [
        ("CLIENT KILL TYPE pubsub", "notifications of the source were lost"),
        ("CONFIG SET notify-keyspace-events Ex", "notify-keyspace-events has changed; scanning it again"),
        ("ACL SETUSER default resetchannels", "it refuses PSUBSCRIBE"),
        ("FLUSHALL", "FLUSHDB or SWAPDB; scanning it again"),
    ],
)
def test_lost_notifications_cause_another_scan(start_redis: Start, target: int, stack: ExitStack, fault: str, warning: str):
    source = start_redis(*HOSTED)
    client(source).set("old", 1)
    following = Following(stack, source, target, "--delete-extra")
    following.wait_ready()
    client(source).pipeline().execute_command(*fault.split()).delete("old").execute()
    arrives(target, "old", None)
    client(source).set("later", 1)
    arrives(target, "later", b"1")
    assert warning in str(following.cut_over()["warnings"])


def test_a_restarted_source_is_scanned_again_and_its_lost_keys_stay(target: int, stack: ExitStack, tmp_path: Path):
    source = stack.enter_context(port_block())
    with running_redis(tmp_path / "source", source, *HOSTED):
        client(source).pipeline(transaction=False).set("a", "saved").save().mset({"a": "unsaved", "lost": 1}).execute()
        following = Following(stack, source, target)
        following.wait_ready()
    stack.enter_context(running_redis(tmp_path / "source", source, *HOSTED))
    arrives(target, "a", b"saved")
    result = following.cut_over(status=1)
    assert "has restarted; scanning it again" in str(result["warnings"])
    assert "--delete-extra" in failures(result)["lost"] and client(target).get("lost") == b"1"


def test_a_flush_deletes_no_key_whose_notification_is_waiting(start_redis: Start, target: int, stack: ExitStack):
    source = start_redis(*HOSTED)
    client(source).mset({"a": 1, "db1:refused": 1})
    following = Following(stack, source, target)
    assert following.wait_ready()["failed"] == 1
    client(source).pipeline().set("a", 2).flushall().set("b", 1).execute()
    arrives(target, "b", b"1")
    assert list(failures(following.cut_over(status=1))) == ["a"] and client(target).get("a") == b"1"


@pytest.mark.parametrize(("events", "rule"), [("Eg$", "-config"), ("Eg$", "+config"), ("EA", "+config")])
def test_only_a_confirmed_setting_gives_a_lag(start_redis: Start, target: int, stack: ExitStack, events: str, rule: str):
    source = start_redis("--notify-keyspace-events", events)
    client(source).execute_command("ACL", "SETUSER", "default", rule)
    following = Following(stack, source, target, "--scan")
    line = next(it for it in map(json.loads, following.process.stdout) if it["lag_bytes"] is not None)
    assert line["lag_ms"] is not None if events == "EA" else (line["lag_ms"], line["ready"]) == (None, False)
    client(source).pipeline().incr("count").hincrby("hash", "field").execute()
    if rule == "+config":
        wait_until(lambda: client(source).incr("count") and client(target).exists("hash"), "the hash arrives")
    assert ("the lag is unknown" in str(following.cut_over()["warnings"])) == (rule == "-config")
    assert_same(contents(source), contents(target))


@pytest.mark.parametrize("has_state", [False, True])
def test_a_key_deleted_between_attempts_is_reported(start_redis: Start, target: int, stack: ExitStack, tmp_path: Path, has_state: bool):
    source, state = start_redis(*HOSTED), ("--state", tmp_path / "state") if has_state else ()
    client(source).mset({"a": 1, "b": 1})
    following = Following(stack, source, target, *state)
    following.wait_ready()
    following.process.kill()
    following.process.wait()
    client(source).delete("b")
    result = transfer("import", "--from", url(source), "--to", url(target), *state, status=1)
    assert ("earlier attempt" if has_state else "the source lacks it") in failures(result)["b"]


@pytest.mark.parametrize(("change", "stays"), [("FUNCTION DELETE shop", False), ("ACL SETUSER default -function", True)])
def test_only_a_deleted_library_is_deleted(start_redis: Start, target: int, stack: ExitStack, change: str, stays: bool):
    source, run = start_redis(*HOSTED), client(target).execute_command
    client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    run("FUNCTION", "LOAD", LIBRARY.replace("shop", "own").replace("answer", "own"))
    following = Following(stack, source, target)
    following.wait_ready()
    assert run("FCALL", "answer", 0) == 42
    client(source).execute_command(*change.split())
    # An import that can no longer list the libraries cannot vouch for them.
    assert ("+function|list" in str(following.cut_over(int(stays))["errors"])) == stays
    assert ("shop" in str(run("FUNCTION", "LIST"))) == stays and run("FCALL", "own", 0) == 42


def test_databases_that_info_does_not_list_are_scanned(start_redis: Start, target: int):
    source = start_redis(*HOSTED, "--rename-command", "INFO", "", "--rename-command", "ECHO", "INFO")
    for database in (0, 3):
        client(source, database).set("a", 1)
    assert transfer("import", "--from", url(source), "--to", url(target))["counts"]["verified"] == 2


def test_a_replica_without_its_master_is_refused(start_redis: Start, target: int):
    replica = start_redis("--replicaof", "127.0.0.1", str(start_redis(*HOSTED, "--rename-command", "SYNC", "")))
    assert "lost its master" in str(transfer("import", "--from", url(replica), "--to", url(target), "--scan", status=1)["errors"])


def test_every_master_of_a_cluster_is_scanned(start_redis: Start, target: int):
    ports = [start_redis(*HOSTED, "--cluster-enabled", "yes") for _ in range(2)]
    for port, slots in zip(ports, [(0, 8191), (8192, 16383)], strict=True):
        client(port).execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
    client(ports[0]).execute_command("CLUSTER", "MEET", "127.0.0.1", ports[1], ports[1] + 100)
    wait_until(lambda: client(ports[0]).set("b", 1) and client(ports[1]).set("a", 2), "the cluster is up")
    counts = transfer("import", "--from", url(ports[0]), "--to", url(target), "--delete-extra")["counts"]
    assert counts["verified"] == 2 and client(target).mget("a", "b") == [b"2", b"1"]


@pytest.mark.parametrize("method", ["file", "replication", "scan"])
def test_databases_are_selected_and_renumbered(start_redis: Start, target: int, stack: ExitStack, tmp_path: Path, method: str):
    source = start_redis("--databases", "21", "--notify-keyspace-events", "EA")
    numbers, options = {0: 3, 3: 0, 5: 5, 20: 1}, ("--database", "0:3,3:0", "--database", 5, "--database", "20:1")
    for database in (*numbers, 1, 7):
        client(source, database).set(f"of {database}", 1)
    client(source).set("db1:x", "no alias in database 3")
    client(target, 7).set("own", 1)
    if method == "file":
        client(source).save()
        transfer("import", "--from", tmp_path / str(source) / "dump.rdb", "--to", url(target), *options)
    else:
        with writing(source):
            following = Following(stack, source, target, *options, "--delete-extra", *["--scan"][: method == "scan"])
            following.wait_ready()
            client(source, 1).pipeline().move("of 1", 20).flushdb().execute()
        assert following.cut_over()["counts"]["snapshots"] == (method == "replication")
    expected = {(numbers[old], key): it for (old, key), it in contents(source, databases=tuple(numbers)).items()}
    assert_same(expected, contents(target, databases=tuple(numbers.values())))
    assert client(target, 7).keys() == [b"own"]


def test_an_impossible_import_is_refused_before_its_first_write(start_redis: Start, server: Node):
    source = start_redis("--rename-command", "DUMP", "")
    client(source).set("a", 1)
    for option, message in [
        ("--database=x", "expected a number"),
        ("--database=16", "0 to 15"),
        ("--database=0,0:1", "named twice"),
        ("--database=0,1:0", "cannot both become 0"),
        ("--database=0,40:1", "--database 40"),
        ("--scan", "DUMP: ERR unknown command"),
    ]:
        command = [server.program, "import", "--from", url(source), "--to", url(server.port), option]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode != 0 and message in done.stderr and not server.redis().exists("a"), done.stderr
