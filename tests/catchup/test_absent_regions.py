"""Regions that were apart for longer than their journals reach back converge by state transfer, while clients write."""

import time

import pytest
from regions import Scene, entries, entries_applied

# Bytes per second. A node can be killed in the middle of a transfer over such a link.
SLOW = 400_000


@pytest.mark.short
def test_a_region_returns_with_its_own_writes_and_revives_no_key(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    *others, of_ap = scene.start_with_writes(2500)
    ap.cut_off(us, eu)
    of_ap.write(400)
    had = entries(us)
    ap.stop()
    client = eu.redis()
    deleted = [key for key in sorted(of_ap.texts)[:200] if client.get(key) == of_ap.texts[key]]
    client.delete(*deleted)
    of_ap.forgets(deleted)
    scene.outgrow(*others)
    ap.reconnect(us, eu)
    for book in others:
        book.go_on()
    lacks = entries(us) - had
    ap.start()
    of_ap.go_on()
    scene.wait_for_writes()
    scene.assert_equal()
    assert entries_applied(ap) < lacks
    assert ap.redis().exists(*[key for key in deleted if key not in of_ap.texts]) == 0


def test_both_sides_of_a_long_partition_converge(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    books = scene.start_with_writes(1500, resets=False)
    ap.cut_off(us, eu)
    scene.outgrow(*books)
    for book in books:
        book.go_on()
    ap.reconnect(us, eu)
    scene.wait_for_writes(1000)
    scene.assert_equal()


def test_a_returning_region_and_its_source_are_killed(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    of_us, of_eu, of_ap = scene.start_with_writes(2500)
    ap.cut_off(us, eu)
    of_ap.write(300)
    ap.stop()
    scene.outgrow(of_us, of_eu)
    ap.reconnect(eu)
    eu.set_link(ap, bandwidth_bytes_per_s=SLOW)
    of_eu.go_on()
    ap.start()
    for victim, delay_s in (ap, 2.2), (eu, 3.0), (ap, 2.6):
        of_ap.write(40)
        time.sleep(delay_s)
        victim.kill()
        victim.start()
    eu.set_link(ap, bandwidth_bytes_per_s=None)
    ap.reconnect(us)
    scene.assert_equal()
