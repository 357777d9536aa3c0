"""Continuous backup to a directory, and point-in-time restore. `tests/recovery` does the same with S3."""

import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import urlopen

import pytest
import redis
from harness import wait_until
from restoring import Node, Nodes, lightcone, moment, utc, wait_agreeing


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    (tmp_path / "archive").mkdir()
    return tmp_path / "archive"


def archiving(nodes: Nodes, archive: Path, storage: str = "", **settings: object) -> Node:
    node = nodes.init("us-east").archive_to(**{"url": archive, "location": "us-east", **settings})
    node.config.write_text(node.config.read_text() + f"\n[storage]\n{storage}\n")
    node.start().wait_archived(1)
    return node


def restored(nodes: Nodes, archive: Path, *arguments: object) -> Node:
    node = nodes.init("us-east")
    node.restore("--from", archive, *arguments)
    return node.start()


@pytest.mark.short
def test_a_restore_undoes_a_flushall_across_a_crash_and_a_restart(nodes: Nodes, archive: Path) -> None:
    node = archiving(nodes, archive)
    node.cli("table", "create", "carts", "--merge", "siblings")
    node.redis.mset({f"key:{number}": number for number in range(1000)})
    node.stop(is_crash=True)
    node.start().redis.rpush("list", "a", "b")
    digest, before = node.get("/status")["digest"], moment()
    node.redis.flushall()
    node.redis.set("after", 1)
    node.stop()
    assert len(node.timelines()) == 1, "a restart continues the timeline"

    undone = restored(nodes, archive, "--to-time", utc(before))
    assert (undone.get("/status")["digest"], undone.redis.dbsize()) == (digest, 1001)
    assert "siblings" in undone.cli("table", "show", "carts")
    assert restored(nodes, archive).redis.keys() == ["after"], "an orderly stop uploads the last writes"


def test_a_bad_archive_or_time_is_refused_and_nothing_is_restored(nodes: Nodes, archive: Path, tmp_path: Path) -> None:
    node = archiving(nodes, archive)
    for number in range(3):
        node.redis.set("key", number)
        node.wait_archived()
    node.stop()
    new = nodes.init("us-east")
    for outside in ("2001-01-01 00:00:00", "2999-01-01T00:00:00Z"):
        assert "is outside the archive of us-east, which covers" in new.refuses_restore("--from", archive, "--to-time", outside)
    assert "must be a date and a time" in new.refuses_restore("--from", archive, "--to-time", "yesterday")
    assert "is not an archive" in new.refuses_restore("--from", tmp_path / "nothing", "--to-time", utc(moment()))
    assert "--source-region with one of: us-east" in nodes.init("eu-west").refuses_restore("--from", archive)

    log = sorted(archive.glob("*/*/*/log/*"))
    for path, missing in (
        (log[-2], "lacks segment"),
        (max(archive.glob("*/*/*/tables/*")), "is missing"),
        (next(archive.glob("*/*/*/snapshots/*")), "no complete snapshot"),
    ):
        good = path.read_bytes()
        path.write_bytes(good[:20] + bytes([good[20] ^ 1]) + good[21:])
        assert f"{path.name} is corrupt" in new.refuses_restore("--from", archive)
        path.unlink()
        assert missing in new.refuses_restore("--from", archive)
        if path in log:
            assert missing in lightcone("archive", "--from", archive).stderr
        path.write_bytes(good)
    assert new.restore("--from", archive)["keys"] == 1


def test_a_restore_brings_back_services_records_and_reports(nodes: Nodes, archive: Path, tmp_path: Path) -> None:
    def declared(node: Node) -> tuple[object, ...]:
        return node.get("/v1/services")["services"], node.get("/v1/dns/records")["records"]

    node = archiving(nodes, archive)
    node.cli("table", "create", "users")
    node.cli("report", "create", "plans", "--table", "users", "--group-by", "plan", "--one-record-per-person")
    node.cli("route", "create", "shop", "--name", "shop.test", "--endpoint", "us-east=127.0.2.1:443")
    node.cli("route", "record", "add", "shop.test", "TXT", "kept")
    node.redis.set("key", 1)
    node.wait_archived()
    before, at = declared(node), moment()
    assert all(before)
    node.cli("backup", "--region", "us-east", "--to", tmp_path / "backup")
    node.cli("route", "delete", "shop")
    node.redis.set("key", 2)
    node.stop()

    for source, arguments, expected in [
        (tmp_path / "backup", [], before),
        (archive, ["--to-time", utc(at)], ({}, before[1])),
        (archive, ["--to-time", utc(at), "--roll-back", "services"], before),
    ]:
        new = restored(nodes, source, *arguments)
        wait_until(lambda new=new: "plans" in new.cli("report", "list"), "the report is declared")
        wait_until(lambda new=new, expected=expected: declared(new) == expected, f"the cluster has {expected}")
        new.stop()


