"""Encryption at rest with a key file: nothing readable on any disk, conversion, rotation, and bad input."""

import os
import secrets
import shutil
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from canaries import INSIDE, MARKER, REGIONS, Scene, files_with_canaries
from encryption import (
    KeyFile,
    encrypted_bytes_of,
    key_status,
    section,
    set_section,
    wait_encrypted,
)
from harness import Cluster, Node, wait_converged, wait_until
from primaries import Counting, create
from restoring import lightcone


@pytest.fixture
def key(tmp_path: Path) -> KeyFile:
    return KeyFile(tmp_path / "region.key")


def fill(node: Node, count: int = 2000) -> None:
    with node.redis().pipeline(transaction=False) as pipe:
        for number in range(count):
            pipe.set(f"{MARKER}:{number}", f"{MARKER} value {number}", ex=100_000)
            pipe.zadd(f"{MARKER}:ranks", {f"{MARKER}{number:06}": 0})
        pipe.execute()


def digest(node: Node) -> str:
    return node.http("GET", "/status")[1]["digest"]


def crash(node: Node) -> None:
    assert node.process
    node.process.kill()
    node.stop()


def refusal(node: Node) -> str:
    done = lightcone("server", "--config", node.config)
    assert done.returncode != 0
    return done.stderr


def test_no_canary_is_on_any_disk(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    cluster = start_cluster(regions=REGIONS, options=("--rtt-scale", "0.1", "--encrypt"))
    scene = Scene(cluster)
    scene.create_tables()
    scene.write_everything()
    cluster.fault("cut", INSIDE)
    for region in REGIONS:
        cluster.redis(region).set(f"conflict:{MARKER}", scene.canary())
    cluster.fault("heal")
    scene.settle()
    assert MARKER in cluster.cli("conflicts", "--json"), "the ledger has a canary"
    cluster.cli("backup", "--region", INSIDE, "--to", str(tmp_path / "backups"))
    cluster.fault("kill", INSIDE)
    cluster.fault("start", INSIDE)
    wait_converged(cluster)
    assert files_with_canaries(cluster.data) == []
    cluster.stop()
    assert files_with_canaries(cluster.data) + files_with_canaries(tmp_path) == []
    for region in REGIONS:
        content = encrypted_bytes_of(cluster.directory(region) / "data", cluster.data / f"{region}.region-key")
        assert MARKER.encode() in content, "the canaries are there, but encrypted"


@pytest.mark.short
def test_an_existing_node_is_converted_and_keeps_no_plaintext(node: Node, key: KeyFile) -> None:
    node.start()
    fill(node)
    assert node.run("table", "create", MARKER.lower()).returncode == 0
    node.stop()
    node.start()
    node.redis().set("only in the journal", MARKER)
    before = digest(node)
    assert key_status(node)["state"] == "off" and key_status(node)["plaintext_bytes"] > 0
    assert "not encrypted" in node.run("keys", "rotate").stderr
    crash(node)
    data = node.directory / "data"
    assert files_with_canaries(data) and files_with_canaries(data, MARKER.lower()), "the search can find plaintext"

    set_section(node, key.section)
    node.start()
    wait_encrypted(node)
    assert [path for path in files_with_canaries(data, MARKER.lower()) if path.name.startswith("raft")] == []
    assert files_with_canaries(data) == []
    crash(node)
    node.start()
    assert digest(node) == before and node.run("table", "show", MARKER.lower()).returncode == 0
    assert node.redis().zrangebylex(f"{MARKER}:ranks", f"({MARKER}001997", "+") == [f"{MARKER}00199{n}" for n in (8, 9)]
    assert len(set(node.redis().scan_iter(count=500))) == 2002


def test_keys_are_rotated_under_load_and_across_a_crash(new_node: Callable[..., Node], key: KeyFile) -> None:
    node = new_node()
    node.configure("[storage]\ndirty_bytes_max = 1048576\ncache_bytes = 1048576")
    set_section(node, key.section)
    node.start()
    fill(node, 20_000)
    first, stop, acknowledged = key_status(node)["region_key"], threading.Event(), []

    def write() -> None:
        client = node.redis()
        while not stop.is_set():
            acknowledged.append(client.incr("counter"))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        key.keys.insert(0, secrets.token_hex(32))
        key.save()
        done = node.run("keys", "rotate", "--data", "--wait")
        assert writer.is_alive() and "encrypted" in done.stdout and "2 (current)" in done.stdout, done.stderr
    finally:
        stop.set()
        writer.join()
    status = key_status(node)
    assert status["region_key"] != first and [it["id"] for it in status["data_keys"]] == [2]

    del key.keys[1:]
    key.save()
    assert node.run("keys", "rotate", "--data").returncode == 0
    crash(node)
    node.start()
    wait_encrypted(node)
    assert (node.redis().dbsize(), int(node.redis().get("counter"))) == (20_002, acknowledged[-1])

    other = new_node("eu-west", inviter=node)
    set_section(other, KeyFile(key.path.with_name("eu.key")).section)
    other.start()
    wait_until(lambda: digest(other) == digest(node), "a state transfer fills a region that has another key", 90)
    assert files_with_canaries(key.path.parent) == []


def test_a_wrong_or_missing_key_is_refused_and_nothing_is_damaged(node: Node, key: KeyFile, tmp_path: Path) -> None:
    set_section(node, key.section)
    node.start()
    fill(node, 100)
    before, fingerprint = digest(node), key_status(node)["region_key"]
    crash(node)

    wrong = KeyFile(tmp_path / "wrong.key")
    set_section(node, wrong.section)
    error = refusal(node)
    assert "wrong key" in error and fingerprint in error and wrong.keys[0] not in error
    wrong.path.write_text(f"{MARKER}\n")
    assert "line 1 is not 64 hexadecimal digits" in refusal(node) and MARKER not in refusal(node)
    wrong.path.chmod(0o644)
    assert "chmod 600" in lightcone("config", "check", node.config).stderr
    for text, expected in [
        ("", "has no [encryption] provider"),
        (section(key_file=key.path), 'requires provider = "file"'),
        (section(provider="vault"), 'must be "file", "transit" or "aws-kms"'),
        (section(provider="transit", key="eu"), "requires url"),
    ]:
        set_section(node, text)
        assert expected in refusal(node)
    set_section(node, key.section)
    keys = shutil.move(node.directory / "data/keys", tmp_path / "keys")
    assert "`keys` is missing" in refusal(node)
    shutil.move(keys, node.directory / "data/keys")
    node.start()
    assert digest(node) == before


@pytest.mark.parametrize("file", ["*.run", "manifest"])
def test_corrupt_records_are_repaired_from_another_region(start_cluster: Callable[..., Cluster], file: str) -> None:
    cluster = start_cluster(regions=("us-east", "eu-west"), options=("--rtt-scale", "0", "--encrypt"))
    values = {f"key:{number}": secrets.token_hex(50) for number in range(3000)}
    cluster.redis("us-east").mset(values)
    cluster.wait_converged()
    cluster.stop()
    path = max((cluster.directory("eu-west") / "data/records-encrypted").glob(file), key=lambda it: it.stat().st_size)
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)
    cluster.start()
    cluster.wait_ready()
    client = cluster.redis("eu-west")
    wait_until(lambda: client.mget(list(values)) == list(values.values()), "every record is repaired", timeout_s=90)
    cluster.wait_converged()


