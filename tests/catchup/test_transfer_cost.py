"""What a state transfer costs, and what a node reports about its progress."""

import time
from typing import Any

import pytest
from harness.pipeline import Pipeline
from harness.servers import MIB, Server
from regions import Scene, dropped, position, wire_bytes, write_records

# A key, its value and their metadata.
RECORD_BYTES = 200
# Bytes per second. The transfer over such a link takes longer than any request's timeout.
NARROW = 300_000


def test_the_cost_depends_on_the_records_that_differ(scene: Scene, pytestconfig: pytest.Config) -> None:
    us, eu, ap = scene.nodes
    scene.servers.set("storage", journal_retain_bytes=1 << 30)
    scene.start()
    records = pytestconfig.getoption("records") or 30_000
    write_records(us, range(records))
    scene.servers.wait_converged(300)
    idle_bytes_per_s = idle_traffic(ap)
    for differing in (0, 1000):
        ends = {node: position(node) for node in (us, eu)}
        ap.stop()
        if differing:
            write_records(us, range(records)[:: records // differing][:differing])
        grow_journal(us, 3 * MIB)
        for node in ends:
            # The stop flushes the records, and the next start has a short journal.
            node.set("storage", journal_retain_bytes=MIB)
            node.stop()
            node.start()
        scene.wait_until(lambda ends=ends: all(dropped(node) > end for node, end in ends.items()), "the journals are truncated")
        ap.start()
        began = time.monotonic()
        scene.servers.wait_converged(120)
        spent, idle = wire_bytes(ap), idle_bytes_per_s * (time.monotonic() - began + 1)
        print(f"{differing} of {records} records differ: {spent} bytes, of which {idle:.0f} are idle traffic")
        assert spent <= 2 * differing * RECORD_BYTES + 65_536 + idle
    scene.assert_healthy()


def idle_traffic(node: Server) -> float:
    """Bytes per second on a node's links, some time after the last write."""
    time.sleep(2)
    before = wire_bytes(node)
    time.sleep(3)
    return (wire_bytes(node) - before) / 3


def grow_journal(node: Server, more_bytes: int) -> None:
    """Overwrites one key, so that only one more record differs."""
    with Pipeline(node.port) as pipeline:
        for _ in range(more_bytes // 600_000 + 1):
            pipeline.run([("SET", "again", f"{number:0600}") for number in range(1000)])


def test_a_transfer_over_a_slow_link_reports_its_progress(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    ap.cut_off(eu)
    us.set_link(ap, bandwidth_bytes_per_s=NARROW)
    scene.start(us, eu)
    write_records(us, range(30_000))
    ap.start()
    began = time.monotonic()

    def under_way() -> dict[str, Any] | None:
        progress = ap.status()["filling"]
        return progress if progress and progress["seconds_left"] is not None and (progress["share_left"] or 1) < 0.7 else None

    progress = scene.wait_until(under_way, "the node reports its progress")
    estimate_s = time.monotonic() - began + progress["seconds_left"]
    scene.servers.wait_converged(120)
    assert (progress["kind"], progress["from"]) == ("catch_up", us.region)
    # A busy machine can delay the rest of the transfer by any amount, so the estimate's minimum comes from the bandwidth.
    assert wire_bytes(ap) / NARROW / 3 < estimate_s < (time.monotonic() - began) * 3
    status = ap.status()
    assert (status["filling"], status["counters"]["catch_ups"]) == (None, 1)
    scene.assert_healthy()
