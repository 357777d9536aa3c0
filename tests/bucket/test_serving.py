"""A node that serves from a bucket: beyond its caches, during an outage, as a clone, and after a restore."""

import json
import re
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from harness import Node, wait_until
from harness.pipeline import Pipeline
from nodes import (
    SMALL,
    check,
    configure,
    fill,
    restart,
    run_batch,
    status,
    value,
    wait_equal,
)
from seaweedfs import SeaweedFs

BLOCKING = "lightcone_bucket_blocking_fetches_total"
MIB = 1 << 20
ULID_DIGITS = str.maketrans("JKMNPQRSTVWXYZ", "IJKLMNOPQRSTUV")


def peak_memory(node: Node) -> int:
    lines = Path(f"/proc/{node.process.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) << 10 for line in lines if line.startswith("VmHWM"))


def disk_bytes(directory: Path) -> int:
    return sum(file.stat().st_size for file in directory.rglob("*") if file.is_file())


def has_committed_compaction(s3: SeaweedFs, prefix: str) -> bool:
    """Whether the latest manifest names the newest large file. A compaction stores its file before it commits it."""
    _, listing = s3.request("GET", f"?list-type=2&prefix={prefix.replace('/', '%2F')}%2Fcompacted%2F")
    files = re.findall(r"(\w+)\.sst</Key>.*?<Size>(\d+)</Size>", listing)
    newest = max(name for name, size in files if int(size) > 4 * MIB)
    low_half = int(newest.translate(ULID_DIGITS), 32).to_bytes(16, "little")[:8]
    _, manifest = s3.request("GET", "/" + max(s3.objects(f"{prefix}/manifest")))
    return low_half in manifest.encode(errors="surrogateescape")


@pytest.mark.timeout(1800)
def test_a_node_serves_ten_times_its_caches(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    """The caches have 33 MiB of memory and 8 MiB of disk, and the values 420 MiB."""
    node, count, size = new_node(), 26_880, 16_384
    storage = {**SMALL, "dirty_bytes_max": 8 * MIB, "journal_segment_bytes": 8 * MIB, "journal_retain_bytes": 16 * MIB}
    configure(node, bucket={**s3.settings(prefix), "disk_cache_bytes": 8 * MIB}, storage=storage)
    node.start()
    fill(node, count, size)
    check(node, range(0, count, 48), size)
    assert status(node)["store_bytes"] > 400 * MIB and node.metric("lightcone_bucket_fetches_total") > 500
    assert node.metric(BLOCKING) == 0
    wait_until(lambda: disk_bytes(node.directory) < 96 * MIB, "the data directory is small")
    print(f"peak memory {peak_memory(node) // MIB} MiB, data directory {disk_bytes(node.directory) // MIB} MiB")
    assert peak_memory(node) < 450 * MIB


def test_uncached_keys_give_the_same_replies(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    local, remote = new_node(), new_node()
    configure(remote, bucket={**s3.settings(prefix), "disk_cache_bytes": 0}, storage=SMALL)
    many = [value(n, 4000) for n in range(600)]
    writes = [("RPUSH", "list", *many), ("SADD", "set", *many), ("SET", "counter", 1), ("SET", "watched", 1)]
    writes += [("HSET", name, *many) for name in ("hash", "doomed")] + [("XADD", "log", f"{n}-1", "a", n) for n in range(1, 50)]
    writes += [("ZADD", "ranks", *(word for n in range(600) for word in (n, many[n])))]
    commands = [("INCR", "counter"), ("RPOP", "list"), ("LRANGE", "list", 0, -1), ("HGET", "hash", many[8])]
    commands += [("ZREVRANGE", "ranks", 0, 3), ("ZINCRBY", "ranks", 2, many[5]), ("SUNIONSTORE", "copy", "set")]
    commands += [("XREVRANGE", "log", "+", "-", "COUNT", 2), ("DEL", "doomed"), ("MGET", *(f"key:{n}" for n in range(50)))]
    commands += [("WATCH", "watched"), ("MULTI",), *(("APPEND", f"key:{n}", "x") for n in range(100, 130)), ("EXEC",)]
    commands += [("EVAL", "return redis.pcall('GET', KEYS[1])", 1, "key:777"), ("SCARD", "copy"), ("DBSIZE",)]
    replies = []
    for node in (local, remote):
        node.start()
        with Pipeline(node.port) as pipeline:
            pipeline.run(writes)
        fill(node, 800)
        restart(node)
        with Pipeline(node.port) as pipeline:
            replies.append([pipeline.run([command]) for command in commands])
        assert len(set(node.redis().scan_iter(count=500))) == 808
    assert replies[0] == replies[1]
    assert remote.metric("lightcone_bucket_fetches_total") > 50 and remote.metric(BLOCKING) == 0


def test_a_report_fetches_rows_without_the_lock_of_the_node(node: Node, s3: SeaweedFs, prefix: str) -> None:
    configure(node, bucket={**s3.settings(prefix), "disk_cache_bytes": 0}, storage=SMALL)
    node.start()
    assert node.run("table", "create", "users").returncode == 0
    run_batch(node, [("HSET", f"users:{n}", "plan", f"plan{n % 2}", "photo", value(n, 4000)) for n in range(3000)])
    restart(node)
    created = node.run("report", "create", "plans", "--table", "users", "--group-by", "plan", "--one-record-per-person")
    assert created.returncode == 0, created.stderr
    groups = json.loads(node.run("report", "show", "plans", "--json").stdout)["groups"]
    assert {(it["value"], it["count"]) for it in groups} == {("plan0", 1500), ("plan1", 1500)}
    assert node.metric("lightcone_bucket_fetches_total") > 10 and node.metric(BLOCKING) == 0


def test_uncached_documents_are_read_changed_and_merged(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    local = new_node(keys="active-active")
    local.start()
    remote = new_node("eu-west", local)
    configure(remote, bucket={**s3.settings(prefix), "disk_cache_bytes": 0}, storage=SMALL)
    remote.start()
    text = json.dumps({"n": 0, "l": [{"id": n, "text": value(n, 2000)} for n in range(40)]})
    lines = ["GET K", "SET K l[20].id 7", "SET K l []", "NUMINCRBY K l[30].id 2", "ARRINSERT K l 9 1", "ARRPOP K l 5", "ARRLEN K l"]
    lines += ["DEL K $.l[?@.id>30]", 'MERGE K $ {"l":null}', "MSET K n 1 K l[-1] 2", "CLEAR K l", "SET K $ 1"]
    wait_until(lambda: local.redis().execute_command("JSON.SET", "both", "$", text), "the cluster takes documents")
    run_batch(local, [("JSON.SET", f"{side}{n}", "$", text) for side in "ab" for n in range(len(lines))])
    wait_equal(local, remote)
    local.stop()
    run_batch(remote, [("JSON.SET", "both", "l[20]", text)])
    remote.stop()
    local.start()
    wait_until(lambda: local.redis().execute_command("JSON.SET", "both", "l", "[]"), "the node writes alone")
    remote.start()
    wait_equal(local, remote)
    for n, line in enumerate(lines):
        ours, theirs = ([f"JSON.{line}".replace("K", key).split(), ("JSON.GET", key)] for key in (f"a{n}", f"b{n}"))
        assert run_batch(remote, ours) == run_batch(local, theirs), line
    wait_equal(local, remote)
    assert [len(node.http("GET", "/v1/conflicts")[1]["conflicts"]) for node in (local, remote)] == [1, 1]
    assert remote.metric("lightcone_bucket_fetches_total") > len(lines) and remote.metric(BLOCKING) == 0


@pytest.mark.short
def test_a_crash_during_an_outage_loses_no_write(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    node = new_node()
    configure(node, bucket={**s3.settings(prefix), "disk_cache_bytes": 0}, storage={**SMALL, "cache_bytes": 64 * MIB})
    node.start()
    fill(node, 1000)
    restart(node)
    client = node.redis()
    assert s3.stored_bytes(prefix) > 400_000
    check(node, range(1))
    with s3.outage():
        # These writes begin a flush that cannot finish.
        assert all(client.set("key:0", value(n, 600_000)) for n in range(2))
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE.*the bucket does not respond"):
            for n in range(100, 200):
                client.get(f"key:{n}")
        assert client.get("key:0") == value(1, 600_000)
        node.process.kill()
        node.stop()
    node.start()
    check(node, range(1, 1000, 7))
    assert node.redis().get("key:0") == value(1, 600_000)


def test_an_idle_node_reports_an_outage_and_its_end(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str) -> None:
    node = new_node()
    configure(node, bucket=s3.settings(prefix))
    node.start()
    checks = ("/health", "/health?for=reads")
    with s3.outage():
        assert "is unavailable" in wait_until(lambda: node.alarms().get("bucket"), "the alarm fires")
        assert [node.http("GET", path)[0] for path in checks] == [503, 503]
        assert "uncached keys fail" in node.run("status").stdout.splitlines()[0]
    wait_until(lambda: not node.alarms(), "the alarm ends")
    assert [node.http("GET", path)[0] for path in checks] == [200, 200] and status(node)["trouble"] == ""


def test_during_an_outage_cached_keys_answer_and_leases_hold(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str
) -> None:
    home = new_node(keys="active-active")
    configure(home, bucket={**s3.settings(prefix), "disk_cache_bytes": 0}, storage={**SMALL, "cache_bytes": 64 * MIB})
    home.start()
    others = []
    for region in ("eu-west", "ap-northeast"):
        others.append(new_node(region, home))
        others[-1].start()
    options = ["--home", "us-east", "--ack", "majority", "--failover", "auto"]
    wait_until(lambda: home.run("table", "create", "orders", *options).returncode == 0, "the table exists")
    fill(home, 3000)
    wait_equal(home, *others)
    restart(home)
    here, there = home.redis(), others[0].redis()

    def is_primary() -> bool:
        before = home.metric("lightcone_entries_decided_total")
        return there.set("orders:probe", 1) and home.metric("lightcone_entries_decided_total") > before

    wait_until(is_primary, "the home executes its table's writes", timeout_s=90)
    assert here.incr("orders:next") == 1 and here.get("key:1") == value(1)
    executed = home.metric("lightcone_entries_decided_total")
    with s3.outage():
        # Entries for uncached keys arrive, and a flush begins that cannot finish.
        assert all(there.set(f"key:{n}", "changed") for n in range(2000, 2020))
        assert all(here.set("key:1", value(n, 600_000)) for n in range(3)) and here.set("orders:probe", value(0, 600_000))
        with pytest.raises(redis.ResponseError, match="UNAVAILABLE.*the bucket does not respond"):
            for n in range(100, 200):
                here.get(f"key:{n}")
        for turn in range(20):
            assert (here.incr("orders:next"), there.incr("orders:next")) == (2 * turn + 2, 2 * turn + 3)
            assert here.get("key:1") == value(2, 600_000)
            time.sleep(0.25)
        assert home.metric("lightcone_entries_decided_total") >= executed + 44, "the primary has changed"
        assert home.metric("lightcone_bucket_fetches_running") > 0 and home.metric(BLOCKING) == 0
    wait_equal(home, *others)
    check(home, range(100, 200))
    assert here.get("key:2000") == "changed"


def test_a_new_node_clones_its_neighbour_and_another_region_copies_from_it(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str
) -> None:
    first = new_node(keys="active-active")
    configure(first, bucket=s3.settings(f"{prefix}/first"), storage={**SMALL, "dirty_bytes_max": 64 * MIB})
    first.start()
    fill(first, 5000)

    def is_compacted() -> bool:
        first.redis().incr("flushes")
        restart(first)
        time.sleep(3)
        return s3.stored_bytes(f"{prefix}%2Ffirst") > 9 * MIB

    # A clone would compact the 5 MiB too, and store the result under its own prefix.
    wait_until(is_compacted, "the first node has rewritten its records", 120)
    wait_until(lambda: has_committed_compaction(s3, f"{prefix}/first"), "the first node uses the rewritten records", 120)
    first.redis().set("unflushed", "yes")
    clone = new_node("us-east", first)
    source = {"clone_from": s3.settings(f"{prefix}/first")["url"]}
    configure(clone, bucket={**s3.settings(f"{prefix}/clone"), **source}, storage=SMALL)
    clone.start()
    assert clone.redis().get("unflushed") == "yes" and clone.redis().set("own", "write")
    wait_equal(first, clone)
    counters = status(clone)["counters"]
    assert counters["entries_applied"] < 10 and counters["catch_ups"] == 0
    assert s3.stored_bytes(f"{prefix}%2Fclone") < s3.stored_bytes(f"{prefix}%2Ffirst") / 20
    restart(clone)
    check(clone, range(0, 5000, 37))
    abroad = new_node("eu-west", first)
    abroad.start()
    wait_equal(first, clone, abroad)
    assert status(abroad)["counters"]["catch_ups"] > 0 and first.metric(BLOCKING) == clone.metric(BLOCKING) == 0


def test_a_clone_of_another_shard_is_stopped_before_it_harms_its_peers(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str
) -> None:
    first = new_node(keys="active-active")
    configure(first, bucket=s3.settings(f"{prefix}/first"))
    first.start()
    second = new_node("us-east", first)
    shutil.copy(first.directory / "authority.key", second.directory)
    second.config.write_text(second.config.read_text().replace("[link]\n", '[link]\nauthority_key_file = "authority.key"\n'))
    second.start()
    wait_until(lambda: first.run("shard", "enable").returncode == 0, "shards are enabled")
    fill(first, 400)
    wait_until(lambda: first.run("shard", "split").returncode == 0, "the shard is split")
    fill(first, 600)
    restart(first)
    source = {"clone_from": s3.settings(f"{prefix}/first")["url"]}
    wrong, right = new_node("us-east", second), new_node("us-east", first)
    configure(wrong, bucket={**s3.settings(f"{prefix}/wrong"), **source})
    configure(right, bucket={**s3.settings(f"{prefix}/right"), **source})
    wrong.start(healthy=False)
    wait_until(lambda: "names a node of shard 0, but" in json.dumps(status(wrong)), "the clone says why it has stopped")
    right.start()
    wait_equal(first, right)
    time.sleep(5)
    assert status(second)["counters"]["catch_ups"] == 0
    check(second, range(600))


def test_a_replacement_clones_the_prefix_of_its_predecessor(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str
) -> None:
    first = new_node("eu-west", keys="active-active")
    first.start()
    third, lost = new_node("ap-northeast", first), new_node("us-east", first)
    configure(lost, bucket=s3.settings(f"{prefix}/old"), storage=SMALL)
    kept = set(lost.directory.rglob("*"))
    third.start()
    lost.start()
    fill(lost, 5000)
    wait_equal(first, third, lost)
    data, before = next(lost.directory.rglob("identity")).parent, status(lost)
    lost.process.kill()
    lost.stop()
    # The configuration and the certificates share the directory with the data.
    for path in set(data.iterdir()) - kept:
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    first.redis().set("meanwhile", "yes")
    configure(lost, bucket={**s3.settings(f"{prefix}/new"), "clone_from": s3.settings(f"{prefix}/old")["url"]}, storage=SMALL)
    renew = ["region", "renew-node", str(before["node_id"])]
    wait_until(lambda: first.run(*renew).returncode == 0, "the node is reinitialized")
    lost.start()
    wait_until(lambda: lost.redis().set("afterwards", "yes"), "the replacement takes writes", timeout_s=60)
    wait_equal(first, third, lost)
    counters = status(lost)["counters"]
    assert counters["entries_applied"] < 2500 and counters["catch_ups"] == 0
    check(lost, range(0, 5000, 37))


def test_local_records_move_to_a_bucket_and_a_backup_restores_into_one(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path
) -> None:
    node = new_node()
    node.start()
    fill(node, 3000)
    digest = status(node)["digest"]
    configure(node, bucket=s3.settings(f"{prefix}/moved"))
    restart(node)
    assert status(node)["store_bytes"] > 3_000_000 and next(node.directory.rglob("records")).is_file()
    backup = node.run("backup", "--region", "us-east", "--to", str(tmp_path / "backup"), "--json")
    assert backup.returncode == 0 and json.loads(backup.stdout), backup.stderr
    restored = new_node()
    configure(restored, bucket=s3.settings(f"{prefix}/restored"))
    restore(restored, tmp_path / "backup")
    restored.start()
    assert status(node)["digest"] == status(restored)["digest"] == digest and s3.stored_bytes(f"{prefix}%2Frestored") > 3e6
    check(restored, range(0, 3000, 37))


def restore(node: Node, backup: Path) -> None:
    subprocess.run([node.program, "restore", "--config", node.config, "--from", backup], timeout=120, check=True)


def test_flushall_of_more_than_the_caches_hold_ends(node: Node, s3: SeaweedFs, prefix: str) -> None:
    configure(node, bucket=s3.settings(prefix), storage={"cache_bytes": 1 << 20})
    node.start()
    fill(node, 12_000, 2000)
    restart(node)
    assert run_batch(node, [("FLUSHALL",), ("DBSIZE",)])[1] == 0
