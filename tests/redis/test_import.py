"""`lightcone import` and `export`, `DUMP`, `RESTORE` and `MIGRATE`, with real Redis and Valkey servers."""

import gzip
import json
import os
import random
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from harness import Cluster, Node, freeze, wait_until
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
    random_write,
    transfer,
    url,
    writing,
)

# The newest servers of conda-forge, with their formats.
NEWEST = {"REDIS_8_8": "redis-8.8", "VALKEY_9": "valkey-9"}


def saved(tmp_path: Path, port: int) -> Path:
    client(port).execute_command("SAVE")
    return tmp_path / str(port) / "dump.rdb"


@pytest.mark.parametrize("variable", [None, "REDIS_7_4", "REDIS_8_6", *NEWEST])
def test_every_type_goes_in_and_out_by_file_and_live(start_redis: Start, target: int, tmp_path: Path, variable: str):
    source = start_redis("--repl-diskless-sync", "yes" if variable else "no", variable=variable)
    fill(source)
    client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    expected = contents(source)
    for origin in (saved(tmp_path, source), url(source)):
        client(target).execute_command("FLUSHALL")
        counts = transfer("import", "--from", origin, "--to", url(target))["counts"]
        assert (counts["copied"], counts["verified"], counts["repaired"]) == (len(expected), len(expected), 0)
        assert_same(expected, contents(target))
    transfer("export", "--from", url(target), "--to", tmp_path / "out.rdb", *(["--format", NEWEST[variable]] if variable in NEWEST else []))
    strict = ("--sanitize-dump-payload", "yes")
    loaded, live = start_redis(*strict, variable=variable, file=tmp_path / "out.rdb"), start_redis(*strict, variable=variable)
    transfer("export", "--from", url(target), "--to", url(live))
    for port in (target, loaded, live):
        assert_same(expected, contents(port))
        assert client(port).execute_command("FCALL", "answer", 0) == 42


@pytest.mark.parametrize(("variable", "version"), [("REDIS_7_4", "redis-7.4"), *NEWEST.items()])
def test_field_expiry_survives(start_redis: Start, target: int, stack: ExitStack, tmp_path: Path, variable: str, version: str):
    source = start_redis(variable=variable)
    run = client(source).execute_command
    for key, size in (("small", 1), ("large", 200)):
        run("HSET", key, "a", "x" * size, "b", 2, "c", 3, "d", 4)
        run("HPEXPIREAT", key, FAR_MS + size, "FIELDS", 2, "a", "d")
    following = Following(stack, source, target)
    following.wait_ready()
    run("HEXPIRE", "small", 9999, "FIELDS", 1, "b")
    run("HPERSIST", "large", "FIELDS", 1, "d")
    assert following.cut_over()["counts"]["repaired"] == 0
    old = transfer("export", "--from", url(target), "--to", tmp_path / "old.rdb", status=1)
    assert "--format" in failures(old)["small"]
    transfer("export", "--from", url(target), "--to", tmp_path / "new.rdb", "--format", version)
    loaded, live = start_redis(variable=variable, file=tmp_path / "new.rdb"), start_redis(variable=variable)
    transfer("export", "--from", url(target), "--to", url(live))
    for port in (target, loaded, live):
        for key in ("small", "large"):
            question = ("HPEXPIRETIME", key, "FIELDS", 4, *"abcd")
            assert client(port).execute_command(*question) == run(*question)


def test_redis_6_is_followed(start_redis: Start, target: int, stack: ExitStack):
    source, newer = start_redis(variable="REDIS_6_2"), start_redis()
    fill(source)
    client(newer).execute_command("REPLICAOF", "127.0.0.1", source)
    with writing(source):
        following = Following(stack, source, target)
        following.wait_ready()
    assert following.cut_over()["counts"]["repaired"] == 0
    client(source).set("last", 1)
    wait_until(lambda: client(newer).get("last"), "the newer Redis has every write")
    # Redis 6 replicates relative expiry times, and does not count a stream's entries.
    ours, theirs = ({key: it for key, (it, _) in contents(port).items() if not isinstance(it, tuple)} for port in (target, newer))
    assert_same(ours | {(0, b"last"): b"1"}, theirs)


