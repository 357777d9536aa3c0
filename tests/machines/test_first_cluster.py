"""Follows docs/start/first-cluster.md verbatim, and then replaces the CA.

Each machine is a shell with its own view of the file system. shims.py stands in for the commands that need a whole system."""

import os
import shutil
import subprocess
from pathlib import Path

from harness import wait_until
from machines.machine import NAMES, Machine, follow

PAGE = Path(__file__).parents[2] / "docs/start/first-cluster.md"
NODE = "/var/lib/lightcone/node"
RENEW = f"lightcone certificate renew --config {NODE}/node.toml"
AT_FIRST = f"--at https://db1.example.org:8379 --token-file /tmp/token --authority {NODE}/authority.pem"


def test_the_guide_gives_a_cluster_whose_ca_can_be_replaced(network: list[str], tmp_path: Path) -> None:
    machines = {name: Machine(network, name, tmp_path, Path(os.environ["LIGHTCONE"]).resolve()) for name in NAMES}
    assert follow(PAGE.read_text(), machines) > 10
    replace_the_ca(list(machines.values()))
    for machine in machines.values():
        machine.must("systemctl restart lightcone")
    wait_linked(machines["db1"])
    if shutil.which("systemd-analyze"):
        command = ["systemd-analyze", "verify", tmp_path / "db1/etc/systemd/system/lightcone.service"]
        assert "lightcone.service" not in subprocess.run(command, capture_output=True, text=True, check=False).stderr


def replace_the_ca(machines: list[Machine]) -> None:
    """The steps of docs/operate/tls.md, during which every link stays up."""
    first, *others = machines
    token = first.must(f"cat {NODE}/http.token")
    for machine in others:
        machine.must(f"echo {token} > /tmp/token")
    for step in ("add-authority", "switch-authority", "drop-authority"):
        before = {machine: reloads(machine) for machine in machines}
        first.must(f"lightcone certificate {step} --config {NODE}/node.toml")
        first.must(RENEW)
        for machine in others:
            machine.must(f"{RENEW} {AT_FIRST}")
        wait_until(lambda before=before: all(reloads(each) > before[each] for each in machines), f"nodes reload after {step}")
        wait_linked(first)


def reloads(machine: Machine) -> int:
    return sum("reloaded" in line and "link certificate" in line for line in machine.must("cat /tmp/log").splitlines())


def wait_linked(machine: Machine) -> None:
    wait_until(lambda: machine.run("lightcone status --json")[1].count('"up":true') == 2, "all links are up")
