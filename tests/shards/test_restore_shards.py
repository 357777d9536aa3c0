"""One `lightcone restore` for all shards, and `lightcone shard restore` for a lost one."""

import hashlib
import json
import secrets
import shutil
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import freeze, wait_until
from restoring import Node, Nodes, holds, lightcone, moment, running_nodes, utc
from splitting import Writer, wait_for_progress

US, EU, AP = "us-east", "eu-west", "ap-south"
KEYS = [f"key:{number}" for number in range(300)]
# In the lower and in the upper half of the slots.
ACCOUNTS = ["bank:{bar}", "bank:{foo}"]


def archiving(node: Node, archive: Path) -> Node:
    archive.mkdir(exist_ok=True)
    return node.archive_to(url=archive, location=node.region)


def add_spares(nodes: Nodes, first: Node, archive: Path | None, *regions: str) -> list[Node]:
    spares = [nodes.join(first, region, "--spare") for region in regions]
    return start_spares([archiving(spare, archive) if archive else spare for spare in spares])


def start_spares(spares: list[Node]) -> list[Node]:
    for spare in spares:
        spare.spawn()
    wait_until(lambda: all("this spare waits" in spare.log.read_text() for spare in spares), "the spares start")
    return spares


def two_shards(nodes: Nodes, archive: Path, *regions: str) -> tuple[list[Node], list[Node]]:
    first = archiving(nodes.init(US), archive).start()
    lower = [first, *(archiving(nodes.join(first, region), archive).start() for region in regions)]
    upper = add_spares(nodes, first, archive, US, *regions)
    first.cli("shard", "add")
    covered(archive, US, *regions)
    return lower, upper


def periods(archive: Path) -> list[Any]:
    return json.loads(lightcone("archive", "--from", archive, "--json").stdout or '{"periods": []}')["periods"]


def covered(archive: Path, *regions: str) -> int:
    """Returns the present time once these regions have archived all shards beyond it."""
    now = moment()
    wait_until(lambda: {it["region"] for it in periods(archive) if it["end_ms"] >= now} >= {US, *regions}, "archived")
    return now


def destroy(nodes: Nodes) -> None:
    for node in nodes.all:
        node.stop(is_crash=True)


def wait_restored(first: Node) -> None:
    def is_done() -> bool:
        if (operation := first.get("/v1/shards/growth")["operation"])["state"] != "done":
            raise OSError(operation)
        return True

    wait_until(is_done, "the restore ends", timeout_s=120)


def restore(nodes: Nodes, archive: Path, *options: object) -> tuple[Node, Any]:
    first = archiving(nodes.init(US), archive)
    plan = first.restore(*options)
    first.start()
    if "spares" in plan:
        for command in ("GET bar", "DBSIZE"):
            with pytest.raises(redis.RedisError, match="shard list"):
                first.redis.execute_command(*command.split())
        add_spares(nodes, first, archive, *plan["spares"])
        wait_restored(first)
    return first, plan


def write(node: Node, value: str) -> None:
    pipeline = node.redis.pipeline(transaction=False)
    for key in KEYS:
        pipeline.set(key, value)
    pipeline.execute()


def assert_keys(node: Node, value: str) -> None:
    assert wait_until(lambda: node.redis.mget(KEYS), "all shards serve") == [value] * len(KEYS)
    assert node.redis.dbsize() == len(KEYS)


def slots(node: Node) -> dict[int, str]:
    return {it["shard"]: it["slots"] for it in node.get("/v1/shards")["shards"]}


@pytest.mark.short
def test_a_lost_shard_is_restored_and_then_the_whole_cluster(nodes: Nodes, tmp_path: Path) -> None:
    [first], [lost] = two_shards(nodes, archive := tmp_path / "archive")
    write(first, "old")
    first.redis.set("foo", "private")
    first.cli("erase", "foo", "--now")
    covered(archive)
    command = ("shard", "restore", 1, "--nodes-are-gone", "--at", first.url)
    assert "still runs" in lightcone(*command).stderr
    lost.stop(is_crash=True)
    assert f"more spares: 1 in {US}" in lightcone(*command).stderr
    [successor] = add_spares(nodes, first, archive, US)
    first.cli(*command[:-2])
    assert_keys(first, "old")

    lost.spawn()
    wait_until(lambda: "restored on other nodes" in lost.log.read_text(), "the old node learns of its successor")
    with pytest.raises(redis.RedisError, match="shard list"):
        lost.redis.set("foo", "unseen")
    write(first, "new")
    covered(archive)
    # The old node's log ends after that of its successor.
    successor.stop(is_crash=True)
    late = moment()
    wait_until(lambda: {it["shard"] for it in first.timelines() if it["until_ms"] > late} == {0, 1}, "both nodes upload")
    old, new = sorted(archive.glob("*/shard-1.*/*"))
    destroy(nodes)
    assert_keys(restore(nodes, archive)[0], "new")
    alone = nodes.init(US).as_shard(1, "8192-16383", first)
    assert "nothing was restored" in alone.refuses_restore("--from", archive, "--to-time", utc(late))
    # Only another region has archived the successor.
    for folder in new.glob("*/slots"):
        shutil.rmtree(folder)
    new.rename(new.with_name(f"{EU}.1"))
    options = ("--from", archive, "--source-cluster", old.parents[1].name)
    assert "later writes" in alone.refuses_restore(*options)
    # The moved objects cannot be read, like those of a region whose key is missing here.
    options += ("--source-timeline", old.parent.name)
    assert "may have later users" in alone.refuses_restore(*options)
    alone.restore(*options, "--ignore-unreadable")