@pytest.mark.parametrize("variable", [None, *NEWEST])
def test_migrate_and_dump_work_with_redis(start_redis: Start, target: int, variable: str):
    source, back = start_redis(variable=variable), start_redis("--sanitize-dump-payload", "yes")
    fill(source)
    run = client(source).execute_command
    keys = run("KEYS", "*")
    for key in keys:
        run("PERSIST", key)
    expected = contents(source, databases=(0,))
    run("MIGRATE", "127.0.0.1", target, "", 0, 60_000, "KEYS", *keys)
    assert_same(expected, contents(target))
    for key in keys:
        client(back).execute_command("RESTORE", key, 0, client(target).execute_command("DUMP", key))
    assert_same(expected, contents(back))
    run("SET", "bits", "new", "EX", 9999)
    with pytest.raises(redis.ResponseError, match="BUSYKEY"):
        run("MIGRATE", "127.0.0.1", target, "bits", 0, 60_000)
    run("MIGRATE", "127.0.0.1", target, "bits", 0, 60_000, "REPLACE")
    assert 9000 < client(target).ttl("bits") <= 9999


@pytest.mark.short
def test_writes_count_once_through_kills_of_both_sides(start_redis: Start, server: Node, target: int, stack: ExitStack, tmp_path: Path):
    source, state = start_redis("--repl-backlog-size", "64mb"), ("--state", tmp_path / "state")

    def wait_for_replay() -> None:
        goal = client(source).incr("mark")
        wait_until(lambda: int(client(target).get("mark") or 0) >= goal, "the import replays a new write")

    with writing(source):
        first = Following(stack, source, target, *state)
        assert first.wait_ready()["counts"]["repaired"] == 0
        wait_for_replay()
        first.process.kill()
        second = Following(stack, source, target, *state)
        assert second.wait_ready()["lag_ms"] is not None
        client(source).execute_command("CLIENT", "KILL", "TYPE", "replica")
        wait_for_replay()
        server.process.kill()
        server.process.wait()
        server.start()
        wait_for_replay()
    client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    counts = second.cut_over()["counts"]
    assert (counts["snapshots"], counts["repaired"], counts["source_is_active"]) == (0, 0, False)
    assert counts["replayed"] > 0 and counts["recopied"] > 0
    assert_same(contents(source), contents(target))
    assert client(target).execute_command("FCALL", "answer", 0) == 42


@pytest.mark.short
def test_an_export_continues_after_a_crash_of_its_node(start_redis: Start, server: Node, target: int):
    back, values = start_redis(), {f"key:{number}": b"%d" % number for number in range(3000)}
    client(target).mset(values)
    client(back).execute_command("CLIENT", "PAUSE", 600_000, "WRITE")
    with ThreadPoolExecutor() as pool:
        export = pool.submit(transfer, "export", "--from", url(target), "--to", url(back))
        wait_until(lambda: b"blocked_clients:1" in client(back).info("clients"), "the export writes its first keys")
        server.process.kill()
        server.process.wait()
        client(back).execute_command("CLIENT", "UNPAUSE")
        server.start()
        assert export.result()["counts"]["copied"] == len(values)
    assert client(back).mget(list(values)) == list(values.values())


def test_a_key_that_expires_while_the_import_lags_is_renewed_whole(start_redis: Start, target: int, stack: ExitStack):
    source = start_redis()
    run, following = client(source).execute_command, Following(stack, source, target)
    following.wait_ready()
    run("EVAL", "redis.call('hset', 'session', 'user', 'ann') redis.call('pexpire', 'session', 20000)", 0)
    wait_until(lambda: client(target).pttl("session") > 0, "the key arrives")
    freeze(following.process.pid)
    run("HSET", "session", "page", 2)
    assert run("PEXPIREAT", "session", FAR_MS) == 1
    wait_until(lambda: not client(target).exists("session"), "the key expires in Lightcone")
    following.process.send_signal(signal.SIGCONT)
    following.cut_over()
    assert_same(contents(source), contents(target))


def test_keys_are_deleted_only_on_request(start_redis: Start, target: int, stack: ExitStack, tmp_path: Path):
    source, state = start_redis(), ("--state", tmp_path / "state")
    client(source).mset({"a": 1, "b": 2})
    client(target).set("own", 1)
    following = Following(stack, source, target, *state)
    assert following.wait_ready()["counts"]["extra"] == 1
    client(source).execute_command("FLUSHALL")
    assert "FLUSHALL" in following.result(1)["errors"][0]
    client(source).set("b", 3)
    assert set(failures(transfer("import", "--from", url(source), "--to", url(target), *state, status=1))) == {"a", "own"}
    following = Following(stack, source, target, "--delete-extra", "--exclude", "own")
    assert following.wait_ready()["counts"]["deleted"] == 1
    client(source).pipeline().flushdb().set("c", 4).execute()
    following.wait_ready(snapshots=2)
    following.cut_over()
    assert sorted(client(target).keys()) == [b"c", b"own"]