def test_a_restore_undoes_a_drop_on_an_idle_node(nodes: Nodes, archive: Path) -> None:
    def uploads() -> list[int]:
        return sorted(int(segment.name.split("-")[1]) for segment in archive.glob("**/log/*-*") if "." not in segment.name)

    node = archiving(nodes, archive)
    node.cli("table", "create", "carts")
    wait_until(lambda: time.time() * 1000 > uploads()[-1] + 2500, "the node uploads only now and then")
    at = moment()
    time.sleep(3)
    node.cli("table", "drop", "carts")
    node.stop()
    new = restored(nodes, archive, "--to-time", utc(at))
    wait_until(lambda: "carts" in new.cli("table", "list"), "the table is declared")


def test_an_outage_raises_the_alarm_and_loses_nothing(nodes: Nodes, archive: Path) -> None:
    node = archiving(nodes, archive, "journal_segment_bytes = 1048576\ndirty_bytes_max = 1048576", lag_alarm_s=1)
    archive.rename(away := archive.with_name("away"))
    for number in range(40):
        node.redis.set(f"key:{number}", "x" * 300_000)
    during = moment()
    node.redis.delete("key:0")
    alarm = wait_until(lambda: node.alarms().get("archive-lag"), "the alarm fires")
    assert "No such file or directory" in alarm["text"] and not archive.exists()
    wait_until(lambda: "the archive" in str(node.get("/status")["journal"]), "the journal is kept for the archive")
    away.rename(archive)
    wait_until(lambda: "archive-lag" not in node.alarms(), "the alarm ends")
    assert nodes.init("us-east").restore("--from", archive, "--to-time", utc(during))["keys"] == 40


def test_a_bucket_that_hangs_or_refuses_does_not_affect_writes(nodes: Nodes, tmp_path: Path) -> None:
    (secret := tmp_path / "secret").write_text("test-secret")
    secret.chmod(0o600)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        bucket = {"url": "s3://backups/shop", "endpoint": f"http://127.0.0.1:{silent.getsockname()[1]}"}
        bucket |= {"location": "us-east", "access_key_id": "test", "secret_access_key_file": secret}
        node = nodes.init("us-east").archive_to(**bucket, lag_alarm_s=1).start()
        wait_until(lambda: node.redis.incr("n") and "archive-lag" in node.alarms(), "the alarm fires")
    assert "Connection refused" in nodes.init("us-east").archive_to(**bucket).refuses_restore()
    assert "test-secret" not in node.log.read_text()


def test_an_archive_lacks_the_tables_that_its_location_must_not_have(nodes: Nodes, archive: Path) -> None:
    node = nodes.init("us-east").start()
    node.cli("table", "create", "papers", "--placement", "us-east")
    node.redis.mset({"papers:in-snapshot": 1, "in-snapshot": 1})
    node.stop()
    node.archive_to(url=archive, location="offsite").start().wait_archived(1)
    node.redis.mset({"papers:in-log": 1, "in-log": 1})
    node.stop()
    assert node.timelines()[0]["left_out"] == ["papers"]
    new = nodes.init("us-east")
    assert "stored in offsite does not contain it" in new.refuses_restore("--from", archive)
    # The restore removes nothing here, so it would bring every key that the archive has.
    restore = new.restore("--from", archive, "--may-leave-out", "papers")
    assert (restore["keys"], restore["ledger_left_out"]) == (2, False)


def test_wrong_settings_are_refused(nodes: Nodes) -> None:
    node = nodes.init("us-east")
    good = node.config.read_text()
    for settings, why in (
        ({"url": "/archive"}, "requires location"),
        ({"url": "archive", "location": "us-east"}, "absolute path"),
        ({"url": "gs://bucket", "location": "us-east"}, "must be s3://"),
        ({"url": "s3://", "location": "us-east"}, "must name a bucket"),
        ({"url": "s3://bucket", "location": "us-east"}, "needs credentials"),
        ({"endpoint": "localhost:9000"}, "must be a URL"),
    ):
        node.config.write_text(good)
        assert why in lightcone("config", "check", node.archive_to(**settings).config).stderr


