"""`lightcone docs` with y-websocket clients and with the example editor in Chromium."""

import base64
import hmac
import json
import os
import subprocess
import threading
import time
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import wait_until

EAST, WEST, ASIA = REGIONS = ["us-east", "eu-west", "ap-northeast"]


def wait_text(js, name, text):
    wait_until(lambda: js("state", name)["text"] == text, f"{name} has the text {text[:40]!r}", timeout_s=90)


@pytest.mark.short
def test_clients_converge_under_partitions_and_kills(cluster, servers, js):
    for region in REGIONS:
        js("open", region, *servers.editor(region, "chaos"))
    wait_until(lambda: all(js("state", name)["people"] == sorted(REGIONS) for name in REGIONS), "cursors arrive")
    js("scribble", REGIONS, 80)
    cluster.fault("cut", EAST)
    cluster.fault("cut", WEST)
    js("scribble", REGIONS, 260)
    assert len({js("state", name)["text"] for name in REGIONS}) == 3
    assert js("state", EAST)["closes"] == []
    servers.kill(WEST)
    cluster.fault("kill", ASIA)
    js("scribble", REGIONS, 30)
    cluster.fault("heal")
    servers.start(WEST)
    cluster.fault("start", ASIA)
    js("scribble", REGIONS, 230)
    expected = js("expected", REGIONS)
    js("open", "late", *servers.editor(WEST, "chaos"))
    for name in [*REGIONS, "late"]:
        wait_text(js, name, expected["text"])
    for region in REGIONS:
        show = partial(servers.cli, "show", "notes:chaos", "--json", *servers.node(region))
        wait_until(lambda show=show: json.loads(show()) == expected, f"{region} has stored every edit")

    def is_compacted() -> bool:
        fields = cluster.redis(EAST).hkeys("notes:chaos")
        return any(name.startswith("s") for name in fields) and len(fields) < 700

    wait_until(is_compacted, "1,800 edits are compacted")
    js("close", ASIA)
    # After 30 s, the client would drop a silent cursor by itself.
    wait_until(lambda: ASIA not in js("state", EAST)["people"], "a cursor leaves with its editor", timeout_s=20)


def test_two_chromium_editors_converge_after_a_partition(cluster, servers, js):
    handler = partial(SimpleHTTPRequestHandler, directory=os.environ["EDITOR_DIR"] + "/dist")
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as files:
        threading.Thread(target=files.serve_forever, daemon=True).start()
        for name in (EAST, WEST):
            url, room, ticket = servers.editor(name, "browser")
            js("page", name, f"http://127.0.0.1:{files.server_port}/?server={url}&room={room}&name={name}&ticket={ticket}")
        files.shutdown()
    js("type", EAST, "shared")
    wait_until(lambda: js("shown", WEST) == {"text": "shared", "cursors": [EAST]}, "the text and the cursor arrive")
    cluster.fault("cut", EAST)
    js("type", EAST, " east")
    js("type", WEST, "west ")
    wait_until(lambda: servers.cli("show", "notes:browser", *servers.node(EAST)) == "shared east", "the edit is stored")
    assert [js("shown", name)["text"] for name in (EAST, WEST)] == ["shared east", "west shared"]
    cluster.fault("heal")
    for name in (EAST, WEST):
        wait_until(lambda name=name: js("shown", name)["text"] == "west shared east", "the editors converge", 60)