@pytest.mark.parametrize("method", [(), ("--scan",)])
def test_a_key_that_was_deleted_after_a_rehearsal_fails_the_import(start_redis: Start, target: int, method: tuple):
    source = start_redis()
    client(source).mset({"kept": 1, "revoked session": 2})
    command = ("import", "--from", url(source), "--to", url(target), *method)
    transfer(*command)
    client(source).delete("revoked session")
    assert "--delete-extra" in failures(transfer(*command, status=1))["revoked session"]
    assert transfer(*command, "--keep-extra")["counts"]["extra"] == 1
    transfer(*command, "--delete-extra")
    assert_same(contents(source), contents(target))


def test_verification_repairs_a_changed_key(start_redis: Start, target: int, tmp_path: Path):
    source = start_redis()
    client(source).mset({"a": 1, "b": 2, "c": 3})
    command = ("import", "--from", url(source), "--to", url(target), "--state", tmp_path / "state")
    transfer(*command)
    client(target).pipeline().set("a", 9).expire("b", 9999).execute()
    (tmp_path / "state").write_text((tmp_path / "state").read_text(), encoding="utf-8-sig")
    counts = transfer(*command)["counts"]
    assert (counts["snapshots"], counts["verified"], counts["repaired"]) == (0, 3, 2)
    assert_same(contents(source), contents(target))


def test_a_cluster_is_imported_into_shards_and_exported(start_redis: Start, start_cluster: Callable[..., Cluster], stack: ExitStack):
    ports = [start_redis("--cluster-enabled", "yes") for _ in range(3)]
    create = ["redis-cli", "--cluster", "create", *(f"127.0.0.1:{port}" for port in ports), "--cluster-yes"]
    subprocess.run(create, stdout=subprocess.DEVNULL, timeout=60, check=True)
    wait_until(lambda: all(b"state:ok" in client(port).execute_command("CLUSTER", "INFO") for port in ports), "it forms")
    target = start_cluster(regions=["us-east"], options=["--shards", "2"]).resp_port("us-east")
    source = redis.RedisCluster(host="127.0.0.1", port=ports[0])
    for number in range(200):
        source.rpush(f"list:{number}", number)
    following = Following(stack, ports[1], target)
    assert following.wait_ready()["counts"]["verified"] == 200
    for number in range(100, 300):
        source.rpush(f"list:{number}", "more")
    following.cut_over()
    expected = contents(*ports, databases=(0,))
    assert_same(expected, contents(target, databases=(0,)))
    source.flushall()
    transfer("export", "--from", url(target), "--to", url(ports[2]))
    assert_same(expected, contents(*ports, databases=(0,)))


def test_a_value_larger_than_an_entry_is_moved_in_parts(start_redis: Start, target: int):
    source, back = start_redis(), start_redis()
    client(source).rpush("list", *(random.randbytes(100_000) for _ in range(150)))
    client(source).pexpireat("list", FAR_MS)
    client(source).set("longest", random.randbytes(8 << 20), pxat=FAR_MS)
    with pytest.raises(redis.ResponseError, match="invalid bulk length"):
        client(source).execute_command("MIGRATE", "127.0.0.1", target, "list", 0, 60_000, "COPY")
    transfer("import", "--from", url(source), "--to", url(target))
    transfer("export", "--from", url(target), "--to", url(back))
    assert_same(contents(source), contents(back))


def test_nothing_of_a_bad_file_is_imported(start_redis: Start, target: int, tmp_path: Path):
    source = start_redis("--rdbcompression", "no")
    client(source).mset({"first": "x" * 100, "second": "y" * 100})
    good = saved(tmp_path, source).read_bytes()
    for data, cause in [
        (good[: good.index(b"yyy") + 50], 'in key "second": the data is truncated'),
        (good.replace(b"xxx", b"xzx", 1), "its checksum is wrong"),
        (good.replace(b"\0\x05first", b"\x63\x05first"), 'in key "first": RDB type 99 is unknown'),
        (good + b"*2\r\n$3\r\nDEL\r\n$5\r\nfir", "redis-check-aof"),
        (good + b"*1\r\n$5\r\nMULTI\r\n", "redis-check-aof"),
        (gzip.compress(good)[:-4], "cannot decompress gzip"),
        (b"PK\3\4", "neither an RDB file nor an append-only file"),
        (b"", "is empty"),
    ]:
        (tmp_path / "bad.rdb").write_bytes(data)
        assert cause in transfer("import", "--from", tmp_path / "bad.rdb", "--to", url(target), status=1)["errors"][0]
    assert client(target).dbsize() == 0


