"""Runs the Setup section of docs/routing/gateway.md, on loopback and with Pebble as the certificate authority."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path

from dig import TOKYO, dig
from harness import Cluster, wait_until
from pebble import Pebble, verified_names
from servers import Server, wait_healthy

HERE = Path(__file__).parent
US, EU, AP = "us-east", "eu-west", "ap-northeast"
NAME = "shop.lightcone.test"
DOCUMENTED = {US: "192.0.2.1:443", EU: "198.51.100.1:443", AP: "203.0.113.1:443"}
HOSTS = {US: "127.0.1.1", EU: "127.0.1.2", AP: "127.0.1.3"}


def documented_blocks() -> list[str]:
    section = (HERE / "../../docs/routing/gateway.md").read_text().partition("\n## Setup\n")[2].partition("\n## ")[0]
    return re.findall(r"^```\w+\n(.*?)^```", section, re.DOTALL | re.MULTILINE)


def localized(block: str, replacements: Mapping[str, object]) -> str:
    """Replaces the example's values, and checks that no address of another machine is left."""
    block = block.replace("shop.geo.example.org", NAME)
    for example, local in replacements.items():
        assert example in block, f"the section no longer has {example}"
        block = block.replace(example, str(local))
    hosts = re.findall(r"://([^/:\s]+)", block) + re.findall(r"\d+\.\d+\.\d+\.\d+", block)
    assert all(host.startswith("127.") for host in hosts), block
    return block


def home_that_trusts(root: Path, home: Path) -> Path:
    """Chromium reads further CAs from the NSS database in the home directory."""
    database = home / ".pki/nssdb"
    database.mkdir(parents=True)
    for action in (["-N", "--empty-password"], ["-A", "-n", "Pebble", "-t", "C,,", "-i", root]):
        subprocess.run(["certutil", "-d", f"sql:{database}", *action], timeout=60, check=True)
    return home


def test_django_gets_its_certificate_serves_chromium_over_http2_and_survives_the_loss_of_a_region(
    start_cluster: Callable[..., Cluster], stack: ExitStack, ports: Iterator[int], tmp_path: Path
) -> None:
    # The name servers take three ports in a row.
    dns, _, _, port = (next(ports) for _ in range(4))
    cluster = start_cluster(options=["--dns", "--dns-base", str(dns)])
    pebble = Pebble(tmp_path, ports, dns)
    stack.callback(pebble.stop)
    pebble.start()
    declaration, django_settings, gateway_command = documented_blocks()
    environment = {
        "PATH": f"{cluster.program.parent}:{os.environ['PATH']}",
        "LIGHTCONE_AT": cluster.url(US),
        "ACME_DIRECTORY": pebble.url,
        "SSL_CERT_FILE": str(pebble.https),
    }

    script = localized(declaration, {DOCUMENTED[region]: f"{host}:{port}" for region, host in HOSTS.items()})
    subprocess.run(["bash", "-ec", script], cwd=tmp_path, env={**os.environ, **environment}, timeout=120, check=True)
    for node in cluster.nodes:
        wait_until(lambda node=node: "shop-gateway" in cluster.cli("user", "list", node=node), f"{node} has the user")
    (tmp_path / "settings.py").write_text(localized(django_settings, {}))

    sites, gateways = {}, {}
    for region, host in HOSTS.items():
        address, redis_url = ("127.0.0.1", next(ports)), f"redis://127.0.0.1:{cluster.resp_port(region)}"
        command = [sys.executable, HERE / "django_site.py", address[1], redis_url, tmp_path / "settings.py"]
        sites[region] = stack.enter_context(Server(command, address, tmp_path / f"django-{region}.log"))
        replacements = {
            "--region eu-west": f"--region {region}",
            DOCUMENTED[EU]: f"{host}:{port}",
            "127.0.0.1:3000": sites[region],
            "https://db.eu.example.org:8379": cluster.url(region),
            "https://db.us.example.org:8379": cluster.url(EU if region == US else US),
            "/var/lib/shop-acme": tmp_path / region,
            "/etc/ssl/certs/ca-certificates.crt": pebble.root,
        }
        command = ["bash", "-c", f"cd {tmp_path} && exec {localized(gateway_command, replacements)}"]
        gateway = Server(command, (host, port), tmp_path / f"gateway-{region}.log", **environment)
        gateways[region] = stack.enter_context(gateway)
        own, shared = sorted(verified_names(gateway.address, NAME, pebble.root))
        assert own.endswith(f".gateway.{NAME}") and shared == NAME
    wait_healthy(cluster, "shop")

    home = home_that_trusts(pebble.root, tmp_path / "home")

    def resolve() -> list[str]:
        return dig(dns, NAME, subnet=TOKYO).answers

    def add_to_cart(item: str, host: str) -> tuple[str, str]:
        """Submits the form at this gateway. Returns the region and the cart of the next page."""
        command = ["node", HERE / "visit.mjs", f"https://{NAME}:{port}/", host, home / "cookies.json", item]
        output = subprocess.check_output(command, env={**os.environ, "HOME": str(home)}, timeout=300)
        seen = json.loads(output)
        assert seen["protocol"] == "h2"
        return seen["region"], seen["cart"]

    assert resolve() == [HOSTS[AP]]
    assert add_to_cart("tea", HOSTS[AP]) == (AP, "tea")

    # Replication is asynchronous, so only a write that has left the region can outlive it.
    cluster.wait_converged()
    cluster.fault("kill", AP)
    gateways[AP].kill()
    sites[AP].kill()
    wait_until(lambda: resolve() in ([HOSTS[US]], [HOSTS[EU]]), "DNS names a surviving region")
    region, cart = add_to_cart("rice", resolve()[0])
    assert (region in (US, EU), cart) == (True, "tea rice")

    # A gateway without its application forwards, and so verifies the certificate of the other gateway.
    sites[EU].kill()
    assert add_to_cart("salt", HOSTS[EU])[0] == US
