"""Continuous backup across a split."""

from pathlib import Path

from harness import wait_until
from redis.crc import key_slot
from restoring import lightcone, moment, running_nodes, utc


def test_each_half_is_restored_from_its_archive(tmp_path: Path) -> None:
    archives = [tmp_path / "archive-0", tmp_path / "archive-1"]
    for archive in archives:
        archive.mkdir()
    with running_nodes(tmp_path) as nodes:
        first = nodes.init("us-east").archive_to(url=archives[0], location="us-east").start()
        second = nodes.join(first, "us-east").archive_to(url=archives[1], location="us-east").start()
        keys = [f"key:{number}" for number in range(600)]
        first.redis.mset(dict.fromkeys(keys[:500], "old"))
        second.wait_archived(1)
        wait_until(lambda: second.redis.dbsize() == 500, "the keys are replicated")
        before = moment()
        for node in (first, second):
            node.wait_archived(before)
        for step in ("enable", "split"):
            wait_until(lambda step=step: lightcone("shard", step, "--at", first.url).returncode == 0, step)
        for key in keys[500:]:
            first.redis.set(key, "new")
        for is_upper, node in enumerate((first, second)):
            node.wait_archived()
            restored = nodes.init("us-east")
            restored.restore("--from", archives[is_upper])
            expected = [key for key in keys if (key_slot(key.encode()) >= 8192) == is_upper]
            assert sorted(restored.start().redis.keys()) == sorted(expected)
        whole = nodes.init("us-east")
        whole.restore("--from", archives[1], "--to-time", utc(before))
        assert whole.start().redis.dbsize() == 500