def test_an_edge_encrypts_its_queue(node: Node, key: KeyFile, tmp_path: Path) -> None:
    (tmp_path / "edge.toml").write_text(key.section)
    port, queue = node.port + 100, tmp_path / "queue"
    command = ["edge", "--of", f"redis://127.0.0.1:{node.port}", "--listen", f"127.0.0.1:{port}"]
    command += ["--write-behind", "*", "--data", str(queue)]

    def run_until(condition: Callable[[], object], what: str) -> None:
        edge = subprocess.Popen([os.environ["LIGHTCONE"], *command, "--key-config", tmp_path / "edge.toml"])
        try:
            wait_until(condition, what)
        finally:
            edge.kill()
            edge.wait()

    node.start()
    client = redis.Redis(host="127.0.0.1", port=port, socket_timeout=30, retry=None)

    def is_queued(name: str, value: str) -> bool:
        _, receipt = client.pipeline(transaction=False).set(name, value).execute_command("RECEIPT", "LAST").execute()
        return dict(zip(receipt[::2], receipt[1::2]))[b"ack"] == b"edge"

    # The edge writes through until it knows the tables.
    run_until(lambda: is_queued("probe", "1") and is_queued("queued", MARKER), "the edge queues a write")
    assert files_with_canaries(queue) == [] and MARKER.encode() in encrypted_bytes_of(queue, key.path)
    assert "pass --key-config" in lightcone(*command).stderr
    run_until(
        lambda: client.ping() and node.redis().get("queued") == MARKER, "the edge restarts, and the write arrives"
    )


def test_churn_with_crashes_and_failovers_loses_nothing(start_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    """Backups force flushes, so the stores have many runs and are merging them when their nodes are killed."""
    cluster = start_cluster(nodes_per_region=2, options=("--rtt-scale", "0.1", "--encrypt"))
    # With `ack=local`, a failover may discard acknowledged writes.
    create(cluster, "orders", "eu-west", "--ack", "majority")
    expected: dict[str, str] = {}
    with Counting(cluster, "us-east/1", "orders:count") as counting:
        for step, victim in enumerate(["eu-west/1", "ap-northeast/2", "eu-west/2", "us-east/2"] * 3):
            values = {f"key:{number}": secrets.token_hex(50) for number in range(step * 5000, step * 5000 + 20_000)}
            removed = set(list(expected)[step::7])
            cluster.redis("us-east/1").mset(values)
            cluster.redis("us-east/1").delete("absent", *removed)
            expected = {key: value for key, value in (expected | values).items() if key not in removed}
            backup = ("backup", "--region", victim.split("/")[0], "--to", str(tmp_path / str(step)))
            wait_until(lambda backup=backup, node=victim: cluster.run(*backup, node=node).returncode == 0, "a backup")
            cluster.fault("kill", victim)
            counting.wait_for_more()
            cluster.fault("start", victim)
    counting.assert_nothing_lost()
    cluster.wait_converged()
    for node in cluster.nodes:
        assert cluster.redis(node).mget(*expected) == list(expected.values())
        assert len(cluster.redis(node).keys("key:*")) == len(expected)
        assert cluster.metric("lightcone_divergences_total", node) == 0