def test_every_layout_is_restored_also_in_the_middle_of_a_move(nodes: Nodes, tmp_path: Path) -> None:
    [first], _ = two_shards(nodes, archive := tmp_path / "archive")
    add_spares(nodes, first, archive, US)
    first.cli("shard", "add")
    covered(archive)
    write(first, "three")
    before, gaps = slots(first), len(periods(archive))
    first.cli("shard", "move", "--slots", "9000-12999", "--to", 0)
    moved_ms = max(int(path.name[:13]) for path in archive.glob("**/slots/*"))
    states = [(moved_ms - 1, before, "three"), (moved_ms, slots(first), "three")]
    for number in sorted(before)[1:]:
        first.cli("shard", "remove", number)
        write(first, f"without {number}")
        states.append((covered(archive), slots(first), f"without {number}"))
    assert len(periods(archive)) == gaps
    write(first, "too late")
    for ms, layout, value in states:
        destroy(nodes)
        restored, _ = restore(nodes, archive, "--to-time", utc(ms))
        assert slots(restored) == layout
        assert_keys(restored, value)
    assert "does not cover all shards" in nodes.init(US).refuses_restore("--from", archive, "--to-time", utc(10**12))


def test_restricted_tables_come_from_their_region_and_a_restored_cluster_is_restored_again(nodes: Nodes, tmp_path: Path) -> None:
    [first, eu], _ = two_shards(nodes, archive := tmp_path / "archive", EU)
    first.cli("table", "create", "patients", "--placement", EU)
    keys = ["patients:{bar}", "patients:{foo}"]
    for key in keys:
        wait_until(lambda key=key: eu.redis.set(key, "diagnosis"), "the table takes writes")
    covered(archive, EU)
    for _ in range(2):
        at = covered(archive, EU)
        destroy(nodes)
        first, plan = restore(nodes, archive, "--to-time", utc(at))
        assert sorted(plan["spares"]) == [EU, EU, US]
        eu = next(node for node in nodes.all[-3:] if node.region == EU)
        assert wait_until(lambda eu=eu: eu.redis.mget(keys), "the table is readable") == ["diagnosis"] * 2
        covered(archive, EU)
    for node in nodes.all[-3:]:
        if node.get("/v1/shards")["own"] == 1:
            node.stop(is_crash=True)
    eu, _ = add_spares(nodes, first, None, EU, US)
    first.cli("shard", "restore", 1, "--nodes-are-gone")
    assert wait_until(lambda: eu.redis.mget(keys), "the table is readable") == ["diagnosis"] * 2
    destroy(nodes)
    assert not any(holds(node.data, "diagnosis") for node in nodes.all if node.region == US)
    for folder in archive.glob(f"*/shard-1.*/{EU}.*"):
        shutil.rmtree(folder)
    assert "table patients is placed in" in nodes.init(US).refuses_restore("--from", archive, "--to-time", utc(at))


def test_a_restored_shard_0_continues_in_the_archive_of_its_cluster(nodes: Nodes, tmp_path: Path) -> None:
    [lost], [survivor] = two_shards(nodes, archive := tmp_path / "archive")
    write(lost, "old")
    covered(archive)
    lost.stop(is_crash=True)
    new = archiving(nodes.init(US, "--shard-of", str(lost.directory)), archive).as_shard(0, slots(survivor)[0], survivor)
    new.restore()
    assert_keys(new.start(), "old")
    covered(archive)
    assert len({it["cluster"] for it in periods(archive)}) == 1


