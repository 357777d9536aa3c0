"""Backups of shards: one archive across a split, and the restore of all shards or of one."""

import json
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import redis
from harness import wait_until
from restoring import Node, Nodes, lightcone, moment, utc

LOWER, UPPER = "0-8191", "8192-16383"


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    (tmp_path / "archive").mkdir()
    return tmp_path / "archive"


def eventually(node: Node, *arguments: object) -> None:
    wait_until(lambda: lightcone(*arguments, "--at", node.url).returncode == 0, " ".join(map(str, arguments)))


def split(node: Node) -> None:
    for step in ("enable", "split"):
        eventually(node, "shard", step)


def listing(archive: Path) -> Any:
    return json.loads(lightcone("restore-points", "--from", archive, "--json").stdout or '{"timelines": [], "periods": []}')


def wait_covered(archive: Path) -> int:
    """Returns a time after all writes so far, at which the archive has every slot."""
    now = moment()
    periods = wait_until(lambda: [it for it in listing(archive)["periods"] if it["end_ms"] >= now], "all slots are archived")
    return max(now, periods[0]["start_ms"])


@pytest.mark.short
def test_both_halves_are_restored_from_one_archive(nodes: Nodes, archive: Path) -> None:
    first = nodes.init("us-east").archive_to(url=archive, location="us-east").start()
    second = nodes.join(first, "us-east").archive_to(url=archive, location="us-east").start()
    keys = [f"key:{number}" for number in range(600)]
    first.redis.mset(dict.fromkeys(keys[:500], "old"))
    wait_until(lambda: second.redis.dbsize() == 500, "the keys are replicated")
    before = wait_covered(archive)
    split(first)
    for key in keys[500:]:
        first.redis.set(key, "new")
    after = wait_covered(archive)
    first.stop()
    second.stop()

    whole = nodes.init("us-east")
    for time in ([], ["--to-time", utc(after)]):
        assert nodes.init("us-east").restore("--from", archive, *time)["shards"][1] == {"number": 1, "slots": UPPER}
    assert whole.restore("--from", archive, "--to-time", utc(before))["keys"] == 500

    lower = nodes.init("us-east").as_shard(0, LOWER)
    upper = nodes.init("us-east", "--shard-of", str(lower.directory)).as_shard(1, UPPER, lower)
    assert "all slots" in lower.refuses_restore("--from", archive, "--to-time", utc(before))
    for node in (lower, upper):
        node.restore("--from", archive, "--to-time", utc(after))
    with pytest.raises(redis.RedisError, match="newest tables and users"):
        lower.start().redis.get("bar")
    upper.start()
    assert sorted(wait_until(lambda: lower.redis.keys(), "every slot has an owner")) == sorted(keys)


def test_the_first_node_of_a_shard_lists_its_alarms_before_it_knows_any_shard(nodes: Nodes) -> None:
    node = nodes.init("us-east").as_shard(0, LOWER)
    with ThreadPoolExecutor(1) as pool:
        starting, is_listening = pool.submit(node.start), False
        # Without a pause, because the node knows its shard a few milliseconds after it begins to listen.
        while not is_listening and not starting.done():
            with socket.socket() as probe:
                is_listening = probe.connect_ex(("127.0.0.1", urlsplit(node.url).port)) == 0
        assert "alarms" in node.get("/v1/alarms")
        starting.result()


def test_nodes_with_one_id_in_two_shards_prune_only_their_own_timelines(nodes: Nodes, archive: Path) -> None:
    settings = {"url": archive, "location": "us-east", "snapshot_interval_s": 1, "retain_s": 2}
    first = nodes.init("us-east").archive_to(**settings).start()
    second = nodes.join(first, "us-east")
    shutil.copy(first.directory / "authority.key", second.directory)
    second.config.write_text(second.config.read_text().replace("[link]\n", '[link]\nauthority_key_file = "authority.key"\n'))
    second.start()
    first.wait_archived(1)
    split(first)
    lower, upper = (nodes.join(inviter, "us-east").archive_to(**settings).start() for inviter in (first, second))

    def starts(node: int) -> dict[int | None, int]:
        return {it["shard"]: it["from_ms"] for it in listing(archive)["timelines"] if it["node"] == node}

    wait_until(lambda: starts(3).keys() == {0, 1}, "both nodes 3 have a timeline")
    upper.stop()
    stopped = moment()
    wait_until(lambda: starts(3).get(0, 0) > stopped, "the other node 3 has pruned everything from before the stop")
    # A listing fails now and then while the nodes prune, but a deleted timeline would never return.
    wait_until(lambda: 1 in starts(3), "the stopped node keeps its timeline")
    wait_until(lambda: starts(1).keys() == {0}, "node 1 has pruned its timeline from before the split")
    assert lower.get("/status")["archive"]["error"] is None