def jwt(secret: str, **claims) -> str:
    def encode(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return f"{signed}.{encode(hmac.digest(secret.encode(), signed.encode(), 'sha256'))}"


def test_bad_input_closes_only_its_own_connection(cluster, servers, js):
    url, room, ticket = servers.editor(EAST, "bad")
    secret, claims = servers.secret.read_text(), {"doc": "notes:bad", "access": "write", "exp": int(time.time()) + 900}
    js("open", "writer", url, room, jwt(secret, **claims))
    js("open", "reader", url, room, servers.ticket(room))
    js("insert", "writer", "before")
    wait_text(js, "reader", "before")

    def update(body: str) -> str:
        return f"0002{len(body) // 2:02x}{body}"

    for given, message, padding, code, reason in [
        ("", "", 0, 4401, "not signed"),
        (jwt("x" * 64, **claims), "", 0, 4401, "not signed"),
        (jwt(secret, **{**claims, "exp": 1}), "", 0, 4401, "expired"),
        (servers.ticket(room, "--for", "2s"), "", 0, 4401, "expired"),
        (servers.ticket("other", "--write"), "", 0, 4403, "another document"),
        (ticket, "09", 0, 4400, "type is unknown"),
        (ticket, update("01ffffffff0f0700"), 0, 4400, "ends too early"),
        # The second item's parent is a string.
        (ticket, update("0102070004010161016204000700016300"), 0, 4400, "contradict"),
        (ticket, "0105010901017b", 0, 4400, "not JSON"),
        (ticket, "0002", 5 << 20, 4413, "exceeds 4 MiB"),
    ]:
        closed = js("raw", f"{url}/{room}?ticket={given}", message, padding)
        assert closed[0] == code and reason in closed[1], (message, closed)
    cluster.redis(EAST).hset("notes:bad", "ugarbage", "no update")
    js("insert", "writer", "after ")
    wait_text(js, "reader", "after before")
    assert js("state", "writer")["closes"] == js("state", "reader")["closes"] == []
    assert json.loads(servers.cli("show", "notes:bad", "--json", *servers.node(EAST))) == {"text": "after before"}


def test_a_full_document_refuses_more_text(servers, js):
    js("open", "writer", *servers.editor(EAST, "full"))
    wait_until(lambda: js("state", "writer")["synced"], "the editor is connected")
    js("insert", "writer", "x", 3 << 20)
    js("insert", "writer", "y", 2 << 20)
    code, reason = wait_until(lambda: js("state", "writer")["closes"], "the editor is refused")[0]
    assert code == 4413 and "the document would exceed" in reason
    js("open", "reader", *servers.editor(WEST, "full"))
    wait_text(js, "reader", "x" * (3 << 20))


@pytest.mark.short
def test_a_reader_stays_connected_and_changes_nothing(cluster, servers, js):
    for region in (EAST, WEST):
        js("open", region, *servers.editor(region, "read"))
    js("open", "reader", f"ws://{servers.address(EAST)}", "read", servers.ticket("read"))
    js("insert", EAST, "hello world")
    for name in (WEST, "reader"):
        wait_text(js, name, "hello world")
    cluster.fault("cut", EAST)
    for region in (EAST, WEST):
        count_edits = partial(cluster.redis(region).hlen, "notes:read")
        before = count_edits()
        js("bold", region, 5)
        wait_until(lambda count=count_edits, before=before: count() > before, "the format is stored")
        # A connected writer could remove the redundant format before the reader sees it.
        js("close", region)
    cluster.fault("heal")
    wait_until(lambda: js("updatesMade", "reader"), "Yjs removes the redundant format in the reader")
    js("insert", "reader", "unseen ")
    js("open", "writer", *servers.editor(WEST, "read"))
    wait_text(js, "writer", "hello world")
    js("append", "writer", " again")
    wait_text(js, "reader", "unseen hello world again")
    assert js("state", "reader")["closes"] == []
    assert servers.cli("show", "notes:read", *servers.node(EAST)) == "hello world again"


def test_editors_get_the_values_that_were_written_also_from_a_snapshot(cluster, servers, js):
    for region in (EAST, WEST):
        js("open", region, *servers.editor(region, "values"))
    js("putValues", EAST)
    written = js("values", EAST)
    wait_until(lambda: js("values", WEST) == written, "the values arrive unchanged")
    js("insert", EAST, "x", 2 << 20)
    wait_until(lambda: [name[0] for name in cluster.redis(ASIA).hkeys("notes:values")] == ["s"], "a compaction", 90)
    js("open", ASIA, *servers.editor(ASIA, "values"))
    wait_until(lambda: js("state", ASIA)["synced"], "a new editor has the snapshot")
    assert js("values", ASIA) == written
    shown = json.loads(servers.cli("show", "notes:values", "--json", *servers.node(ASIA)))
    assert (shown["values"][0]["ke"], shown["values"][1], shown["rich"]) == (1, [123], "x")


def test_the_known_part_of_an_upload_does_not_count_towards_the_limit(servers, js):
    url, room, ticket = servers.editor(EAST, "twice")
    # Without a ticket, this editor works offline.
    js("open", "offline", url, room, "")
    js("open", "writer", url, room, ticket)
    js("open", "reader", *servers.editor(WEST, room))
    wait_until(lambda: js("state", "writer")["synced"], "the editor is connected")
    js("insert", "offline", "x", 3 << 20)
    js("upload", "writer", "offline")
    wait_text(js, "reader", "x" * (3 << 20))
    js("append", "offline", " word")
    js("upload", "writer", "offline")
    wait_text(js, "reader", "x" * (3 << 20) + " word")
    assert js("state", "writer")["closes"] == []


def test_editors_restore_a_lost_hash_but_not_a_deleted_document(cluster, servers, js):
    for region in (EAST, WEST):
        js("open", region, *servers.editor(region, "gone"))
    js("insert", EAST, "kept")
    wait_text(js, WEST, "kept")
    client = cluster.redis(EAST)
    assert client.delete("notes:gone") == 1
    wait_until(lambda: client.exists("notes:gone"), "an editor uploads the document again")
    servers.cli("delete", "notes:gone", *servers.node(EAST))
    for region in (EAST, WEST):
        wait_until(lambda region=region: [4404, "the document was deleted"] in js("state", region)["closes"], "closed")
    wait_until(lambda: client.hkeys("notes:gone") == ["deleted"], "only the marker is left")
    client.hset("notes:user", "name", "Ann")
    with pytest.raises((AssertionError, subprocess.CalledProcessError)):
        servers.cli("delete", "notes:user", *servers.node(EAST))
    assert client.hgetall("notes:user") == {"name": "Ann"}


@pytest.mark.parametrize("options", [["--merge", "siblings"], ["--placement", WEST]])
def test_a_server_refuses_a_table_that_cannot_hold_documents(cluster, options):
    table = options[0].removeprefix("--")
    cluster.create_table(table, *options)
    command = [cluster.program, "docs", "--table", table, "--no-tickets", "--listen", "127.0.0.1:0"]
    node = f"redis://127.0.0.1:{cluster.resp_port(EAST)}"
    done = subprocess.run([*command, "--of", node], check=False, capture_output=True, text=True, timeout=30)
    assert done.returncode == 1 and "cannot hold documents" in done.stderr, done


def test_a_server_names_the_active_active_table_that_it_needs(node):
    node.start()
    command = [node.program, "documents", "--table", "notes", "--no-tickets", "--of", f"redis://127.0.0.1:{node.port}"]
    for action in ("create", "alter"):
        done = subprocess.run([*command, "--listen", "127.0.0.1:0"], capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 1 and f"lightcone table {action} notes --writers any" in done.stderr, done.stderr
        node.run("table", "create", "notes")


@pytest.mark.parametrize("servers", ["restricted"], indirect=True)
def test_a_table_with_a_home_and_a_placement(cluster, servers, js):
    cluster.create_table("restricted", "--home", WEST, "--ack", "regions(2)", "--placement", f"{EAST},{WEST}")
    for region in REGIONS:
        js("open", region, *servers.editor(region, "1"))
    # Edits before the first sync would be stored as one update, and the compaction needs many.
    wait_until(lambda: all(js("state", region)["synced"] for region in (EAST, WEST)), "the editors are synced")
    js("scribble", [EAST, WEST], 150)
    for region in (EAST, WEST):
        wait_text(js, region, js("expected", [EAST, WEST])["text"])
    wait_until(lambda: any(name[0] == "s" for name in cluster.redis(WEST).hkeys("restricted:1")), "a compaction")
    outside = js("state", ASIA)
    assert (outside["text"], outside["people"], outside["closes"][0][0]) == ("", [ASIA], 1013), outside