@pytest.mark.parametrize("slots_moved", ["0-3999", "9000-12999"])
def test_a_shard_that_is_lost_before_it_has_archived_a_move_loses_no_slot(nodes: Nodes, tmp_path: Path, slots_moved: str) -> None:
    [first], [lost] = two_shards(nodes, archive := tmp_path / "archive")
    write(first, "old")
    covered(archive)
    lost.stop()
    lost.config.write_text(lost.config.read_text().replace("interval_ms = 100", "interval_ms = 60000\nlag_alarm_s = 120"))
    lost.start()
    wait_until(lambda: lightcone("shard", "list", "--at", first.url).returncode == 0, "the shard is back")
    before = slots(first)[0]
    first.cli("shard", "move", "--slots", slots_moved, "--to", int(slots_moved.startswith("0")), "--no-wait")
    wait_until(lambda: slots(first)[0] != before, "the move is committed")
    lost.stop(is_crash=True)
    # The same machine comes back with an empty disk.
    shutil.rmtree(lost.directory)
    nodes.all.pop().log.unlink()
    add_spares(nodes, first, archive, US)
    first.cli("shard", "restore", 1, "--nodes-are-gone")
    assert_keys(first, "old")


def test_a_region_that_was_down_at_the_time_copies_its_records(nodes: Nodes, tmp_path: Path) -> None:
    lower, upper = two_shards(nodes, archive := tmp_path / "archive", EU)
    for node in (lower[1], upper[1]):
        node.stop(is_crash=True)
    write(lower[0], "unreplicated")
    at = covered(archive)
    destroy(nodes)
    restore(nodes, archive, "--to-time", utc(at))
    assert_keys(next(node for node in nodes.all[-3:] if node.region == EU), "unreplicated")


def transfer(node: Node) -> None:
    node.redis.pipeline().decr(ACCOUNTS[0]).incr(ACCOUNTS[1]).execute()


@pytest.fixture(scope="module")
def bank(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, int, int]:
    """An archive, a time during transfers between two shards, and a time after them."""
    with running_nodes(tmp_path_factory.mktemp("bank")) as nodes:
        [first, *_], _ = two_shards(nodes, archive := nodes.directory / "archive", EU, AP)
        first.cli("table", "create", "bank", "--writers", f"consensus({US})")
        writer = Writer(lambda _: transfer(first), pause_s=0)
        wait_for_progress([writer], 20)
        during = covered(archive)
        wait_for_progress([writer], 20)
        writer.stop()
        after = covered(archive, EU, AP)
    return archive, during, after


def lose_entries(archive: Path, shard: int, from_ms: int, until_ms: int) -> None:
    """Makes a shard's logs those of nodes that have received nothing from a time on, and have kept uploading."""
    for log in archive.glob(f"*/shard-{shard}.*/*/*/log"):
        last, *later = sorted(path for path in log.glob("[0-9]*[0-9]") if int(path.name[13:26]) >= from_ms)
        renamed, content = last.with_name(f"{last.name[:13]}{until_ms}"), last.read_bytes()[:-32]
        for path in [last, *later]:
            path.unlink()
        renamed.write_bytes(content + hashlib.sha256(str(renamed.relative_to(archive)).encode() + content).digest())


@pytest.mark.parametrize("incomplete", [None, 0, 1])
def test_no_transfer_is_divided(bank: tuple[Path, int, int], nodes: Nodes, tmp_path: Path, incomplete: int | None) -> None:
    original, at, after = bank
    archive = shutil.copytree(original, tmp_path / "archive")
    if incomplete is not None:
        lose_entries(archive, incomplete, at, after)
        alone = nodes.init(US)
        alone.as_shard(incomplete, ["0-8191", "8192-16383"][incomplete], alone)
        assert "lacks part of the transaction" in lightcone("restore", "--config", alone.config, "--from", archive).stderr
        at = after
    first, plan = restore(nodes, archive, "--to-time", utc(at))
    assert (plan["time_ms"] < at) == (incomplete is not None)
    paid, received = map(int, wait_until(lambda: first.redis.mget(ACCOUNTS), "the locks are released"))
    assert -paid == received >= 20
    transfer(first)
    assert first.redis.get(ACCOUNTS[1]) == str(received + 1)