def test_keys_that_cannot_be_stored_are_named(start_redis: Start, start_cluster: Callable[..., Cluster], tmp_path: Path):
    cluster, source = start_cluster(regions=["us-east", "eu-west"], options=["--rtt-scale", "0.1"]), start_redis("--databases", "20", "--rdbchecksum", "no")
    cluster.create_table("eu", "--placement", "eu-west")
    cluster.create_table("homed", "--home", "eu-west")
    client(source).mset({"good": 1, "homed:1": 1, "eu:1": 1, "db1:x": 1, "huge": "x" * (9 << 20)})
    client(source).rpush("half", *range(3000), "x" * (9 << 20))
    client(source, 17).set("far", 1)
    module = b"\xfe\0\x07\x03doc\x81\x4d\xe2\x52\x38\xdf\x91\x2c\x03\x05\x02{}\0"
    data = saved(tmp_path, source).read_bytes()
    (tmp_path / "all.rdb").write_bytes(data[:-9] + module + data[-9:])
    us, eu = (url(cluster.resp_port(region)) for region in cluster.regions)
    causes = {"eu:1": "ELSEWHERE", "db1:x": "reserves", "huge": "TOOLARGE", "half": "TOOLARGE", "far": "0 to 15"}
    for origin, more in ((tmp_path / "all.rdb", {"doc": "TeJSON-RL"}), (url(source), {})):
        found = failures(transfer("import", "--from", origin, "--to", us, status=1))
        assert found.keys() == (causes | more).keys() and all(word in found[key] for key, word in (causes | more).items())
        assert sorted(cluster.redis("us-east").keys()) == ["good", "homed:1"]
    assert transfer("import", "--from", url(source), "--to", eu, "--match", "eu:*")["counts"]["verified"] == 1
    assert "table eu" in transfer("export", "--from", us, "--to", tmp_path / "out.rdb", status=1)["errors"][0]
    assert transfer("export", "--from", us, "--to", tmp_path / "out.rdb", "--exclude", "eu:*")["counts"]["copied"] == 2


def test_a_source_that_disappears_ends_the_import(start_redis: Start, target: int, stack: ExitStack):
    source = start_redis()
    following = Following(stack, source, target, "--retry-for", "1s")
    following.wait_ready()
    subprocess.run(["redis-cli", "-p", str(source), "SHUTDOWN", "NOSAVE", "NOW"], timeout=30, check=False)
    (error,) = following.result(1)["errors"]
    assert f"127.0.0.1:{source}" in error and "gave up" in error


