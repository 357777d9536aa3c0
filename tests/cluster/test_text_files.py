"""Text files mean the same however an editor has saved them."""

import json
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import redis
from harness import Node, wait_until
from receivers import tls_only
from restoring import lightcone, must

Save = Callable[[Path, str], Path]
SECRET = "s3cret" * 6


@pytest.fixture(params=["utf-8", "utf-16-le"])
def save(request: pytest.FixtureRequest) -> Save:
    """Writes a file with a byte order mark, CRLF and trailing blank lines."""

    def write(path: Path, text: str) -> Path:
        path.touch(mode=0o600)
        path.write_text(f"\ufeff{text}\n\n \n", encoding=request.param, newline="\r\n")
        return path

    return write


@pytest.mark.short
def test_a_nodes_configuration_secrets_and_certificates(node: Node, save: Save, tmp_path: Path) -> None:
    node.config.write_text(node.config.read_text().replace("[resp]", '[resp]\npassword_file = "secret"'))
    node.configure('token_file = "secret"\n[encryption]\nprovider = "file"\nkey_file = "region.key"')
    node.write_secret("secret", SECRET)
    node.write_secret("region.key", "ab" * 32)
    client = redis.Redis("127.0.0.1", node.port, password=SECRET)
    node.start()
    client.set("ann", "Dublin")
    node.stop()
    for file in filter(Path.is_file, node.directory.iterdir()):
        save(file, file.read_text())
    node.start()
    assert client.get("ann") == b"Dublin"
    assert node.http("GET", "/v1/tables", {"Authorization": f"Bearer {SECRET}"})[0] == 200
    must("table", "list", "--at", node.url, "--token-file", node.directory / "secret")
    Node(node.program, tmp_path / "shard", node.port + 3, "us-east", options=("--shard-of", str(node.directory)))
    for action in ("show", "renew", "add-authority"):
        must("certificate", action, "--config", node.config)


def test_policies_scripts_plans_and_passwords(node: Node, save: Save, tmp_path: Path) -> None:
    node.start()
    file, at = tmp_path / "file", ("--at", node.url)
    must("table", "create", "carts", "--policy", save(file, 'merge = "siblings"'), *at)
    assert '"siblings"' in must("table", "show", "carts", "--json", *at)
    function = "return function(key, versions)\n  return versions[1].value\nend"
    must("table", "create", "notes", "--merge-file", save(file, function), *at)
    assert "versions[1].value\n" in must("table", "show", "notes", *at)
    must("user", "set", "ann", "on +ping", "--password-file", save(file, SECRET), *at)
    wait_until(redis.Redis("127.0.0.1", node.port, username="ann", password=SECRET).ping, "ann signs in")
    file.write_text(must("plan", "--example"))
    assert must("plan", file) == must("plan", save(file, file.read_text()))


def test_round_trips_from_a_spreadsheet(node: Node, save: Save, tmp_path: Path) -> None:
    node.start()
    rows = ["10.0.0.0/24,us-east,0", 'Network;Region;ms\n"10.0.0.0/24";"us-east";1\n;;', "10.0.0.0/24\tus-east\t2\t"]
    for ms, text in enumerate(rows):
        stored = must("route", "latencies", "--import", save(tmp_path / "file", text), "--json", "--at", node.url)
        assert json.loads(stored) == {"10.0.0.0/24": {"us-east": ms}}


def test_lists_of_keys_and_of_erasures(new_node: Callable[..., Node], save: Save, tmp_path: Path) -> None:
    node, restored, file = new_node(), new_node(), tmp_path / "file"
    node.start()
    node.redis().mset(dict.fromkeys(["ann", "zoë", "bob", "kept"], 1))
    must("backup", "--region", "us-east", "--to", tmp_path / "backups", "--at", node.url)
    erase = ("erase", "--json", "--at", node.url, "--keys-from")
    file.write_text("kept\n", encoding="utf-16-le")
    refused = lightcone(*erase, file)
    assert refused.returncode != 0 and "save it as UTF-8" in refused.stderr
    assert json.loads(must(*erase, save(file, "ann\nzoë")))["keys"] == 2
    subprocess.run([node.program, *erase, "-"], input=save(file, "bob").read_bytes(), timeout=120, check=True)
    assert node.redis().keys() == ["kept"]
    save(file, must("erase", "export", "--at", node.url))
    done = must("restore", "--config", restored.config, "--from", tmp_path / "backups", "--erasures", file, "--json")
    assert json.loads(done)["erased"] == 3


@pytest.fixture
def service(tmp_path: Path) -> Iterator[tuple[str, list[str]]]:
    """The URL of an HTTPS server that refuses every request, and the values of the headers that it has got."""
    values: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            values.extend(self.headers.values())
            self.send_error(403)

        do_POST = do_PUT = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = tls_only(ssl.TLSVersion.TLSv1_3, tmp_path).wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}", values
        server.shutdown()


ACCESS_KEY = 'access_key_id = "test"\nsecret_access_key_file = "secret"'
SERVICES = {
    "transit": '[encryption]\nprovider = "transit"\nkey = "k"\ntoken_file = "secret"\nurl',
    "kms": f'[encryption]\nprovider = "aws-kms"\nkey = "k"\naws_region = "test"\n{ACCESS_KEY}\nsession_token_file = "secret"\nurl',
    "archive": f'[archive]\nurl = "s3://shop/archive"\nlocation = "us-east"\n{ACCESS_KEY}\nendpoint',
}


@pytest.mark.parametrize("name", SERVICES)
def test_the_ca_and_token_of_a_service(node: Node, save: Save, service: tuple[str, list[str]], name: str, tmp_path: Path) -> None:
    url, headers = service
    save(node.directory / "service.pem", (tmp_path / "hook.pem").read_text())
    save(node.directory / "secret", SECRET)
    node.configure(f'{SERVICES[name]} = "{url}"\nauthority_file = "service.pem"')
    node.process = subprocess.Popen([node.program, "server", "--config", node.config])
    wait_until(lambda: headers, "the node trusts the service")
    assert name == "archive" or SECRET in headers
