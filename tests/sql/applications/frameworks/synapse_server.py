"""Synapse creates its schema and runs its background updates. Two users then chat, synchronize and search."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

import psycopg2
import requests

url, port = urlsplit(os.environ["DATABASE_URL"]), int(os.environ["HTTP_PORT"])
generous = {"per_second": 1000, "burst_count": 1000}
database = {"dbname": url.path[1:], "user": url.username, "password": url.password, "host": url.hostname, "port": url.port}
config = {
    "server_name": "localhost",
    "report_stats": False,
    "macaroon_secret_key": "test",
    "signing_key": "ed25519 a_test " + "A" * 43,
    # It contacts no other server.
    "trusted_key_servers": [],
    "federation_domain_whitelist": [],
    "listeners": [{"port": port, "bind_addresses": ["127.0.0.1"], "type": "http", "resources": [{"names": ["client"]}]}],
    "database": {"name": "psycopg2", "args": database},
    "enable_registration": True,
    "enable_registration_without_verification": True,
    "bcrypt_rounds": 4,
    "rc_message": generous,
    "background_updates": {"sleep_enabled": False},
    "user_directory": {"search_all_users": True},
}
Path("homeserver.yaml").write_text(json.dumps(config))


def call(method: str, path: str, token: str = "", **body) -> dict:
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    response = requests.request(method, f"http://127.0.0.1:{port}/_matrix/client/v3/{path}", json=body, headers=headers, timeout=60)
    assert response.ok, f"{path}: {response.text}"
    return response.json()


def until(check):
    deadline = time.monotonic() + 600
    while not (found := check()):
        assert server.poll() is None and time.monotonic() < deadline, Path("synapse.log").read_text()[-3000:]
        time.sleep(0.5)
    return found


def is_ready() -> bool:
    try:
        call("GET", "login")
    except requests.ConnectionError:
        return False
    with psycopg2.connect(**database) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT FROM background_updates")
        return not cursor.rowcount


def chat() -> None:
    dummy = {"type": "m.login.dummy"}
    ann, bob = (call("POST", "register", username=it, password="secret", auth=dummy)["access_token"] for it in ("ann", "bob"))
    room = call("POST", "createRoom", ann, name="Kitchen", invite=["@bob:localhost"])["room_id"]
    call("POST", f"join/{room}", bob)
    since = call("GET", "sync", bob)["next_batch"]
    for number, text in enumerate(["baking bread today", "the breads are baked", "who wants soup?"]):
        event = call("PUT", f"rooms/{room}/send/m.room.message/{number}", ann, msgtype="m.text", body=text)["event_id"]
    call("POST", f"rooms/{room}/receipt/m.read/{event}", bob)
    print([it["content"]["body"] for it in call("GET", f"sync?since={since}", bob)["rooms"]["join"][room]["timeline"]["events"]])
    found = call("POST", "search", bob, search_categories={"room_events": {"search_term": "bake bread", "order_by": "recent"}})
    found = found["search_categories"]["room_events"]
    print(found["count"], sorted(found["highlights"]), [it["result"]["content"]["body"] for it in found["results"]])
    print([it["user_id"] for it in until(lambda: call("POST", "user_directory/search", ann, search_term="bo")["results"])])
    call("POST", f"rooms/{room}/leave", bob)
    print(list(call("GET", f"rooms/{room}/joined_members", ann)["joined"]))


with open("synapse.log", "w") as log:
    server = subprocess.Popen([sys.executable, "-m", "synapse.app.homeserver", "-c", "homeserver.yaml"], stdout=log, stderr=log)
try:
    until(is_ready)
    chat()
    print([line[-200:] for line in Path("synapse.log").read_text().splitlines() if " - ERROR - " in line])
finally:
    server.terminate()
    server.wait()
