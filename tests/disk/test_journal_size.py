"""The journal keeps only what another region lacks."""

import time
from typing import Any

from full_disk import DISK_MIB, VALUE_BYTES, Scene
from harness.servers import MIB


def journal(scene: Scene) -> dict[str, Any]:
    return scene.small.status()["journal"]


def test_the_journal_stays_small_while_three_times_the_disk_is_written(scene: Scene) -> None:
    def is_confirmed() -> bool:
        return not any(peer["unconfirmed_entries"] for peer in scene.small.status()["peers"])

    for number in range(3 * DISK_MIB * MIB // VALUE_BYTES):
        assert scene.write(f"again{number % 500}") == ""
        if number % 200 == 0:
            # The journal keeps what the other regions lack, so the writer must not run ahead of them.
            scene.wait_until(is_confirmed, "the other regions have all writes")
            assert scene.small.status()["journal_bytes"] < DISK_MIB * MIB / 2
    assert journal(scene)["dropped_bytes"] > DISK_MIB * MIB
    scene.servers.wait_converged()


def test_the_journal_is_kept_for_an_absent_region(scene: Scene) -> None:
    scene.far.kill()
    before = journal(scene)["dropped_bytes"]
    scene.write_all("absent", 8)
    # The node checks every few seconds which part of the journal it can drop.
    time.sleep(4)
    scene.wait_until(lambda: scene.far.region in (journal(scene)["kept_for"] or ""), "the status names the region")
    dropped = journal(scene)["dropped_bytes"]
    assert scene.small.status()["journal_bytes"] >= 8 * MIB
    # A restarted node has not heard from any peer yet, so it may drop nothing either.
    scene.small.kill()
    scene.small.start()
    assert journal(scene)["dropped_bytes"] <= dropped
    scene.far.start()
    scene.servers.wait_converged()
    scene.wait_until(lambda: journal(scene)["dropped_bytes"] > before + 4 * MIB, "the journal is truncated")
