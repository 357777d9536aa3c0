"""`lightcone restore` on a node with a bucket."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness import Node, wait_until
from nodes import check, configure, fill, refusal, region_key, run_batch, status, traces
from seaweedfs import SeaweedFs

CACHE_BYTES = int(os.environ.get("CACHE_MB", "8")) << 20


def back_up(node: Node, to: Path, *options: str) -> str:
    done = node.run("backup", "--region", "us-east", "--to", str(to), *options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def restore(node: Node, backup: Path, *options: object) -> subprocess.Popen[bytes]:
    return subprocess.Popen([node.program, "restore", "--config", node.config, "--from", backup, *options])


def disk_bytes(node: Node) -> int:
    return int(subprocess.run(["du", "-sb", node.directory], capture_output=True, check=False).stdout.split()[0])


def test_ten_times_the_disk_cache_is_restored_after_a_killed_attempt(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path
) -> None:
    source, keys, backup = new_node(), CACHE_BYTES // 1000, tmp_path / "backup"
    configure(source, storage={"journal_truncate": False})
    source.start()
    fill(source, keys, 10_000)
    back_up(source, backup)
    run_batch(source, [("EXPIRE", f"key:{n}", 9999) for n in range(600)])
    assert json.loads(back_up(source, backup, "--incremental", "--json"))["kind"] == "increment"
    digest = status(source)["digest"]
    source.stop()
    node, other = new_node(), new_node()
    configure(node, bucket={**s3.settings(prefix), "disk_cache_bytes": CACHE_BYTES}, encryption=region_key(tmp_path / "key"))
    configure(other, bucket=s3.settings(prefix))
    with restore(node, backup) as killed:
        wait_until(lambda: s3.objects(f"{prefix}/manifest"), "the restore has opened the prefix")
        killed.kill()
    assert "has not finished" in refusal(other)
    with restore(node, backup) as running:
        peak_bytes, deadline = 0, time.monotonic() + 600
        while running.poll() is None and time.monotonic() < deadline:
            peak_bytes = max(peak_bytes, disk_bytes(node))
            time.sleep(0.1)
        running.kill()
    print(f"{s3.stored_bytes(prefix) >> 20} MiB in the bucket, at most {peak_bytes >> 20} MiB on the disk")
    # The cache evicts in the background.
    assert running.returncode == 0 and peak_bytes < 3 * CACHE_BYTES and s3.stored_bytes(prefix) > 10 * CACHE_BYTES
    late = new_node()
    configure(late, bucket=s3.settings(prefix))
    assert restore(late, backup).wait(120) != 0
    node.start()
    assert status(node)["digest"] == digest
    check(node, range(0, keys, 97), 10_000)


def test_a_restore_leaves_no_trace_of_erased_keys_and_other_tables(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path
) -> None:
    source, backup = new_node(), tmp_path / "backup"
    source.start()
    assert source.run("table", "create", "other").returncode == 0
    fill(source, 300)
    run_batch(source, [("HSET", "ann", "city", "Dublin"), ("ZADD", "other:bob", 1, "Galway"), ("EXPIRE", "ann", 9999)])
    back_up(source, backup)
    assert source.run("erase", "ann").returncode == 0
    (tmp_path / "erasures").write_text(source.run("erase", "export").stdout)
    source.stop()
    node, local = new_node(), new_node()
    configure(node, bucket=s3.settings(prefix))
    options = ("--from", backup, "--erasures", tmp_path / "erasures", "--table", "default")
    outputs = [subprocess.check_output([it.program, "restore", "--config", it.config, *options], timeout=300) for it in (node, local)]
    assert len({output.splitlines()[0].partition(b": ")[2] for output in outputs}) == 1, "the same keys and digest"
    assert traces(node, s3, prefix, "key:7") and traces(node, s3, prefix, "Dublin", "Galway") == []
    node.start()
    check(node, range(300))


def test_a_failed_restore_deletes_its_records(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path) -> None:
    source, node = new_node(), new_node()
    source.start()
    fill(source, 300)
    back_up(source, tmp_path / "backup")
    largest = max((tmp_path / "backup").rglob("*"), key=lambda path: path.stat().st_size)
    largest.write_bytes(largest.read_bytes()[::-1])
    configure(node, bucket=s3.settings(prefix))
    assert restore(node, tmp_path / "backup").wait(120) != 0 and s3.objects(prefix) == {f"{prefix}/owner"}
    configure(node, bucket=s3.settings("another"))
    subprocess.run([node.program, "bucket", "delete", f"s3://records/{prefix}", "--config", node.config, "--yes"], timeout=120, check=True)
    assert s3.objects(prefix) == set()


def test_a_second_restore_is_refused(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path) -> None:
    source, node, other, backup = new_node(), new_node(), new_node(), tmp_path / "backup"
    source.start()
    fill(source, 10)
    back_up(source, backup)
    # A pipe holds the first restore until the test writes to it.
    [file] = backup.rglob("*.lcb")
    content = file.read_bytes()
    file.unlink()
    os.mkfifo(file)
    for it in (node, other):
        configure(it, bucket=s3.settings(prefix))
    with restore(node, backup) as first:
        try:
            wait_until(lambda: s3.objects(f"{prefix}/manifest"), "the restore has opened the prefix")
            for it in (node, other):
                command = [it.program, "restore", "--config", it.config, "--from", backup]
                assert b"another restore" in subprocess.run(command, capture_output=True, timeout=120, check=False).stderr
            assert first.poll() is None
            file.write_bytes(content)
            assert first.wait(120) == 0
        finally:
            first.kill()


def test_a_forbidden_table_is_never_uploaded(new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path) -> None:
    source, node, backup = new_node(), new_node(), tmp_path / "backup"
    source.start()
    assert source.run("table", "create", "patients", "--placement", "us-east").returncode == 0
    run_batch(source, [("SET", "patients:ann", "Dublin")])
    wait_until(lambda: source.run("backup", "--region", "us-east", "--to", str(backup)).returncode == 0, "a backup")
    configure(node, bucket=s3.settings(prefix))
    assert restore(node, backup, "--in-place-of", "eu-west", "--may-leave-out", "patients").wait(120) == 0
    assert s3.objects(prefix) == set() and traces(node, s3, prefix, "Dublin") == []


def test_a_restore_that_fails_at_its_last_step_warns_and_can_be_repeated(
    new_node: Callable[..., Node], s3: SeaweedFs, prefix: str, tmp_path: Path
) -> None:
    source, node, backup = new_node(), new_node(), tmp_path / "backup"
    source.start()
    fill(source, 300)
    run_batch(source, [("SET", "ann", "Dublin")])
    back_up(source, backup)
    configure(node, bucket=s3.settings(prefix))
    # A directory cannot be renamed onto a link.
    data = node.directory / "data"
    data.symlink_to(linked := data.rename(tmp_path / "linked"))
    command = [node.program, "restore", "--config", node.config, "--from", backup]
    assert b"may keep the records" in subprocess.run(command, capture_output=True, timeout=120, check=False).stderr
    data.unlink()
    linked.rename(data)
    assert restore(node, backup).wait(120) == 0 and traces(node, s3, prefix, "Dublin")
    # As after a crash just before the rename.
    data.rename(data.with_suffix(".draft"))
    assert source.run("erase", "ann", "--backups", str(backup)).returncode == 0
    assert restore(node, backup).wait(300) == 0 and traces(node, s3, prefix, "Dublin") == []
    node.start()
    check(node, range(300))
