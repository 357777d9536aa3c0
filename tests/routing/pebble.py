"""Pebble, an ACME certificate authority for tests, and certificates that are made with `openssl`."""

import json
import socket
import ssl
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from harness import wait_until
from servers import Address, Browser, Server

DAY_S = 24 * 60 * 60
# Only `openssl ca` can backdate a certificate.
CA_CONFIG = """
[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = any
copy_extensions = copy
[any]
commonName = supplied
"""


def self_signed(directory: Path, name: str, age_days: int = 0, lifetime_days: int = 90) -> Path:
    """Creates a file with a key and its certificate. `name` is as in `DNS:shop.test`."""

    def openssl(words: str) -> None:
        subprocess.run(["openssl", *words.split()], cwd=directory, capture_output=True, timeout=60, check=True)

    directory.mkdir()
    (directory / "index").touch()
    (directory / "ca.cnf").write_text(CA_CONFIG)
    start = datetime.now(UTC) - timedelta(days=age_days)
    dates = f"-startdate {start:%Y%m%d%H%M%SZ} -enddate {start + timedelta(days=lifetime_days):%Y%m%d%H%M%SZ}"
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key"
    openssl(f"req -new {key} -subj /CN=test -addext subjectAltName={name} -out request")
    openssl(f"ca -batch -config ca.cnf -selfsign -keyfile key -in request {dates} -notext -out certificate")
    both = directory / "both.pem"
    both.write_text((directory / "key").read_text() + (directory / "certificate").read_text())
    return both


def verified_names(address: Address, name: str, root: Path) -> set[str]:
    """The names of the server's certificate, which must be valid for `name`."""
    context = ssl.create_default_context(cafile=root)
    with context.wrap_socket(socket.create_connection(address, timeout=60), server_hostname=name) as tls:
        return {value for _, value in tls.getpeercert()["subjectAltName"]}


class Pebble:
    """Listens on loopback, and asks only the name server at `dns_port`. Each start forgets all accounts."""

    def __init__(self, directory: Path, ports: Iterator[int], dns_port: int) -> None:
        self.directory, self.dns_port = directory, dns_port
        self.address, self.management = ("127.0.0.1", next(ports)), ("127.0.0.1", next(ports))
        self.url = f"https://127.0.0.1:{self.address[1]}/dir"
        # The certificate of Pebble's own HTTPS server, and the root of the certificates that it issues.
        self.https, self.root = self_signed(directory / "pebble", "IP:127.0.0.1"), directory / "root.pem"
        self.server: Server | None = None

    def start(self, lifetime_s: int = 90 * DAY_S, **settings: Any) -> None:
        """Starts or restarts the authority."""
        self.stop()
        settings |= {
            "listenAddress": "{}:{}".format(*self.address),
            "managementListenAddress": "{}:{}".format(*self.management),
            "certificate": str(self.https),
            "privateKey": str(self.https),
            "certificateValidityPeriod": lifetime_s,
        }
        config = self.directory / "pebble.json"
        config.write_text(json.dumps({"pebble": settings}))
        command = ["pebble", "-config", config, "-dnsserver", f"127.0.0.1:{self.dns_port}"]
        # By default, Pebble delays validations, rejects nonces and reuses authorizations at random.
        steady = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"}
        self.server = Server(command, self.address, self.directory / "pebble.log", **steady)
        self.server.start()
        client = Browser(tls=ssl.create_default_context(cafile=self.https))
        root = wait_until(lambda: client.send(self.management, "GET", "/roots/0").body, "Pebble shows its root")
        self.root.write_bytes(root)

    def stop(self) -> None:
        if self.server:
            self.server.kill()
