"""Gateways get their certificates from Pebble, which asks the cluster's name server. The tests share one cluster."""

import http.client
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from dig import dig
from harness import Cluster, running_cluster, wait_until
from harness.ports import port_block
from pebble import Pebble, self_signed, verified_names
from servers import Server, declare_service, write_secret

US, EU = "us-east", "eu-west"


@pytest.fixture(scope="module")
def dns() -> Iterator[int]:
    """The port of the name server in us-east."""
    with port_block() as base_port:
        yield base_port


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, dns: int) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("acme"), options=["--dns", "--dns-base", str(dns)]) as cluster:
        yield cluster


class Site:
    """A service of its own with a gateway in eu-west, and a certificate authority that is not started yet."""

    def __init__(self, cluster: Cluster, dns: int, stack: ExitStack, ports: Iterator[int], directory: Path) -> None:
        self.cluster, self.stack, self.directory, self.state = cluster, stack, directory, directory / "acme"
        self.service = f"site{len(cluster.http('GET', '/v1/routes')[1]['services'])}"
        self.name, self.address = f"{self.service}.lightcone.test", ("127.0.0.1", next(ports))
        self.pebble = Pebble(directory, ports, dns)
        stack.callback(self.pebble.stop)
        self.declare(dns_name=self.name)
        self.command = [cluster.program, "gateway", "--service", self.service, "--region", EU]
        self.command += ["--at", f"{cluster.url(EU)},{cluster.url(US)}", "--upstream", f"127.0.0.1:{next(ports)}"]
        self.command += ["--listen", f"127.0.0.1:{self.address[1]}", "--acme-state", self.state]
        self.command += ["--secret-file", write_secret(directory / "secret", "s" * 32)]
        self.acme = ["--acme-directory", self.pebble.url, "--acme-authority", self.pebble.https]

    def declare(self, **service: Any) -> None:
        declare_service(self.cluster, self.service, endpoints={EU: [f"127.0.0.1:{self.address[1]}"]}, **service)

    def gateway(self, *options: object) -> Server:
        command = [*self.command, *self.acme, *options]
        return self.stack.enter_context(Server(command, self.address, self.directory / "gateway.log"))

    def refusal(self, *options: object) -> str:
        """The error of a gateway that must not start."""
        command = [str(word) for word in (*self.command, *options)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 2, done.stderr
        return done.stderr

    def store_certificate(self, age_days: int) -> None:
        """Stores a certificate for 90 days, as an earlier run of the gateway would have."""
        pem = self_signed(self.directory / "old", f"DNS:{self.name}", age_days).read_text()
        self.state.mkdir(mode=0o700)
        write_secret(self.state / "certificate.pem", f"Directory: {self.pebble.url}", f"Names: {self.name}", pem)

    def certificate(self) -> str:
        return ssl.get_server_certificate(self.address, timeout=60)

    def names(self) -> set[str]:
        """The certificate's names besides the one that only this gateway has."""
        names = verified_names(self.address, self.name, self.pebble.root)
        names.remove(self.own_name())
        return names

    def own_name(self) -> str:
        return f"{(self.state / 'number').read_text().strip()}.gateway.{self.name}"

    def alarm(self, node: str = EU) -> dict[str, Any]:
        alarms = self.cluster.http("GET", "/v1/alarms", node=node)[1]["alarms"]
        return next((alarm for alarm in alarms if alarm["id"] == f"certificate:{self.service}@{EU}"), {})

    def severity_of(self, text: str, node: str = EU) -> str:
        """Waits for an alarm with this text."""
        wait_until(lambda: text in self.alarm(node).get("text", ""), f"{node} has an alarm with {text!r}", 120)
        return self.alarm(node)["severity"]


@pytest.fixture
def site(cluster: Cluster, dns: int, stack: ExitStack, ports: Iterator[int], tmp_path: Path) -> Site:
    return Site(cluster, dns, stack, ports, tmp_path)


def test_a_certificate_with_a_wildcard_is_obtained_and_survives_a_restart(site: Site, dns: int) -> None:
    site.pebble.start()
    gateway = site.gateway("--redirect", f"https://{{region}}.{site.name}", "--acme-email", "ops@lightcone.test")
    assert verified_names(site.address, f"{EU}.{site.name}", site.pebble.root) == {site.name, f"*.{site.name}", site.own_name()}
    wait_until(lambda: not dig(dns, f"_acme-challenge.{site.name}", "TXT").answers, "the challenges are removed")
    modes = {path.name: path.stat().st_mode & 0o777 for path in (site.state, *site.state.iterdir())}
    assert modes == {"acme": 0o700, "account.json": 0o600, "certificate.pem": 0o600, "number": 0o600}
    assert "is in use" in site.refusal(*site.acme)

    first = site.certificate()
    site.pebble.stop()
    gateway.kill()
    gateway.start()
    assert site.certificate() == first


def test_six_gateways_order_different_names_and_redirect_plain_http(site: Site, ports: Iterator[int]) -> None:
    site.pebble.start()
    ordered, plain = set(), next(ports)
    for _ in range(6):
        gateway = site.gateway("--http-listen", f"127.0.0.1:{plain}")
        ordered.add(frozenset(verified_names(site.address, site.name, site.pebble.root)))
        connection = http.client.HTTPConnection("127.0.0.1", plain, timeout=60)
        connection.request("GET", "/cart?id=1", headers={"Host": site.name})
        assert connection.getresponse().getheader("Location") == f"https://{site.name}/cart?id=1"
        gateway.kill()
        shutil.rmtree(site.state)
    assert len(ordered) == 6


def test_a_running_gateway_renews_also_at_an_authority_that_has_lost_its_account(site: Site) -> None:
    site.pebble.start(lifetime_s=30)
    site.gateway()
    first, account = site.certificate(), (site.state / "account.json").read_text()
    wait_until(lambda: site.certificate() != first, "the certificate is renewed", 120)
    assert (site.state / "account.json").read_text() == account
    site.pebble.start()
    assert wait_until(site.names, "the certificate has the new root", 120) == {site.name}


def test_a_new_name_of_the_service_gets_into_the_certificate(site: Site) -> None:
    site.pebble.start()
    site.gateway()
    site.declare(dns_name=site.name, gateways={EU: [f"gateway.{site.name}:443"]})
    wait_until(lambda: site.names() == {site.name, f"gateway.{site.name}"}, "the certificate has both names", 120)


def test_a_failing_authority_leaves_the_old_certificate_and_raises_an_alarm(site: Site) -> None:
    site.store_certificate(age_days=70)
    gateway = site.gateway()
    old = site.certificate()
    for node in (EU, US):
        assert site.severity_of("expires in 19 days", node) == "warning"
    assert site.pebble.url in site.alarm()["text"]

    def restart(**settings: Any) -> None:
        """A new process does not wait for the pause after the earlier failures."""
        gateway.kill()
        site.pebble.start(**settings)
        gateway.start()

    restart(domainBlocklist=[site.name])
    assert site.severity_of("rejectedIdentifier") == "warning"
    assert site.certificate() == old
    restart()
    assert wait_until(site.names, "the certificate is replaced", 120) == {site.name}
    wait_until(lambda: not site.alarm(), "the alarm ends", 120)


def test_a_gateway_without_a_certificate_keeps_its_port_closed_and_raises_a_critical_alarm(site: Site) -> None:
    site.pebble.start()
    # The name server refuses this name, so the validation fails.
    command = [*site.command, *site.acme, "--acme-name", "www.elsewhere.test"]
    gateway = subprocess.Popen([str(word) for word in command])
    site.stack.callback(gateway.kill)
    assert site.severity_of("TXT") == "critical"
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(site.address, timeout=60)
    gateway.terminate()
    assert gateway.wait(timeout=60) == 0


def test_unusable_options_are_refused_at_once(site: Site) -> None:
    assert "--acme-directory" in site.refusal()
    assert "https://" in site.refusal("--acme-directory", site.pebble.url.replace("https", "http"))
    assert "host name" in site.refusal(*site.acme, "--acme-name", "192.0.2.1")
    assert "--redirect" in site.refusal(*site.acme, "--redirect", f"http://{{region}}.{site.name}")
    files = ["--tls-certificate", site.pebble.https, "--tls-key", site.pebble.https]
    assert "cannot be used with" in site.refusal(*site.acme, *files)

    password = write_secret(site.directory / "password", "p" * 32)
    site.cluster.cli("user", "set", "watcher", "on right:monitor", "--password-file", str(password))
    for node in (EU, US):
        wait_until(lambda node=node: "watcher" in site.cluster.cli("user", "list", node=node), f"{node} has the user")
    token = write_secret(site.directory / "token", "watcher:" + "p" * 32)
    assert "right:gateway" in site.refusal(*site.acme, "--token-file", token)

    site.declare(dns_name=None)
    assert "has no DNS name" in site.refusal(*site.acme)