def test_old_snapshots_and_segments_are_deleted(nodes: Nodes, archive: Path) -> None:
    node = archiving(nodes, archive, snapshot_interval_s=1, retain_s=3)
    first = node.timelines()[0]["from_ms"]
    wait_until(lambda: node.redis.incr("n") and node.timelines()[0]["from_ms"] > first + 2000, "pruning")
    count, at = node.redis.get("n"), moment()
    node.redis.incr("n")
    node.stop()
    assert not list(archive.glob("*/*/*/log/000000000000-*"))
    assert restored(nodes, archive, "--to-time", utc(at)).redis.get("n") == count


def test_a_new_timeline_begins_when_the_journal_has_outrun_the_archive(nodes: Nodes, archive: Path) -> None:
    node = archiving(nodes, archive, "journal_segment_bytes = 1048576\njournal_retain_bytes = 2097152\ndirty_bytes_max = 1048576")
    archive.rename(away := archive.with_name("away"))
    lost, keys = moment(), iter(range(10**6))
    wait_until(
        lambda: node.redis.set(f"key:{next(keys)}", "x" * 100_000) and node.get("/status")["journal"]["dropped_bytes"],
        "the journal is truncated",
    )

    def failures() -> float:
        with urlopen(f"{node.url}/metrics") as page:
            return next(float(line.split()[-1]) for line in page if line.startswith(b"lightcone_archive_failures_total"))

    # An upload that has read the entries before the truncation would still deliver them.
    before = failures()
    wait_until(lambda: failures() > before, "the upload in progress has failed")
    away.rename(archive)
    node.wait_archived()
    assert len(node.timelines()) == 2
    assert "is outside the archive" in nodes.init("us-east").refuses_restore("--from", archive, "--to-time", utc(lost))
    assert nodes.init("us-east").restore("--from", archive)["digest"] == node.get("/status")["digest"]


def three_regions(nodes: Nodes, archive: Path, *restore: object) -> list[Node]:
    """Starts a cluster with continuous backup, after restoring every node if there are arguments for that."""
    started: list[Node] = []
    vectors = []
    for region in ("us-east", "eu-west", "ap-northeast"):
        node = nodes.join(started[0], region) if started else nodes.init(region)
        node.archive_to(url=archive, location=region)
        if restore:
            vectors.append(node.restore(*restore)["vector"])
            assert vectors[-1] == vectors[0]
        started.append(node.start())
    return started


def test_every_region_restores_the_same_moment_of_running_transactions(nodes: Nodes, archive: Path) -> None:
    old = three_regions(nodes, archive)
    old[0].cli("table", "create", "accounts", "--writers", "consensus(segment(2))")
    for node in old[:2]:
        node.cli("table", "create", f"only-{node.region}", "--placement", node.region)
        wait_until(lambda node=node: node.redis.set(f"only-{node.region}:1", node.region), "a placed write")
    keys = [f"accounts:{node.region}:1" for node in old]
    wait_until(lambda: old[0].redis.mset(dict.fromkeys(keys, 1000)), "the accounts exist")
    [node.wait_archived() for node in old]
    done, paid = threading.Event(), []

    def pay(number: int) -> None:
        while not done.is_set():
            transfer = old[number].redis.pipeline().decrby(keys[number], 7**number).incrby(keys[number - 1], 7**number)
            try:
                paid.append(transfer.execute())
            except redis.RedisError:
                time.sleep(0.05)

    with ThreadPoolExecutor() as pool:
        try:
            payers = [pool.submit(pay, number) for number in range(3)]
            wait_until(lambda: len(paid) >= 10, "transfers succeed", timeout_s=60)
            at = moment()
            wait_until(lambda: len(paid) >= 20, "more transfers succeed", timeout_s=60)
        finally:
            done.set()
        [payer.result() for payer in payers]
    [node.wait_archived(at, "complete_ms") for node in old]
    [node.stop(is_crash=True) for node in old]

    new = three_regions(nodes, archive, "--to-time", utc(at))
    balances = wait_until(lambda: new[1].redis.mget(keys), "the table serves reads")
    assert sum(map(int, balances)) == 3000 and set(balances) != {"1000"}
    assert wait_until(lambda: new[2].redis.mset(dict.fromkeys(keys, 0)), "no key stays locked")
    assert [node.redis.get(f"only-{node.region}:1") for node in new[:2]] == ["us-east", "eu-west"]
    wait_agreeing(*new)