def test_the_restore_of_one_shard_refuses_to_divide_transfers(nodes: Nodes, tmp_path: Path) -> None:
    [first, *_], upper = two_shards(nodes, archive := tmp_path / "archive", EU, AP)
    first.cli("table", "create", "bank", "--writers", f"consensus({US})")
    add_spares(nodes, first, archive, US, EU, AP)
    writer = Writer(lambda _: transfer(first), pause_s=0)
    wait_for_progress([writer], 20)
    during = covered(archive, EU, AP)
    wait_for_progress([writer], 20)
    writer.stop()
    after = covered(archive, EU, AP)
    for node in upper:
        node.stop(is_crash=True)
    command = ("shard", "restore", 1, "--nodes-are-gone", "--dry-run", "--at", first.url)
    assert "transactions" not in wait_until(lambda: (it := lightcone(*command)).stdout and [it.stderr], "a plan")[0]
    lose_entries(archive, 1, during, after)
    refused = lightcone(*(word for word in command if word != "--dry-run"))
    assert refused.returncode and "this restore divides transactions" in refused.stderr
    allowed = lightcone(*command, "--allow-partial-transactions")
    assert allowed.returncode == 0 and "warning: this restore divides transactions" in allowed.stderr
    alone = nodes.init(US, "--shard-of", str(first.directory)).as_shard(1, "8192-16383", first)
    refused = lightcone("restore", "--config", archiving(alone, archive).config)
    assert refused.returncode and "lacks part of the transaction" in refused.stderr
    alone.restore("--allow-partial-transactions")


def test_a_one_time_backup_divides_no_transfer(nodes: Nodes, tmp_path: Path) -> None:
    [first, *_], _ = two_shards(nodes, tmp_path / "archive", EU, AP)
    first.cli("table", "create", "bank", "--writers", f"consensus({US})")
    writer, layout = Writer(lambda _: transfer(first), pause_s=0), slots(first)
    wait_for_progress([writer], 20)
    command = ("backup", "--region", US, "--to", tmp_path / "backup", "--json", "--at", first.url)
    taken = json.loads(wait_until(lambda: lightcone(*command).stdout, "the backup is taken"))["shards"]
    writer.stop()
    assert taken[0]["run"] == taken[1]["run"]
    destroy(nodes)
    lower = nodes.init(US).as_shard(0, layout[0])
    upper = nodes.init(US, "--shard-of", str(lower.directory)).as_shard(1, layout[1], lower)
    for number, node in enumerate((lower, upper)):
        node.restore("--from", tmp_path / "backup" / f"shard-{number}", "--wait-for", "none")
        node.start()
    for node in (lower, upper):
        for region in (EU, AP):
            nodes.join(node, region).start()
    paid, received = map(int, wait_until(lambda: lower.redis.mget(ACCOUNTS), "the locks are released"))
    assert -paid == received >= 20


def test_a_one_time_backup_needs_the_latest_transactions_but_not_every_region(nodes: Nodes, tmp_path: Path) -> None:
    [first, *_], upper = two_shards(nodes, tmp_path / "archive", EU, AP)
    first.cli("table", "create", "bank", "--writers", f"consensus({EU})")
    wait_until(lambda: first.redis.mset(dict.fromkeys(ACCOUNTS, 0)), "the table takes writes")
    command = ("backup", "--region", US, "--to", backup := tmp_path / "backup", "--allow-stale", "--at", first.url)
    upper[2].stop(is_crash=True)
    wait_until(lambda: lightcone(*command).returncode == 0, "the backup is taken")
    freeze(upper[1].process.pid)
    assert "lags behind a primary" in lightcone(*command).stderr
    assert not list(backup.glob("*/0002"))

    def warnings() -> str:
        return lightcone("restore", "--config", nodes.init(US).as_shard(0, "0-8191").config, "--from", backup / "shard-0").stderr

    assert "can be divided" not in warnings()
    # As after a crash between the completions of the two shards.
    (backup / "shard-1/0001").rename(backup / "shard-1/0001.draft")
    assert "nothing was restored: not all shards" in warnings()


def test_a_missing_archive_uses_no_spare(nodes: Nodes, tmp_path: Path) -> None:
    [first], [lost] = two_shards(nodes, archive := tmp_path / "archive")
    lost.stop(is_crash=True)
    for folder in archive.glob("*/shard-1.*"):
        shutil.rmtree(folder)
    add_spares(nodes, first, archive, US)
    assert "finds no archive" in lightcone("shard", "restore", 1, "--nodes-are-gone", "--at", first.url).stderr
    assert [spare["state"] for spare in first.get("/v1/shards/growth")["spares"]] == ["idle"]


