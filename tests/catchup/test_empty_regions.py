"""A region without data gets records instead of the entries that the journals have dropped, while clients write."""

import shutil

import pytest
from regions import Scene, entries, entries_applied

# Bytes per second. A node can be killed in the middle of a transfer over such a link.
SLOW = 400_000


def test_a_fourth_region_joins(scene: Scene) -> None:
    scene.start()
    books = [scene.book(node) for node in scene.nodes]
    scene.outgrow(*books)
    for book in books:
        book.go_on()
    before = entries(scene.nodes[0])
    fourth = scene.join("sa-east")
    fourth.start()
    scene.book(fourth).go_on()
    scene.wait_for_writes()
    scene.assert_equal()
    assert entries_applied(fourth) < before


@pytest.mark.parametrize("way", ["replaced", "reinitialized"])
def test_a_region_returns_without_its_data_directory(scene: Scene, way: str) -> None:
    us, eu, _ = scene.nodes
    scene.start()
    of_us, _, of_ap = books = [scene.book(node) for node in scene.nodes]
    scene.outgrow(*books)
    scene.assert_equal()
    before = entries(us)
    eu.stop()
    of_us.go_on()
    of_ap.go_on()
    shutil.rmtree(eu.data)
    if way == "replaced":
        us.commit("region", "remove-node", str(eu.id))
        scene.nodes.remove(eu)
        empty = scene.join(eu.region)
    else:
        us.commit("region", "renew-node", str(eu.id))
        scene.reinitialized.append(empty := eu)
    empty.start()
    scene.book(empty, part="-again").go_on()
    scene.wait_for_writes()
    scene.assert_equal()
    assert entries_applied(empty) < before
    assert empty.status()["replica"] != f"r{eu.id}", "the node writes under a new replica id"


def test_the_receiver_and_the_source_are_killed_during_a_transfer(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    ap.cut_off(us)
    eu.set_link(ap, bandwidth_bytes_per_s=SLOW)
    scene.start(us, eu)
    of_us, of_eu = scene.book(us), scene.book(eu)
    scene.outgrow(of_us, of_eu)
    keys = us.status()["keys"]
    of_us.go_on()
    ap.start()
    for victim, share in (ap, 0.15), (eu, 0.3), (ap, 0.5), (eu, 0.7):
        scene.wait_until(lambda share=share: ap.status()["keys"] > keys * share, f"{share:.0%} of the keys arrive")
        assert ap.status()["keys"] < keys * 0.95, "the transfer is still running"
        victim.kill()
        victim.start()
    eu.set_link(ap, bandwidth_bytes_per_s=None)
    ap.reconnect(us)
    scene.book(ap).write(300)
    scene.assert_equal()
