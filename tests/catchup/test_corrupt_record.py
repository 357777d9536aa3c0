"""One byte of a value is corrupted under a valid checksum, so that only the digests differ. It needs `examples/corrupt_row`."""

import json
import subprocess
import time

from harness.logs import logged_errors
from harness.servers import Server
from regions import Scene

KEY, VALUE = "note:17", "as-it-was-written-17-end"
FINDING = "has one different record in default"


def test_a_corrupt_record_is_found_reported_and_repaired(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    # The nodes scrub all rows in their first second.
    scene.servers.set("storage", recount_rows_per_second=50_000)
    scene.start()
    books = [scene.book(node) for node in scene.nodes]
    for number in range(50):
        us.redis().set(f"note:{number}", f"as-it-was-written-{number}-end")
    for book in books:
        book.write(2500)
    scene.assert_equal()
    eu.stop()
    subprocess.run([eu.program.parent / "examples/corrupt_row", eu.data / "records", VALUE], check=True, timeout=60)
    eu.start()
    assert eu.redis().get(KEY) == "as-it-was-written-17-en`"

    assert_reported(scene)
    assert_hidden_from_monitors(us)
    assert_bad_sources_are_refused(scene)
    for book in books:
        book.go_on()
    output = eu.cli("repair", "--from", ap.region)
    assert f"repaired from {ap.region}" in output and "1 record in default" in output
    scene.assert_equal(is_healthy=False)
    assert eu.redis().get(KEY) == VALUE
    scene.wait_until(
        lambda: not any(node.status()[name] for node in scene.nodes for name in ("diverged", "trouble")),
        "no region reports a difference",
    )
    assert us.cli("repair").strip().endswith("no differences found; 0 B received")


def assert_reported(scene: Scene) -> None:
    us, eu, _ = scene.nodes

    def all_findings() -> list[dict] | None:
        found = [[peer["found"] for peer in node.status()["diverged"]] for node in scene.nodes]
        findings = [finding for of_node in found for finding in of_node]
        return findings if [len(of_node) for of_node in found] == [1, 2, 1] and all(findings) else None

    for finding in scene.wait_until(all_findings, "all regions know how eu-west differs"):
        assert (finding["records"], finding["rows"], finding["examples"]) == (1, 1, [KEY])
    assert "are corrupt" in eu.status()["trouble"]
    trouble = us.status()["trouble"]
    assert eu.region in trouble and FINDING in trouble
    scene.wait_until(lambda: FINDING in us.log.read_text(errors="replace"), "us-east logs it")
    # A repeated message would appear in this time.
    time.sleep(1)
    assert sum(FINDING in line for line in logged_errors([us.log])) == 1
    assert not any(KEY in node.log.read_text(errors="replace") for node in scene.nodes)
    assert (eu.metric("lightcone_diverged_regions"), eu.metric("lightcone_recounts_differed_total")) == (2, 1)
    page = us.cli("status")
    assert "DIFFERS" in page and KEY in page and "lightcone repair --from" in page


def assert_hidden_from_monitors(node: Server) -> None:
    """A user with `right:monitor` sees the fault, but no key."""
    node.cli("user", "set", "watcher", "on >pw right:monitor")
    for path in ("/status", "/v1/overview", "/v1/alarms", "/metrics"):
        status, body = node.http("GET", path, {"Authorization": "Bearer watcher:pw"})
        assert status == 200 and KEY not in json.dumps(body)
        assert path != "/status" or FINDING in json.dumps(body)


def assert_bad_sources_are_refused(scene: Scene) -> None:
    _, eu, ap = scene.nodes

    def refusal(region: str) -> str:
        done = eu.run("repair", "--from", region)
        assert done.returncode == 1, done.stdout
        return done.stderr

    assert "unknown region 'atlantis'" in refusal("atlantis")
    assert "own region" in refusal(eu.region)
    eu.cut_off(ap)
    scene.wait_until(lambda: not all(peer["up"] for peer in eu.status()["peers"]), "the link is down")
    assert f"{ap.region} is unreachable" in refusal(ap.region)
    eu.reconnect(ap)
    scene.wait_until(lambda: all(peer["up"] for peer in eu.status()["peers"]), "the link is up")