def test_no_shard_is_restored_from_a_node_that_was_cut_off(nodes: Nodes, tmp_path: Path) -> None:
    lower, upper = two_shards(nodes, archive := tmp_path / "archive", US)
    wait_until(lambda: len({it["node"] for it in lower[0].timelines() if it["shard"] is not None}) == 4, "all archive")
    for node in (lower[1], upper[1]):
        node.stop()
    wait_until(lambda: write(lower[0], "later") or True, "both shards take writes")
    for node in (lower[0], upper[0]):
        node.stop()
    for node in (lower[1], upper[1]):
        node.spawn()
    covered(archive)
    destroy(nodes)
    assert_keys(restore(nodes, archive)[0], "later")


def test_the_timelines_of_replaced_and_removed_shards_expire(nodes: Nodes, tmp_path: Path) -> None:
    [first], [lost] = two_shards(nodes, archive := tmp_path / "archive")
    first.stop()
    first.config.write_text(first.config.read_text() + "snapshot_interval_s = 1\nretain_s = 2\n")
    first.start()
    wait_until(lambda: write(first, "old") or True, "both shards take writes")
    covered(archive)
    lost.stop(is_crash=True)
    lost_ms, [folder] = moment(), archive.glob("*/shard-1.*")
    wait_until(lambda: any(it["from_ms"] > lost_ms + 2000 for it in first.timelines()), "the retention has passed")
    [successor] = add_spares(nodes, first, archive, US)
    first.cli("shard", "restore", 1, "--nodes-are-gone")
    wait_until(lambda: not list(folder.glob("*/*")), "the replaced shard is pruned")
    first.cli("shard", "remove", 1)
    successor.stop()
    wait_until(lambda: not list(archive.glob("*/shard-1.*/*/*")), "the removed shard is pruned")
    assert not list(archive.glob(f"*/{US}.*/*")), "the timelines from before the split are pruned"
    destroy(nodes)
    assert_keys(restore(nodes, archive)[0], "old")


def test_a_cancelled_restore_names_the_spares_that_run_as_nodes(nodes: Nodes, tmp_path: Path) -> None:
    [first, _], upper = two_shards(nodes, archive := tmp_path / "archive", EU)
    write(first, "old")
    covered(archive, EU)
    for node in upper:
        node.stop(is_crash=True)
    founder, blocked = add_spares(nodes, first, archive, EU, US)
    (blocked.data / "obstacle").mkdir(parents=True)
    first.cli("shard", "restore", 1, "--nodes-are-gone", "--no-wait")
    wait_until(lambda: "cannot restore" in blocked.log.read_text(), "the second spare tries to restore")
    done = lightcone("shard", "cancel", "--at", first.url)
    assert done.returncode != 0 and f"directories: 127.0.0.1:{founder.port + 2}\n" in done.stderr
    founder.stop()
    add_spares(nodes, first, archive, EU, US)
    # The first spare may have begun a later timeline, which only its region has.
    first.cli("shard", "restore", 1, "--nodes-are-gone", "--source-regions", EU)
    assert_keys(first, "old")


def test_encrypted_shards_are_restored_from_an_encrypted_archive(nodes: Nodes, tmp_path: Path) -> None:
    archive, secret = tmp_path / "archive", secrets.token_hex(8)

    def encrypted(node: Node) -> Node:
        """Each region has its own key."""
        if not (key := tmp_path / f"{node.region}.key").exists():
            key.touch(mode=0o600)
            key.write_text(secrets.token_hex(32))
        node.config.write_text(f'{node.config.read_text()}\n[encryption]\nprovider = "file"\nkey_file = "{key}"\n')
        return archiving(node, archive)

    def spares(*regions: str) -> list[Node]:
        return start_spares([encrypted(nodes.join(first, region, "--spare")) for region in regions])

    def write_and_archive(value: str) -> None:
        write(first, value)
        now = moment()
        for node in (first, eu):
            wait_until(lambda node=node: {0, 1} <= {it["shard"] for it in node.timelines() if it["until_ms"] > now}, "archived")

    first = encrypted(nodes.init(US)).start()
    eu = encrypted(nodes.join(first, EU)).start()
    upper = spares(US, EU)
    first.cli("shard", "add")
    write_and_archive(secret)
    for node in upper:
        node.stop(is_crash=True)
    spares(US, EU)
    first.cli("shard", "restore", 1, "--nodes-are-gone")
    assert_keys(first, secret)

    write_and_archive(secret * 2)
    destroy(nodes)
    assert "key" in nodes.init(US).refuses_restore("--from", archive)
    first = encrypted(nodes.init(US))
    plan = first.restore()
    first.start()
    others = spares(*plan["spares"])
    wait_restored(first)
    for node in others:
        assert_keys(node, secret * 2)
        assert "copies its records" not in node.log.read_text()
    destroy(nodes)
    assert not holds(tmp_path, secret) and not holds(archive, "LCARCH")
