"""One byte of a record's value is corrupted in the store of one region, under a valid checksum, so that only the digest of all
records shows it. The corruption is detected, reported, traced to the record, and repaired by a command."""

import re
import subprocess
import time
import urllib.request
from pathlib import Path
from typing import Any

import redis
from regions import Scene, status, url

US, EU, AP = "us-east", "eu-west", "ap-northeast"

KNOWN = "has one different record in default"


def hidden_from_monitors(scene: Scene, node: Any) -> None:
    command(scene, 0, "user", "set", "watcher", "on >pw right:monitor", "--at", url(node))

    def page(path: str) -> str:
        request = urllib.request.Request(url(node) + path, headers={"Authorization": "Bearer watcher:pw"})
        with urllib.request.urlopen(request, timeout=10) as response:
            return response.read().decode()

    pages = [page(path) for path in ("/status", "/v1/overview", "/v1/alarms", "/metrics")]
    scene.hold(KNOWN in pages[0] and "note:17" not in "".join(pages), "a user with right:monitor sees the fault, but no key")


def corrupt_record(run: Any) -> None:
    """A byte is corrupted in one of three regions; it is detected, located and repaired while all regions write."""
    scene: Scene = run.scene("corrupt-record")
    looks_often(scene)
    scene.begin()
    us, eu, ap = (scene.cluster.named(name) for name in (US, EU, AP))
    books = [scene.book(node) for node in scene.nodes]
    for number in range(50):
        client(us).set(f"note:{number}", f"as-it-was-written-{number}-end")
    for book in books:
        book.write(2500)
    scene.ends_equal("before")
    eu.stop()
    corrupt_value(eu, "as-it-was-written-17-end")
    scene.start(eu)
    wrong = client(eu).get("note:17")
    scene.hold(wrong == "as-it-was-written-17-en`", f"{EU} shows the corrupt value: {wrong}")
    began = time.monotonic()

    def found() -> bool:
        told = [[each["found"] for each in status(node)["diverged"]] for node in (us, eu, ap)]
        return [len(each) for each in told] == [1, 2, 1] and all(found for each in told for found in each)

    scene.wait(found, f"all three know that {EU} differs, and by what")
    told = {node.name: status(node) for node in (us, eu, ap)}
    each = [region["found"] for node in told.values() for region in node["diverged"]]
    right = all((it["records"], it["rows"], it["examples"]) == (1, 1, ["note:17"]) for it in each)
    scene.hold(right, f"each found one record, note:17, {time.monotonic() - began:.1f} s after the start {'' if right else each}")
    scene.hold("are corrupt" in told[EU]["trouble"], f"{EU} says that its disk is wrong: {told[EU]['trouble'][:60]}...")
    scene.hold(EU in told[US]["trouble"] and KNOWN in told[US]["trouble"], f"{US} says: {told[US]['trouble'][:100]}...")
    # The log is written a moment after it is known, and once only however long one looks.
    scene.wait(lambda: KNOWN in us.log.read_text(errors="replace"), f"{US} logs it", tell=False)
    time.sleep(1)
    logged = [line for line in us.complaints() if KNOWN in line]
    scene.hold(len(logged) == 1, f"{US} logged it once {logged if len(logged) != 1 else ''}")
    scene.hold(all("note:17" not in node.log.read_text(errors="replace") for node in (us, eu, ap)), "no log names the key")
    hidden_from_monitors(scene, us)
    metrics = scrape(eu)
    scene.hold(metrics["lightcone_diverged_regions"] == 2 and metrics["lightcone_recounts_differed_total"] == 1, "metrics say so")
    page = command(scene, 0, "status", "--at", url(us))
    scene.hold("DIFFERS" in page and "note:17" in page and "lightcone repair --from" in page, "so does `lightcone status`")
    refusals(scene, eu)
    for book in books:
        book.go_on()
    said = command(scene, 0, "repair", "--at", url(eu), "--from", AP)
    scene.hold(f"repaired from {AP}" in said and "1 record in default" in said, f"while all write: {said.strip()}")
    scene.ends_equal("repaired", quietly=False)
    scene.hold(client(eu).get("note:17") == "as-it-was-written-17-end", "the record is what was written")

    def quiet() -> bool:
        return all(not status(node)["diverged"] and not status(node)["trouble"] for node in scene.nodes)

    scene.wait(quiet, "no region says any more that something differs")
    scene.hold(command(scene, 0, "repair", "--at", url(us)).strip().endswith("no differences found; 0 B received"), "another repair finds nothing")
    run.figures["corrupt_record"] = {"repair": status(eu)["repair"]}
    scene.end()


def looks_often(scene: Scene) -> None:
    """All rows are looked at in the first second of a life, not within minutes."""
    for node in scene.nodes:
        usual = node.settings

        def settings(sizes: Any, peers: Any, alone: bool, usual: Any = usual) -> dict[str, Any]:
            told = usual(sizes, peers, alone)
            told["storage"] |= {"recount_rows_per_second": 50_000}
            return told

        node.settings = settings


def corrupt_value(node: Any, text: str) -> None:
    # An example of lc-store, which `cargo xtask catchup` builds beside the server.
    corrupter = Path(node.binary).parent / "examples" / "corrupt_row"
    subprocess.run([corrupter, node.data / "records", text], check=True, timeout=60)


def refusals(scene: Scene, eu: Any) -> None:
    """What cannot be done is said, and changes nothing."""
    for region, part in (("atlantis", "unknown region 'atlantis'"), (EU, "own region")):
        said = command(scene, 1, "repair", "--at", url(eu), "--from", region)
        scene.hold(part in said, f"--from {region}: {said.splitlines()[0]}")
    ap = scene.cluster.named(AP)
    scene.links.cut(eu, ap)
    scene.wait(lambda: not all(peer["up"] for peer in status(eu)["peers"]), f"{EU} has lost {AP}", tell=False)
    said = command(scene, 1, "repair", "--at", url(eu), "--from", AP)
    scene.hold(f"{AP} is unreachable" in said, f"--from {AP}, which is cut off: {said.splitlines()[0]}")
    scene.links.cut(eu, ap, cut=False)
    scene.wait(lambda: all(peer["up"] for peer in status(eu)["peers"]), f"{EU} has {AP} again", tell=False)


def command(scene: Scene, code: int, *words: str) -> str:
    ended, out, error = scene.lightcone.text(*words)
    said = str(out if ended == 0 else error)
    scene.hold(ended == code, f"`lightcone {words[0]}` ends with {ended} {said if ended != code else ''}")
    return said


def scrape(node: Any) -> dict[str, float]:
    with urllib.request.urlopen(f"{url(node)}/metrics", timeout=10) as answer:
        text = answer.read().decode()
    return {name: float(value) for name, value in re.findall(r"^(\w+)(?:\{[^}]*\})? (\S+)$", text, re.MULTILINE)}


def client(node: Any) -> redis.Redis:
    return redis.Redis(port=node.region.resp_port, decode_responses=True, socket_timeout=60, retry=None)
