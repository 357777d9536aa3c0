"""Files of a stopped node are corrupted. It starts, refuses the keys that it has lost, and gets them from another region."""

from collections import Counter
from pathlib import Path

import pytest
import redis
from book import Book
from harness.logs import logged_errors
from harness.pipeline import Pipeline
from harness.servers import Server
from regions import Scene

FIXED = {f"fixed:{number}": f"{number * 2654435761 % (1 << 64):016x}" * 20 for number in range(3000)}


def start_filled(scene: Scene, writes: int) -> list[Book]:
    """Three equal regions, with so many writes of each and the fixed keys."""
    scene.start()
    books = [scene.book(node) for node in scene.nodes]
    for book in books:
        book.write(writes)
    with Pipeline(scene.nodes[0].port) as pipeline:
        pipeline.run([("SET", key, value) for key, value in FIXED.items()])
    scene.assert_equal()
    return books


def outcomes(node: Server) -> dict[str, str]:
    """For each fixed key, whether a read is right, refused or wrong."""
    pipeline = node.redis().pipeline(transaction=False)
    for key in FIXED:
        pipeline.get(key)
    return {
        key: "right" if reply == FIXED[key] else "refused" if str(reply).startswith("CORRUPT") else "wrong"
        for key, reply in zip(FIXED, pipeline.execute(raise_on_error=False), strict=True)
    }


def counted(node: Server) -> Counter[str]:
    return Counter(outcomes(node).values())


def assert_refused(node: Server, *command: str) -> None:
    with pytest.raises(redis.ResponseError, match="^CORRUPT"):
        node.redis().execute_command(*command)


def has_logged(node: Server, text: str) -> bool:
    return any(text in line for line in logged_errors([node.log]))


def largest_table(node: Server) -> Path:
    tables = [path for path in (node.data / "records").glob("keyspaces/*/tables/*") if path.is_file()]
    # A compaction that the stop has interrupted leaves a file without a trailer, which the next start deletes.
    return max((path for path in tables if b"SFA!" in path.read_bytes()[-64:]), key=lambda path: path.stat().st_size)


def flip(path: Path, *offsets: int, bit: int = 0x20) -> None:
    content = bytearray(path.read_bytes())
    for offset in offsets:
        content[offset] ^= bit
    path.write_bytes(content)


@pytest.mark.short
def test_corrupt_blocks_are_refused_and_repaired(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    books = start_filled(scene, 5000)
    eu.stop()
    table = largest_table(eu)
    # The end of a table has its index instead of records.
    flip(table, *(int(table.stat().st_size * part) for part in (0.2, 0.45, 0.7)), bit=0x40)
    eu.cut_off(us, ap)
    eu.start()
    scene.wait_until(lambda: counted(eu)["refused"] > 0, "some keys are refused")
    scene.wait_until(lambda: eu.status()["disk"]["rebuilds"] == 1, "the node rebuilds its store")
    found, status = outcomes(eu), eu.status()
    assert "wrong" not in found.values()
    assert status["disk"]["mending"]["keys"] > 0 and status["disk"]["mending"]["trouble"]
    assert "cannot be read" in status["trouble"]
    assert_refused(eu, "INCR", next(key for key, outcome in found.items() if outcome == "refused"))
    assert_refused(eu, "FLUSHALL")
    assert eu.redis().set("written:meanwhile", "it")

    for book in books:
        book.go_on()
    eu.reconnect(us, ap)
    scene.wait_until(lambda: eu.status()["disk"]["mending"] is None, "the node has all keys again")
    scene.assert_equal(is_healthy=False)
    status = eu.status()
    assert eu.metric("lightcone_disk_mended_keys_total") == status["disk"]["mended_keys"] > 0
    assert eu.metric("lightcone_disk_keys_lost") == 0
    assert status["trouble"] == "" and status["takes_writes"]
    assert has_logged(eu, "cannot be read")
    assert eu.redis().mget(FIXED) == list(FIXED.values())

    eu.stop()
    eu.start()
    scene.assert_equal(is_healthy=False)
    disk = eu.status()["disk"]
    assert (disk["corrupt_reads"], disk["rebuilds"], disk["mending"]) == (0, 0, None)


def test_files_that_the_engine_cannot_open_are_set_aside(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    of_us, _, of_ap = start_filled(scene, 3000)
    aside = eu.data / "records-aside"

    # The last sector of a table says where everything else is. The records can still be found without it.
    eu.stop()
    table = largest_table(eu)
    table.write_bytes(table.read_bytes()[:-512] + b"\xee" * 512)
    eu.cut_off(us, ap)
    eu.start()
    assert counted(eu) == {"right": len(FIXED)}
    disk = eu.status()["disk"]
    assert disk["files_put_aside"] == 1 and disk["bytes_put_aside"] > 100_000
    assert has_logged(eu, "was set aside")
    scene.wait_until(lambda: not aside.exists() and eu.status()["disk"]["put_aside"] == [], "the file is removed")
    eu.reconnect(us, ap)
    scene.assert_equal(is_healthy=False)

    # Without the list of tables the node knows no key, and must not show any as absent.
    eu.stop()
    flip(largest_table(eu).parents[1] / "current", 12)
    eu.cut_off(us, ap)
    eu.start()
    assert counted(eu) == {"refused": len(FIXED)}
    assert_refused(eu, "SET", "fixed:0", "x")
    assert [file["name"] for file in eu.status()["disk"]["put_aside"]] == ["store"]
    assert eu.metric("lightcone_disk_aside_bytes") > 100_000 and eu.metric("lightcone_disk_files_put_aside_total") == 1
    of_us.go_on()
    of_ap.go_on()
    eu.reconnect(us, ap)
    scene.wait_until(lambda: eu.status()["disk"]["mending"] is None, "the node has all keys again")
    scene.assert_equal(is_healthy=False)
    assert counted(eu) == {"right": len(FIXED)}
    scene.wait_until(lambda: not aside.exists(), "the old store is removed")
    status = eu.status()
    assert status["trouble"] == "" and status["takes_writes"]


def test_a_node_with_a_corrupt_journal_sends_records_instead(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    of_us, of_eu, of_ap = start_filled(scene, 1000)
    ap.stop()
    of_us.write(1000)
    of_eu.write(1000)
    scene.wait_until(lambda: us.status()["digest"] == eu.status()["digest"], "the other two are equal")
    us.stop()
    eu.stop()
    segments = sorted(eu.data.glob("[0-9]*.journal"))
    # The first record of each segment, and in the oldest also the header and a place half a block further on.
    for segment in segments:
        flip(segment, 540)
    flip(segments[0], 5, 60_000)
    eu.start()
    status = eu.status()
    assert eu.metric("lightcone_journal_read_errors_total") == status["disk"]["journal_read_errors"] >= len(segments)
    assert "cannot read a part of its journal" in status["trouble"]
    scene.wait_until(lambda: has_logged(eu, "a part of the journal"), "the log reports it")
    ap.start()
    scene.wait_until(lambda: ap.status()["digest"] == eu.status()["digest"], "the absent region gets everything")
    of_eu.write(200)
    of_ap.write(200)
    us.start()
    scene.assert_equal(is_healthy=False)

    # The node has no second copy of the control plane's log.
    eu.stop()
    flip(next(eu.data.glob("raft-*.journal")), 540)
    refused = eu.run_offline("server")
    assert refused.returncode != 0 and "reinitialize-node" in refused.stderr.strip().splitlines()[-1]