@pytest.mark.parametrize("has_backup", [True, False])
def test_a_new_shard_0_adopts_the_definitions_of_the_others(nodes: Nodes, tmp_path: Path, has_backup: bool) -> None:
    us = nodes.init("us-east").start()
    eu, us_upper, eu_upper = (nodes.join(us, region).start() for region in ("eu-west", "us-east", "eu-west"))
    us.cli("table", "create", "patients")
    us.cli("user", "set", "bob", "on >bob +@all ~*")
    split(us)
    eventually(us, "backup", "--region", "us-east", "--to", tmp_path / "backup")
    us.cli("user", "set", "bob", "off")
    eventually(us, "table", "alter", "patients", "--placement", "eu-west")
    eventually(us, "table", "create", "newer")
    wait_until(lambda: eu_upper.redis.set("patients:{foo}", "private"), "shard 1 takes writes")
    us.stop(is_crash=True)
    eu.stop(is_crash=True)

    new = nodes.init("us-east", "--shard-of", str(us.directory)).as_shard(0, LOWER, us_upper)
    if has_backup:
        new.restore("--from", tmp_path / "backup" / "shard-0")
    new.start()
    if has_backup:
        with pytest.raises(redis.RedisError, match="newest tables and users"):
            new.redis.set("patients:{bar}", "must not be stored in us-east")
    nodes.join(new, "eu-west").start()
    wait_until(lambda: new.get("/v1/tables/patients")["policy"]["placement"] == ["eu-west"], "shard 0 adopts")
    eventually(new, "user", "set", "ann", "on >ann +@all ~*")
    for node in (new, us_upper):
        assert node.get("/v1/tables/newer") and node.get("/v1/tables/patients")["policy"]["placement"] == ["eu-west"]
        assert redis.Redis(port=node.port, username="ann", password="ann").ping()
        with pytest.raises(redis.AuthenticationError):
            redis.Redis(port=node.port, username="bob", password="bob", retry=None).ping()
    assert eu_upper.redis.get("patients:{foo}") == "private"


def feed(node: Node, *options: str) -> tuple[list[Any], str]:
    """The events of the table `default` in the node's shard, and the error."""
    done = lightcone("changes", "default", *options, "--at", node.url)
    return [json.loads(line) for line in done.stdout.splitlines()], done.stderr


@pytest.mark.parametrize("has_backup", [pytest.param(True, marks=pytest.mark.short), False])
def test_clients_of_a_replaced_shard_learn_of_its_lost_writes(nodes: Nodes, tmp_path: Path, has_backup: bool) -> None:
    lower = nodes.init("us-east").start()
    upper = nodes.join(lower, "us-east").start()
    split(lower)
    wait_until(lambda: lower.redis.set("{foo}kept", 1), "shard 1 takes writes")
    eventually(lower, "backup", "--region", "us-east", "--to", tmp_path / "backup")
    client = redis.Redis(port=lower.port, single_connection_client=True)
    client.set("{foo}lost", 1)
    cursors = [feed(node, "--shard", shard, "--snapshot")[0][-1]["cursor"] for node, shard in ((lower, "0"), (upper, "1"))]
    upper.stop(is_crash=True)

    new = nodes.init("us-east", "--shard-of", str(lower.directory)).as_shard(1, UPPER, lower)
    if has_backup:
        new.restore("--from", tmp_path / "backup" / "shard-1")
    new.start()
    eventually(lower, "user", "set", "ann", "on >ann +@all ~*")
    wait_until(lambda: client.exists("{foo}lost") == 0, "a client that has seen the lost write reads again")
    assert "before a restore" in feed(new, "--shard", "1", "--cursor", cursors[1])[1]
    client.set("{bar}later", 1)
    assert "{bar}later" in str(feed(lower, "--shard", "0", "--cursor", cursors[0])[0])


@pytest.mark.parametrize(("lost", "slots", "key"), [(0, LOWER, "bar"), (1, UPPER, "foo")])
def test_a_restored_shard_opens_only_with_all_erasures(nodes: Nodes, tmp_path: Path, lost: int, slots: str, key: str) -> None:
    first = nodes.init("us-east").start()
    shards = [first, nodes.join(first, "us-east").start()]
    first.redis.mset({key: "private", f"{{{key}}}kept": 1})
    split(first)
    eventually(first, "backup", "--region", "us-east", "--to", tmp_path / "backup")
    first.cli("erase", key, "--now")
    shards[lost].stop(is_crash=True)
    survivor = shards[1 - lost]

    def restored(*options: object) -> Node:
        node = nodes.init("us-east", "--shard-of", str(first.directory)).as_shard(lost, slots, survivor)
        node.restore("--from", tmp_path / "backup" / f"shard-{lost}", *options)
        return node.start()

    unaware = restored()
    wait_until(lambda: "--erasures FILE" in str(lightcone("shard", "list", "--at", unaware.url)), "the shard says why")
    with pytest.raises(redis.RedisError, match="shard list"):
        unaware.redis.get(key)
    unaware.stop(is_crash=True)
    (tmp_path / "erasures").write_text(survivor.cli("erase", "export"))
    aware = restored("--erasures", tmp_path / "erasures")
    assert wait_until(lambda: survivor.redis.mget(key, f"{{{key}}}kept"), "the shard opens") == [None, "1"]

    second = nodes.join(aware, "us-east").as_shard(lost, slots, survivor)
    second.restore("--from", tmp_path / "backup" / f"shard-{lost}")
    second.spawn()
    wait_until(lambda: "--erasures FILE" in second.log.read_text(), "the shard rejects the second node")
    with pytest.raises(redis.RedisError, match="lightcone alarms|--erasures FILE"):
        second.redis.get(key)
    second.stop(is_crash=True)
    shutil.rmtree(second.data)
    second.restore("--from", tmp_path / "backup" / f"shard-{lost}", "--erasures", tmp_path / "erasures")
    for node in (second.start(), aware):
        assert wait_until(lambda it=node: it.redis.mget(key, f"{{{key}}}kept"), "the node serves") == [None, "1"]


def test_a_restored_cluster_can_be_split(nodes: Nodes, tmp_path: Path) -> None:
    old = nodes.init("us-east").start()
    old.redis.mset({"foo": 1, "bar": 2})
    old.cli("backup", "--region", "us-east", "--to", tmp_path / "backup")
    first = nodes.init("us-east")
    first.restore("--from", tmp_path / "backup")
    second = nodes.join(first.start(), "us-east").start()
    split(first)
    eventually(first, "table", "create", "later")
    assert second.get("/v1/tables/later") and second.redis.mget("foo", "bar") == ["1", "2"]