def test_a_user_signs_in_over_tls(start_redis: Start, target: int, stack: ExitStack, tmp_path: Path):
    key, certificate, password = tmp_path / "key.pem", tmp_path / "cert.pem", tmp_path / "password"
    create = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate]
    create += ["-subj", "/CN=source", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run(create, capture_output=True, check=True)
    port = stack.enter_context(port_block())
    tls = ["--tls-port", port, "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no"]
    source = start_redis(*map(str, tls))
    rules = "on >secret ~* +@read +@connection +@transaction +psync +replconf +role +info +cluster|slots +function|list"
    client(source).execute_command("ACL", "SETUSER", "mover", *rules.split())
    client(source).set("a", 1)
    command = ["import", "--from", f"rediss://mover@127.0.0.1:{port}", "--to", url(target)]
    command += ["--from-authority", certificate, "--from-password-file", password]
    password.write_text("wrong\n")
    assert "WRONGPASS" in transfer(*command, status=1)["errors"][0]
    password.write_text("secret\n")
    assert transfer(*command)["counts"]["verified"] == 1


def test_a_failover_discards_no_imported_write(start_redis: Start, cluster: Cluster, stack: ExitStack):
    cluster.create_table("orders", "--home", "eu-west")
    source = start_redis()
    client(source).set("orders:a", "old")
    following = Following(stack, source, cluster.resp_port("eu-west"))
    following.wait_ready()
    cluster.fault("cut", "eu-west")
    client(source).set("orders:a", "new")
    wait_until(lambda: cluster.redis("us-east").set("orders:probe", 1), "the table fails over")
    cluster.fault("heal")
    following.cut_over()
    wait_until(lambda: client(cluster.resp_port("us-east")).get("orders:a") == b"new", "the write is in the table")


def test_a_repeated_import_waits_for_the_first_node(start_redis: Start, start_cluster: Callable[..., Cluster], stack: ExitStack):
    cluster, source = start_cluster(regions=["us-east", "eu-west"], nodes_per_region=2), start_redis()
    first, second = cluster.resp_port("us-east"), cluster.resp_port("us-east/2")
    client(source).pipeline().set("n", 10).rpush("l", "a").execute()
    following = Following(stack, source, first)
    following.wait_ready()
    cluster.fault("cut", "us-east/1")
    client(source).pipeline().incrby("n", 5).rpush("l", "b").execute()
    following.cut_over()
    cluster.fault("kill", "us-east/1")
    command = ("import", "--from", url(source), "--to", url(second))
    refused = transfer(*command, "--retry-for", "1s", status=1)
    assert "node 1 in us-east" in refused["errors"][0] and refused["counts"]["copied"] == 0
    cluster.fault("start", "us-east/1")
    cluster.fault("heal", "--no-wait")
    transfer(*command)
    cluster.wait_converged()
    assert_same(contents(source), contents(second))


@pytest.mark.parametrize(
    ("options", "first", "named"),
    [(["--shards", "2"], "eu-west", "in eu-west (shard 1)"), (["--remote", "moon"], "moon", "in moon")],
    ids=["shard", "remote"],
)
def test_a_repeated_import_waits_for_other_shards_and_remote_regions(
    start_redis: Start, start_cluster: Callable[..., Cluster], stack: ExitStack, options: list[str], first: str, named: str
):
    earth = ["us-east", "eu-west"]
    cluster, source = start_cluster(regions=earth, options=[*options, "--rtt-scale", "0.1"]), start_redis()
    cluster.regions.append("moon")
    ports = [cluster.resp_port(first), cluster.resp_port("us-east")]
    wait_until(lambda: client(ports[0]).set("{foo}n", 0) and client(ports[1]).get("{foo}n"), "the regions are linked")
    # The tag's slot is in shard 1.
    client(source).pipeline().set("{foo}n", 10).rpush("{foo}l", "a").execute()
    following = Following(stack, source, ports[0])
    following.wait_ready()
    # `fault` does not apply to a remote region, so its writes are held back by stopping its peers.
    for fault in [("kill", node) for node in earth] if first == "moon" else [("cut", first)]:
        cluster.fault(*fault)
    pid = cluster.redis(first).info("server")["process_id"]
    client(source).pipeline().incrby("{foo}n", 5).rpush("{foo}l", "b").execute()
    wait_until(lambda: client(ports[0]).llen("{foo}l") == 2, "the first attempt has written")
    following.process.kill()
    command = ("import", "--from", url(source), "--to", url(ports[1]))
    with ExitStack() as outage, ThreadPoolExecutor() as pool:
        if first == "moon":
            freeze(pid)
            outage.callback(os.kill, pid, signal.SIGCONT)
            list(pool.map(lambda peer: cluster.fault("start", peer), earth))
        else:
            cluster.fault("kill", "eu-west/s1")
            outage.callback(cluster.fault, "start", "eu-west/s1")
            cluster.fault("heal", "--no-wait")
        wait_until(lambda: client(ports[1]).set("{foo}n", 0), "the second node takes writes")
        refused = transfer(*command, "--retry-for", "5s", status=1)
        assert named in refused["errors"][0] and refused["counts"]["copied"] == 0
    transfer(*command, "--retry-for", "90s")
    for writer, reader in (ports, ports[::-1]):
        client(source).set(f"{{foo}}{writer}", 1)
        wait_until(lambda port=writer: client(port).set(f"{{foo}}{port}", 1), "the node takes writes")
        wait_until(lambda port=reader, key=f"{{foo}}{writer}": client(port).get(key), "its writes have arrived")
    for port in ports:
        assert_same(contents(source), contents(port))


@pytest.mark.short
def test_only_an_unfinished_import_needs_its_node(start_redis: Start, start_cluster: Callable[..., Cluster], stack: ExitStack):
    cluster, source = start_cluster(regions=["us-east", "eu-west"]), start_redis()
    here, there = cluster.resp_port("us-east"), cluster.resp_port("eu-west")
    client(source).rpush("l", "a", "b")
    command = ("import", "--from", url(source), "--to", url(here))
    cluster.fault("kill", "eu-west")
    assert "node 2 in eu-west" in transfer(*command)["warnings"][0]
    cluster.fault("start", "eu-west")
    cluster.wait_converged()
    transfer("import", "--from", url(source), "--to", url(there))
    cluster.wait_converged()
    cluster.fault("kill", "eu-west")
    assert transfer(*command)["counts"]["verified"] == 1

    cluster.fault("start", "eu-west")
    cluster.wait_converged()
    following = Following(stack, source, there)
    following.wait_ready()
    following.process.kill()
    cluster.fault("kill", "eu-west")
    client(here).function_flush()
    client(here).flushall()
    assert "node 2 in eu-west" in transfer(*command, "--retry-for", "1s", status=1)["errors"][0]
    assert transfer(*command, "--ignore-nodes", 2)["counts"]["verified"] == client(here).dbsize() == 1


def test_busy_keys_are_verified_together(start_redis: Start, cluster: Cluster, stack: ExitStack):
    """With a home in the cluster, each step of the stream waits for another region."""
    cluster.create_table("unrelated", "--home", "us-east")
    source, done = start_redis(), threading.Event()
    writer, script = redis.Redis(port=source), "for i = 1, 400 do redis.call('incr', i) end"

    def write() -> None:
        """The backlog is bounded, so that the test does not depend on the machine's speed."""
        while not done.wait(0.2):
            info = writer.info("replication")
            if info["master_repl_offset"] - info.get("slave0", {}).get("offset", 0) < 50_000:
                writer.eval(script, 0)

    writer.eval(script, 0)
    with ThreadPoolExecutor() as pool, ExitStack() as writing:
        pool.submit(write)
        writing.callback(done.set)
        Following(stack, source, cluster.resp_port("us-east")).wait_ready()
    info = writer.info("all")
    periodic = sum(info[f"cmdstat_{name}"]["calls"] for name in ("eval", "info", "replconf"))
    assert info["total_reads_processed"] - periodic < 200, "the import sends fewer requests than there are busy keys"


def test_an_import_warns_if_its_record_would_need_a_primary(start_redis: Start, cluster: Cluster):
    cluster.cli("table", "alter", "default", "--home", "eu-west")
    source = start_redis()
    client(source).rpush("l", "a")
    command = ("import", "--from", url(source), "--to", url(cluster.resp_port("us-east")))
    assert transfer(*command)["warnings"] == [], "a primary orders the writes of all attempts"
    cluster.create_table("carts", "--writers", "any")
    assert "writers=any" in transfer(*command)["warnings"][0]
    cluster.create_table("lightcone", "--writers", "any")
    assert not any("not recorded" in warning for warning in transfer(*command)["warnings"])


def test_a_first_import_warns_of_nodes_without_a_link(start_redis: Start, start_cluster: Callable[..., Cluster], tmp_path: Path):
    cluster, source = start_cluster(regions=["us-east"], options=["--remote", "mars", "--mars-speedup", "1"]), start_redis()
    cluster.regions.append("mars")
    cluster.cli("bundle", "export", "--for", "mars", "--full", "--to", str(tmp_path / "out"))
    subprocess.run([cluster.program, "bundle", "import", *(tmp_path / "out").iterdir(), "--at", cluster.url("mars")], check=True)
    client(source).pipeline().rpush("us-east", "a").rpush("mars", "b").execute()
    for here, there in (cluster.regions, cluster.regions[::-1]):
        result = transfer("import", "--from", saved(tmp_path, source), "--to", url(cluster.resp_port(here)), "--match", here)
        assert result["counts"]["verified"] == 1 and f"in {there}" in result["warnings"][0]


@pytest.mark.short
def test_a_new_key_of_the_source_replaces_an_old_one(start_redis: Start, target: int, stack: ExitStack):
    source = start_redis()
    client(target).pipeline().set("n", 10).rpush("l", "old").set("s", "old").execute()
    following = Following(stack, source, target)
    following.wait_ready()
    client(source).pipeline().incr("n").rpush("l", "new").set("s", "new", nx=True).execute()
    following.cut_over()
    assert_same(contents(source), contents(target))


def test_a_stalled_import_is_not_ready(start_redis: Start, server: Node, target: int, stack: ExitStack):
    source = start_redis()
    following = Following(stack, source, target)
    readiness = (json.loads(line)["ready"] for line in following.process.stdout)
    assert True in readiness
    freeze(server.process.pid)
    stack.callback(server.process.send_signal, signal.SIGCONT)
    client(source).incr("n")
    assert False in readiness
    server.process.send_signal(signal.SIGCONT)
    assert True in readiness


def test_an_export_to_standard_output_is_refused(target: int, tmp_path: Path):
    command = [os.environ["LIGHTCONE"], "export", "--from", url(target), "--to", "-"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, timeout=60, check=False)
    assert done.returncode == 2 and b"name a file" in done.stderr and not (tmp_path / "-").exists()


def test_a_hash_is_not_exported_without_the_expiry_of_its_fields(start_redis: Start, target: int):
    old = start_redis()
    client(target).execute_command("HSETEX", "seats", "EX", 500, "FIELDS", 1, "a", 1)
    result = transfer("export", "--from", url(target), "--to", url(old), status=1)
    assert "needs Redis 7.4" in failures(result)["seats"] and client(old).dbsize() == 0


def run_together(port: int, commands: str) -> None:
    """Runs commands that are separated by semicolons in one transaction."""
    with client(port).pipeline() as pipeline:
        for command in commands.split(";"):
            pipeline.execute_command(*command.split())
        pipeline.execute()


def write_until_expiry(port: int, has_field_expiry: bool) -> None:
    """Changes keys before they expire, and returns afterwards. The server sends no DEL. Only `kept:*` remain."""
    commands = f"""SET count 1 PX 1000; INCR count; SET text a PX 1000; SET text b KEEPTTL; RPUSH old a b; PEXPIRE old 1000;
        RENAME old list; RPUSH list c; RPOPLPUSH list kept:list; SADD kept:set a; PEXPIRE kept:set 1000; SADD kept:set b;
        PEXPIREAT kept:set {FAR_MS}; SET kept:count 5 PX 1000; INCR kept:count; PERSIST kept:count"""
    if has_field_expiry:
        commands += """; HSET kept:hash a 1 b 1 c 1; HPEXPIRE kept:hash 1000 FIELDS 2 a b; HINCRBY kept:hash a 1;
            HINCRBY kept:hash b 1; HPERSIST kept:hash FIELDS 1 b; HSETEX seats PX 1000 FIELDS 1 a 1; HINCRBY seats a 1"""
    client(port).execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    # No key expires during a transaction.
    run_together(port, commands)
    time.sleep(1.1)


def kept(has_field_expiry: bool) -> dict[tuple[int, bytes], object]:
    keys = {(0, b"kept:list"): ([b"c"], -1), (0, b"kept:set"): ({b"a", b"b"}, FAR_MS), (0, b"kept:count"): (b"6", -1)}
    return keys | ({(0, b"kept:hash"): ({b"b": b"2", b"c": b"1"}, -1)} if has_field_expiry else {})


@pytest.mark.parametrize("variable", [pytest.param(None, marks=pytest.mark.short), *NEWEST])
def test_late_writes_revive_no_expired_key(start_redis: Start, target: int, stack: ExitStack, variable: str):
    source = start_redis("--enable-debug-command", "local", variable=variable)
    following = Following(stack, source, target)
    following.wait_ready()
    freeze(following.process.pid)
    write_until_expiry(source, bool(variable))
    client(source).execute_command("CLIENT", "PAUSE", 600_000, "WRITE")
    following.process.send_signal(signal.SIGCONT)
    following.cut_over()
    assert contents(target) == kept(bool(variable))


@pytest.mark.parametrize("resumes", [False, True])
def test_expiries_from_before_the_stream_are_known(start_redis: Start, target: int, stack: ExitStack, tmp_path: Path, resumes: bool):
    source, state = start_redis(), ("--state", tmp_path / "state")
    run_together(source, f"SET count 1 PX 25000; SET session x PXAT {FAR_MS}")
    if resumes:
        transfer("import", "--from", url(source), "--to", url(target), *state)
    following = Following(stack, source, target, *state)
    assert following.wait_ready()["counts"]["snapshots"] == (not resumes)
    freeze(following.process.pid)
    run_together(source, "INCR count; APPEND session y")
    client(source).execute_command("CLIENT", "PAUSE", 600_000, "WRITE")
    wait_until(lambda: not client(target).exists("count"), "the key expires in Lightcone")
    following.process.send_signal(signal.SIGCONT)
    wait_until(lambda: client(target).get("session") == b"xy", "the writes arrive")
    following.process.kill()
    assert contents(target) == contents(source)


APPEND_ONLY = ("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")


def rewrite(port: int) -> None:
    client(port).execute_command("BGREWRITEAOF")
    wait_until(lambda: b"aof_rewrite_in_progress:0" in client(port).info("persistence"), "the rewrite ends")


def write_randomly(port: int, seed: int) -> None:
    dice = random.Random(seed)
    for database in (0, 3):
        pipeline = client(port, database).pipeline(transaction=False)
        for _ in range(1000):
            pipeline.execute_command(*random_write(dice))
        pipeline.execute(raise_on_error=False)


@pytest.mark.parametrize("preamble", ["yes", "no"])
@pytest.mark.parametrize("variable", ["REDIS_6_2", *NEWEST])
def test_an_append_only_file_gives_what_redis_loads(start_redis: Start, target: int, tmp_path: Path, variable: str, preamble: str):
    source = start_redis(*APPEND_ONLY, "--aof-use-rdb-preamble", preamble, variable=variable)
    fill(source)
    write_randomly(source, 1)
    client(source).rpush("long", *(random.randbytes(100_000) for _ in range(150)))
    if variable in NEWEST:
        client(source).execute_command("FUNCTION", "LOAD", LIBRARY)
    rewrite(source)
    write_randomly(source, 2)
    run_together(source, "RENAME long longer; XADD stream:many * f 1")
    if variable in NEWEST:
        run_together(source, "MSETEX 2 m 1 n 2 NX EX 9999; SET m 3 IFEQ 1 KEEPTTL")
    (origin,) = (tmp_path / str(source)).glob("appendonly*")
    transfer("import", "--from", origin, "--to", url(target))
    if variable in NEWEST:
        assert client(target).execute_command("FCALL", "answer", 0) == 42
    # Redis 6 lacks commands that the comparison needs.
    loaded = start_redis(*APPEND_ONLY, "--dir", str(origin.parent), variable=variable if variable in NEWEST else None)
    # Redis 7 counts the placeholder entry with which Redis 6 rewrites an empty stream.
    client(loaded).execute_command("XSETID", "stream:empty", "0-0", "ENTRIESADDED", 0)
    assert_same(contents(loaded), contents(target))


@pytest.mark.parametrize("variable", [pytest.param(None, marks=pytest.mark.short), *NEWEST])
def test_only_the_final_state_of_an_append_only_file_is_imported(start_redis: Start, target: int, tmp_path: Path, variable: str):
    source = start_redis(*APPEND_ONLY, "--enable-debug-command", "local", "--aof-timestamp-enabled", "yes", variable=variable)
    run_together(source, "SET flushed 1; SELECT 3; SET draft 1; SET swapped 1")
    rewrite(source)
    run_together(source, "FLUSHDB; SWAPDB 0 3; RENAME draft final")
    write_until_expiry(source, bool(variable))
    client(target).set("own", 1)
    directory = tmp_path / str(source) / "appendonlydir"
    for part in [*directory.glob("*.rdb"), *directory.glob("*.aof")]:
        assert "only one part" in transfer("import", "--from", part, "--to", url(target), status=1)["errors"][0]
    for origin in (directory, directory / "appendonly.aof.manifest"):
        transfer("import", "--from", origin, "--to", url(target), "--exclude", "draft")
        assert contents(target) == kept(bool(variable)) | {(0, key): (b"1", -1) for key in (b"own", b"final", b"swapped")}


@pytest.mark.short
def test_compressed_dumps_and_pipes_are_read(start_redis: Start, target: int, tmp_path: Path):
    source, file = start_redis(), tmp_path / "backup"
    client(source).set("a", 1)
    dump = subprocess.run(["redis-cli", "-p", str(source), "--rdb", "-"], capture_output=True, timeout=60, check=True).stdout
    # A zstd frame with one raw block.
    zstd = b"\x28\xb5\x2f\xfd\0\0" + (len(dump) << 3 | 1).to_bytes(3, "little") + dump
    for data in (dump, gzip.compress(dump[:20]) + gzip.compress(dump[20:]), zstd):
        file.write_bytes(data)
        for origin in (file, "-", "/dev/stdin"):
            transfer("import", "--from", origin, "--to", url(target), piped=data)
            assert client(target).getdel("a") == b"1"
    assert transfer("import", "--from", f"{url(source)}/0", "--to", f"{url(target)}/0")["counts"]["verified"] == 1
    assert url(source) in transfer("import", "--from", f"127.0.0.1:{source}", "--to", url(target), status=1)["errors"][0]


@pytest.mark.short
def test_a_corrupt_value_fails_alone(start_redis: Start, target: int, tmp_path: Path):
    source = start_redis("--rdbchecksum", "no", "--rdbcompression", "no")
    run_together(source, "SET good 1; XADD odd 7-3 f v")
    # The stream's length comes before its last id.
    data = saved(tmp_path, source).read_bytes().replace(b"\xff\x01\x07\x03", b"\xff\x02\x07\x03")
    command = ("import", "--from", "-", "--to", url(target))
    assert "length" in failures(transfer(*command, piped=data, status=1))["odd"]
    assert client(target).keys() == [b"good"]
    transfer(*command, "--exclude", "odd", piped=data)


def test_new_types_of_redis_8_fail_by_key(start_redis: Start, target: int, tmp_path: Path):
    source = start_redis(*APPEND_ONLY, variable="REDIS_8_8")
    run_together(source, "XADD jobs 1-1 f v; XADD jobs IDMP p 1 * f v; XGROUP CREATE jobs g 0; XREADGROUP GROUP g ann STREAMS jobs >")
    run_together(source, f"XNACK jobs g FAIL IDS 1 1-1; ARSET array 0 a 1 2.5 {'b' * 30}; ARSET replaced 0 a")
    rewrite(source)
    run_together(source, "ARINSERT ring a b; RENAME ring renamed; SET replaced 1; XADD jobs MAXLEN ~ 99 KEEPREF IDMPAUTO p * f w")
    for origin in (saved(tmp_path, source), url(source), tmp_path / str(source) / "appendonlydir"):
        client(target).execute_command("FLUSHALL")
        assert failures(transfer("import", "--from", origin, "--to", url(target), status=1)).keys() == {"array", "renamed"}
        assert (client(target).get("replaced"), client(target).xlen("jobs")) == (b"1", 3)
        assert client(target).execute_command("XAUTOCLAIM", "jobs", "g", "bob", 3_600_000, 0, "JUSTID")[1] == [b"1-1"]
    with pytest.raises(redis.ResponseError, match="type array"):
        client(target).restore("array", 0, client(source).dump("array"))