def test_writes_that_a_failover_discarded_are_not_restored(nodes: Nodes, archive: Path) -> None:
    us, eu, ap = three_regions(nodes, archive)
    # Otherwise us-east and ap-northeast have no majority after their restart.
    for node in (us, ap):
        wait_until(lambda node=node: len(node.get("/status")["control_plane"]["voters"]) == 3, "three nodes vote")
    us.cli("table", "create", "orders", "--writers", "home(eu-west)", "--ack", "local", "--failover", "manual")
    wait_until(lambda: us.redis.set("orders:kept", 1), "a write")
    wait_agreeing(us, eu, ap)
    [node.wait_archived() for node in (us, eu)]
    [node.stop(is_crash=True) for node in (us, ap)]
    assert eu.redis.set("orders:discarded", 1) and eu.redis.set("plain", 1)
    eu.wait_archived(at := moment())
    eu.stop(is_crash=True)
    [node.start() for node in (us, ap)]
    take = ("home", "take", "orders", "--to", "us-east", "--accept-loss", "--at", us.url)
    wait_until(lambda: lightcone(*take).returncode == 0, "a failover")
    wait_until(lambda: us.redis.set("orders:later", 1), "us-east is the primary")
    us.wait_archived()

    # Only the other regions' archives know of the failover.
    early = nodes.init("eu-west")
    assert early.restore("--from", archive, "--to-time", utc(at))["discarded"] == 1
    assert early.start().redis.mget("orders:kept", "orders:discarded", "plain") == ["1", None, "1"]

    eu.start()
    wait_until(lambda: eu.redis.mget("orders:discarded", "orders:later") == [None, "1"], "eu-west has rolled back")
    eu.wait_archived()
    late = nodes.init("eu-west")
    late.restore("--from", archive, "--wait-for", "none")
    assert late.start().redis.mget("orders:discarded", "orders:later") == [None, "1"]
    assert wait_until(lambda: late.redis.incr("orders:n"), "the usual home is the primary") == 1


def test_regions_that_are_restored_from_different_moments_converge(nodes: Nodes, archive: Path) -> None:
    us = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    eu = nodes.join(us, "eu-west").archive_to(url=archive, location="eu-west").start()
    for node in (us, eu):
        node.cli("table", "create", f"only-{node.region}", "--placement", node.region)
    wait_agreeing(us, eu)
    [node.stop() for node in (us, eu)]
    for node in (us, eu):
        node.start().redis.mset({f"only-{node.region}:1": 1, node.region: 1})
        node.wait_archived()
        node.stop()

    new_us = nodes.init("us-east")
    new_us.restore("--from", archive)
    new_eu = nodes.join(new_us.start(), "eu-west")
    new_eu.restore("--from", archive)
    new_eu.start()
    for node in (new_us, new_eu):
        keys = ["us-east", "eu-west", f"only-{node.region}:1"]
        wait_until(lambda node=node, keys=keys: node.redis.mget(keys) == ["1"] * 3, f"{node.region} has every write")
    wait_agreeing(new_us, new_eu)


def test_the_longer_log_of_a_node_that_was_cut_off_is_not_preferred(nodes: Nodes, archive: Path) -> None:
    first = archiving(nodes, archive)
    cut_off = nodes.join(first, "us-east").archive_to(url=archive, location="us-east").start()
    wait_until(lambda: {it["node"] for it in first.timelines()} == {1, 2}, "both nodes archive")
    cut_off.redis.set("shared", 1)
    wait_agreeing(first, cut_off)
    cut_off.stop()
    for _ in range(20):
        first.redis.incr("later")
    during = moment()
    first.stop()
    cut_off.start().redis.set("alone", 1)
    cut_off.wait_archived(after := moment())
    cut_off.stop()
    for at in (during, after):
        assert restored(nodes, archive, "--to-time", utc(at)).redis.get("later") == "20"
    new = nodes.init("us-east")
    assert "--source-timeline" in lightcone("restore", "--config", new.config, "--from", archive).stderr
    assert new.start().redis.get("later") == "20"
    further = nodes.join(new, "us-east")
    further.restore("--from", archive, "--source-timeline", "us-east.2")
    further.start()
    wait_until(lambda: new.redis.mget("later", "alone") == ["20", "1"], "the logs are merged")


def test_a_restore_is_repeated_after_a_crash_at_its_start_or_end(nodes: Nodes, archive: Path) -> None:
    old, new = archiving(nodes, archive), nodes.init("us-east")
    # Otherwise the restored node would begin a cluster even without the marker from `cluster init`.
    nodes.join(old, "us-east").start()
    old.redis.set("key", 1)
    old.stop()
    (draft := new.data.with_suffix(".draft")).mkdir()
    (draft / "photo").touch()
    assert "was not created by a restore" in new.refuses_restore("--from", archive)
    (draft / "photo").unlink()
    new.restore("--from", archive)
    new.data.rename(draft)
    new.restore("--from", archive)
    assert new.start().redis.incr("key") == 2 and not draft.exists()
