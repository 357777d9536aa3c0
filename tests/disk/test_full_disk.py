"""A node with a full disk refuses writes clearly, serves reads, resumes by itself, and loses no acknowledged write."""

import itertools
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from full_disk import RESERVE_MIB, Scene
from harness.servers import MIB, storage_sizes


@pytest.mark.short
def test_the_reserve_is_kept_for_replication_and_deletes(scene: Scene) -> None:
    small = scene.small
    scene.disk.leave((RESERVE_MIB + 14) * MIB)
    assert scene.fill("fill").startswith("DISKFULL")
    # Flushing and deleting files keeps freeing some space, which would let writes continue.
    with scene.disk.held_at((RESERVE_MIB - 6) * MIB):
        scene.wait_until(lambda: not small.status()["takes_writes"], "the status shows that writes are refused")
        assert "disk" in small.status()["trouble"]
        assert not scene.wrong_keys(small)
        assert scene.write("fill0").startswith("DISKFULL")
        assert scene.client.delete("fill0") == 1
        scene.far.redis().set("from afar", "arrives")
        scene.wait_until(lambda: scene.client.get("from afar") == "arrives", "another region's write arrives")
    scene.disk.empty()
    scene.wait_for_writes()
    scene.wait_until(lambda: small.status()["trouble"] == "", "the node reports no trouble")


@pytest.mark.short
def test_a_kill_on_a_full_disk_loses_nothing(scene: Scene) -> None:
    scene.write_all("before", 2)
    scene.disk.leave((RESERVE_MIB + 4) * MIB)
    scene.fill("kill")
    scene.disk.leave(0)
    scene.fill("kill", count_max=50)
    scene.small.kill()
    scene.disk.empty()
    scene.small.start()
    assert not scene.wrong_keys(scene.small)
    assert scene.write("after the start") == ""
    scene.servers.wait_converged()


def test_another_program_takes_the_last_byte_under_load(scene: Scene) -> None:
    scene.write_all("old", 4)
    with load(scene) as errors:
        scene.wait_until(lambda: sum(key.startswith("load") for key in list(scene.acknowledged)) > 200, "the load runs")
        with scene.disk.held_at(0):
            scene.wait_until(lambda: any(error.startswith("DISKFULL") for error in errors), "writes are refused")
            # In this time the node's flushes and truncations meet the full disk too.
            time.sleep(5)
        assert {error.split()[0] for error in errors} <= {"DISKFULL", "Connection"}
        assert not scene.wrong_keys(scene.small, "old")
        scene.small.assert_alive()
        scene.disk.empty()
        scene.wait_for_writes()
    assert not scene.wrong_keys(scene.small)
    scene.wait_until(lambda: not scene.wrong_keys(scene.far), "the other region has all writes")


@contextmanager
def load(scene: Scene) -> Iterator[list[str]]:
    """Four clients write. Yields the list of their errors."""
    stop, errors = threading.Event(), []

    def write(part: int) -> None:
        for key in itertools.cycle(f"load{part}x{number}" for number in range(300)):
            if error := scene.write(key):
                errors.append(error)
                # The write may have been applied, so either value is right.
                scene.acknowledged.pop(key, None)
            if stop.wait(0.1 if error else 0):
                return

    threads = [threading.Thread(target=write, args=(part,)) for part in range(4)]
    for thread in threads:
        thread.start()
    try:
        yield errors
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def test_deleting_all_keys_frees_a_full_disk(scene: Scene) -> None:
    small = scene.small
    small.stop()
    # With these sizes no amount of changes on such a disk causes a flush or a truncation.
    small.set("storage", **storage_sizes(32, 8, 16))
    small.start()
    error = scene.fill("all")
    assert error.startswith("DISKFULL") and " more are" in error, "the error says how much must be freed"
    keys = scene.client.keys("*")
    for at in range(0, len(keys), 500):
        scene.client.delete(*keys[at : at + 500])
    scene.acknowledged.clear()
    scene.wait_for_writes()
    scene.wait_until(lambda: scene.disk.free > 60 * MIB, "all of their space is freed")
    small.wait_writable()
    scene.write_all("refill", 20)
    small.stop()
    small.set("storage", **storage_sizes(1, 1, 1))
    small.start()
    assert not scene.wrong_keys(small)
    scene.servers.wait_converged()
