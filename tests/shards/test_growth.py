"""Spares become shards, slots are rebalanced and shards are removed, each with one command."""

import json
import shutil
import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Cluster, Node, wait_until
from spares import Spare, growth, slot_counts, wait_for_operation, with_spares
from splitting import Writer, read_all, wait_for_progress

KEYS = [f"key:{number}" for number in range(300)]
NewSpare = Callable[..., Spare]


@pytest.fixture
def first(new_node: Callable[..., Node]) -> Node:
    return new_node(keys="active-active")


@pytest.fixture
def new_spare(first: Node) -> Iterator[NewSpare]:
    ports = count(first.port + 150, 3)
    with ExitStack() as stack:

        def create(region: str = "us-east", *options: str, inviter: Node = first) -> Spare:
            spare = Spare(inviter, next(ports), region, options)
            stack.callback(spare.stop)
            return spare

        yield create


def shard(at: Node | Cluster, *arguments: str) -> Any:
    done = at.run("shard", *arguments, "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def refusal(at: Node | Cluster, *arguments: str) -> str:
    before = growth(at)["operation"], slot_counts(at)
    done = at.run("shard", *arguments)
    assert done.returncode != 0 and (growth(at)["operation"], slot_counts(at)) == before, done.stdout
    return done.stderr


def fill(client: Any) -> None:
    pipeline = client.pipeline(transaction=False)
    for key in KEYS:
        pipeline.set(key, key)
    assert all(pipeline.execute())


def wait_for_slots(at: Node | Cluster, expected: dict[int, int]) -> None:
    wait_until(lambda: slot_counts(at) == expected, f"the shards have {expected} slots", timeout_s=90)


def test_an_added_shard_survives_a_crash_and_needs_no_manual_step(first: Node, new_spare: NewSpare, tmp_path: Path) -> None:
    (archive := tmp_path / "archive").mkdir()
    first.configure(f'[archive]\nurl = "{archive}"\nlocation = "us-east"\ninterval_ms = 200')
    first.start()
    fill(first.redis())
    assert first.redis().execute_command("QUOTA.CREATE", "{foo}", 40)
    assert "no spares" in refusal(first, "add") and "only one shard" in refusal(first, "rebalance")
    spare, abroad = new_spare(), new_spare("eu-west").stand_by()
    assert [it["state"] for it in shard(first, "status")["spares"]] == ["unreachable", "idle"]
    assert f"too few spares in us-east, where a shard needs 1; spare {spare.address}" in refusal(first, "add")
    assert len(shard(first, "remove-spare", abroad.address)["spares"]) == 1
    spare.stand_by()
    assert first.run("certificate", "renew", "--new-key", "--config", str(spare.config)).returncode == 0
    first.redis().mset({"{foo}a": 1, "{bar}a": 2})
    planned = shard(first, "add", "--dry-run")
    assert (planned["state"], planned["steps"][0]["slots"], slot_counts(first)) == ("planned", "8192-16383", {})
    assert "MSET" in planned["warnings"][0] and "must declare their keys" in planned["warnings"][1]

    shard(first, "add", "--no-wait")
    wait_until((spare.directory / "role.toml").exists, "the spare has its role")
    for node in (first, spare):
        node.process.kill()
        node.stop()
    first.start(healthy=False)
    spare.start()
    assert shard(first, "status", "--wait")["state"] == "done" and growth(first)["spares"] == []
    wait_for_slots(spare, {0: 8192, 1: 8192})
    assert read_all(spare.redis(), KEYS) == KEYS
    assert first.redis().execute_command("QUOTA.RESERVE", "{foo}", 40) == 0
    wait_until(lambda: list(archive.glob("*/shard-1*/*")), "the new shard is archived")
    # Shard 1 has no CA key.
    assert spare.run("certificate", "renew", "--config", str(spare.config)).returncode == 0
    (keyless := first.directory / "keyless.toml").write_text(first.config.read_text().replace("authority_key_file", "#"))
    assert "is not joining" in spare.run("certificate", "renew", "--config", str(keyless)).stderr
    Node(first.program, tmp_path / "further", first.port + 90, "us-east", spare)
    with pytest.raises(subprocess.CalledProcessError):
        new_spare(inviter=spare)


def test_spares_must_keep_the_encryption_and_the_zones(first: Node, new_spare: NewSpare, new_node: Callable[..., Node]) -> None:
    def encrypted(node: Any) -> Any:
        node.write_secret("region.key", "ab" * 32)
        node.configure('[encryption]\nprovider = "file"\nkey_file = "region.key"')
        return node

    encrypted(first).start()
    encrypted(new_node("us-east", first)).start()
    wait_until(lambda: first.run("table", "create", "key", "--ack", "zones(2)").returncode == 0, "there are two zones")
    fill(first.redis())
    new_spare("us-east", "--zone", "c").stand_by()
    assert "no section [encryption]" in refusal(first, "add")
    one, _ = (encrypted(new_spare("us-east", "--zone", "a")).stand_by() for _ in range(2))
    assert "too few zones" in refusal(first, "add")
    other = encrypted(new_spare("us-east", "--zone", "b")).stand_by()
    assert f"{one.address}, {other.address}" in shard(first, "add")["steps"][0]["text"]
    assert read_all(other.redis(), KEYS) == KEYS
    fill(first.redis())


def test_no_operation_takes_records_to_a_node_that_lacks_a_setting(first: Node, new_spare: NewSpare) -> None:
    section = '[encryption]\nprovider = "file"\nkey_file = "region.key"'
    first.start()
    new_spare().stand_by()
    shard(first, "add")
    spare = new_spare()
    for node in (first, spare):
        node.write_secret("region.key", "ab" * 32)
        node.configure(section)
    first.configure(f'[sql]\nlisten = "127.0.0.1:{first.port + 90}"')
    first.stop()
    first.start()
    assert "no section [encryption]" in refusal(first, "move", "--slots", "7", "--to", "1")

    spare.stand_by()
    assert "no section [sql]" in refusal(first, "add")
    spare.config.write_text(spare.config.read_text().replace(section, f'[sql]\nlisten = "127.0.0.1:{first.port + 91}"'))
    assert "no section [encryption]" in refusal(first, "add")
    spare.configure(section)
    assert shard(first, "add")["state"] == "done" and (spare.directory / "data" / "keys").exists()


def test_an_addition_whose_spare_cannot_start_is_cancelled(first: Node, new_spare: NewSpare) -> None:
    first.start()
    broken = new_spare().stand_by()
    (broken.directory / "data").mkdir()
    (broken.directory / "data" / "identity").write_text("damaged")
    shard(first, "add", "--no-wait")
    wait_until(lambda: broken.process.poll() and broken.address in growth(first)["operation"]["progress"], "the spare is awaited")
    assert "another operation" in refusal(first, "add") and "cancel" in refusal(first, "remove-spare", broken.address)
    fill(first.redis())
    assert shard(first, "cancel")["state"] == "cancelled" and growth(first)["spares"] == []
    assert first.http("GET", "/status")[1]["peers"] == [] and "no operation" in refusal(first, "cancel")
    # A crash during the first start leaves this file.
    (records := new_spare().stand_by().directory / "data" / "records").mkdir(parents=True)
    (records / "0.jnl").touch()
    assert shard(first, "add")["state"] == "done" and read_all(first.redis(), KEYS) == KEYS


@pytest.mark.parametrize("is_reachable", [True, False])
def test_the_spare_of_a_cancelled_restore_never_starts(first: Node, new_spare: NewSpare, tmp_path: Path, is_reachable: bool) -> None:
    (archive := tmp_path / "archive").mkdir()
    first.configure(f'[archive]\nurl = "{archive}"\nlocation = "us-east"\ninterval_ms = 200')
    first.start()
    fill(first.redis())
    lost = new_spare().stand_by()
    shard(first, "add")
    wait_until(lambda: list(archive.glob("*/shard-1.*/*/*/snapshots/*")), "the new shard has a snapshot")
    lost.stop()
    spare = new_spare().stand_by()
    (obstacle := spare.directory / "data" / "obstacle").mkdir(parents=True)
    shard(first, "restore", "1", "--nodes-are-gone", "--no-wait")
    wait_until(lambda: "cannot restore" in spare.log.read_text(), "the spare tries to restore")
    if not is_reachable:
        spare.stop()
    assert shard(first, "cancel")["state"] == "cancelled"
    obstacle.rmdir()
    if is_reachable:
        assert spare.process.wait(30) == 2
        with pytest.raises(AssertionError, match="was cancelled"):
            spare.stand_by()
    else:
        spare.stand_by()
        wait_until(lambda: "the records are restored" in spare.log.read_text(), "the spare finishes")
    new_spare().stand_by()
    assert shard(first, "restore", "1", "--nodes-are-gone")["state"] == "done"
    assert read_all(first.redis(), KEYS) == KEYS and (spare.directory / "role.restore").exists()


def test_a_spare_at_the_address_of_a_lost_node_is_not_taken_for_it(first: Node, new_spare: NewSpare) -> None:
    first.start()
    lost = new_spare().stand_by()
    shard(first, "add")
    shard(first, "move", "--slots", "8192-16383", "--to", "0")
    lost.stop()
    shutil.rmtree(lost.directory)
    with ExitStack() as stack:
        stack.callback(Spare(first, lost.port).stand_by().stop)
        assert "a spare has the address of node 2 of shard 1" in refusal(first, "add")
        assert shard(first, "remove", "1", "--discard")["state"] == "done"
        assert shard(first, "add")["state"] == "done"


def test_every_node_lists_the_new_layout_once_an_operation_is_done(first: Node, new_spare: NewSpare) -> None:
    """A shard that takes no part in a move learns of it only by polling."""
    first.start()
    nodes = [first, *(new_spare().stand_by() for _ in range(2))]
    shard(first, "add")
    shard(first, "add")
    expected = slot_counts(first)
    for source, target in [(1, 2), (2, 1), (1, 0), (0, 1)] * 5:
        assert shard(first, "move", "--slots", "16383", "--to", str(target))["state"] == "done"
        expected[source] -= 1
        expected[target] += 1
        assert [slot_counts(node) for node in nodes] == [expected] * 3


def test_balance_auto_uses_all_spares_and_a_removed_number_stays_unused(first: Node, new_spare: NewSpare) -> None:
    first.start()
    fill(first.redis())
    spares = [new_spare().stand_by() for _ in range(2)]
    assert shard(first, "balance", "auto")["balance"] == "auto"
    wait_for_slots(first, {0: 5461, 1: 5462, 2: 5461})
    assert wait_for_operation(first)["state"] == "done" and "would undo" in refusal(first, "remove", "1")
    shard(first, "balance", "manual")
    assert shard(first, "rebalance")["steps"] == []
    for words, why in [
        ("remove 0", "cannot be removed"),
        ("remove 7", "no shard 7"),
        ("move --slots 0-16383 --to 1", "no slot left"),
        ("move --slots 5-16384 --to 0", "0-16383"),
        ("rebalance --max-pause 1h", "10 minutes"),
    ]:
        assert why in refusal(first, *words.split())
    assert "connect to a node that stays" in spares[0].run("shard", "remove", "1").stderr
    for number in ("1", "2"):
        assert shard(first, "remove", number)["state"] == "done"
    assert slot_counts(first) == {0: 16384} and first.redis().mset({"{foo}": 1, "{bar}": 2})
    assert [spare.http("GET", "/health")[0] for spare in spares] == [503, 503]
    for command in ("GET foo", "SET foo 1", "DBSIZE"):
        with pytest.raises(redis.RedisError, match="was removed"):
            spares[0].redis().execute_command(*command.split())
    new_spare().stand_by()
    assert shard(first, "add")["steps"][0]["to"] == 3
    assert shard(first, "move", "--slots", "0-98,99,9000-9099", "--to", "3")["steps"][0]["slots"] == "0-99"
    wait_for_slots(first, {0: 8092, 3: 8292})
    assert read_all(first.redis(), KEYS) == KEYS and first.run("shard", "list").returncode == 0


def test_operations_wait_for_a_region_and_outlive_their_leader(tmp_path: Path) -> None:
    with with_spares(tmp_path, ("us-east", "eu-west", "ap-northeast"), spares=2) as cluster, ExitStack() as stack:
        client = cluster.redis("us-east")
        fill(client)
        writer = Writer(lambda number: client.incr(f"count:{number}"))
        stack.callback(writer.stop)
        assert [shard(cluster, "add")["state"] for _ in range(2)] == ["done", "done"]
        wait_for_progress([writer])
        assert writer.errors == []

        cluster.fault("kill", "eu-west/2")
        assert "of shard 1 in eu-west does not respond" in refusal(cluster, "rebalance")
        cluster.fault("start", "eu-west/2")
        wait_until(lambda: cluster.run("shard", "rebalance", "--no-wait").returncode == 0, "the rebalance begins")
        cluster.fault("cut", "eu-west/2")
        leader = cluster.http("GET", "/status")[1]["control_plane"]["leader"]
        cluster.fault("kill", f"{leader}/1")
        cluster.fault("start", f"{leader}/1")
        assert growth(cluster)["operation"]["state"] == "running"
        cluster.fault("heal")
        assert wait_for_operation(cluster)["state"] == "done"
        wait_for_slots(cluster, {0: 5461, 1: 5462, 2: 5461})

        assert shard(cluster, "remove", "1")["state"] == "done"
        writer.stop()
        cluster.stop()
        cluster.start()
        cluster.wait_ready()
        wait_for_slots(cluster, {0: 8192, 2: 8192})
        counts, client = [f"count:{number}" for number in writer.acknowledged], cluster.redis("us-east/3")
        assert read_all(client, KEYS) == KEYS and set(read_all(client, counts)) == {"1"}


def test_a_shard_with_conflicts_is_removed_only_on_request(tmp_path: Path) -> None:
    with with_spares(tmp_path) as cluster:
        cluster.create_table("key", "--placement", "eu-west")
        fill(cluster.redis("eu-west"))
        shard(cluster, "add")
        assert cluster.http("GET", "/status", node="us-east/2")[1]["keys"] == 0
        cluster.fault("cut", "eu-west")
        for region in cluster.regions:
            assert cluster.redis(f"{region}/2").set("foo", region)
        cluster.fault("heal")
        assert "has conflicts" in refusal(cluster, "remove", "1")
        assert shard(cluster, "remove", "1", "--discard")["state"] == "done"
        assert cluster.redis("us-east").get("foo") == "eu-west" and read_all(cluster.redis("eu-west"), KEYS) == KEYS


@pytest.mark.parametrize("options", [(), ("--spare",)])
def test_a_join_whose_response_was_lost_is_repeated(first: Node, tmp_path: Path, options: tuple[str, ...]) -> None:
    first.start()
    join = [first.program, "join", *options, "--token", first.invite("us-east"), "--link-address", f"127.0.0.1:{first.port + 92}"]
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        proxy.settimeout(30)
        lost = subprocess.Popen([*join, "--data", tmp_path / "new", "--to", f"http://127.0.0.1:{proxy.getsockname()[1]}"])
        with proxy.accept()[0] as client, socket.create_connection(("127.0.0.1", first.port + 1), 30) as server:
            while part := client.recv(65536):
                server.sendall(part)
                if part.endswith(b"}"):
                    break
            assert server.recv(65536).startswith(b"HTTP/1.1 200")
    assert lost.wait(30) == 1
    codes = [subprocess.call([*join, "--data", tmp_path / name, "--to", first.url], timeout=60) for name in ("other", "new")]
    assert codes == [1, 0] and (tmp_path / "new" / "node.toml").exists() and not list(tmp_path.glob(".lightcone-*"))


def test_an_unfinished_erasure_lists_the_nodes_of_a_removed_shard(tmp_path: Path) -> None:
    with with_spares(tmp_path, ("us-east",)) as cluster:
        shard(cluster, "add")
        finished, unfinished = cluster.json("erase", "bar", "--now")["id"], cluster.json("erase", "foo")["id"]
        assert shard(cluster, "remove", "1")["state"] == "done"
        cluster.cli("erase", "purge")
        nodes = cluster.json("erase", "status", unfinished)["nodes"]
        assert [(node.get("shard", 0), node["state"]) for node in nodes] == [(0, "purged"), (1, "removed")]
        assert "removed" not in cluster.cli("erase", "status", finished)
