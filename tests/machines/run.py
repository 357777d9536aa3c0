"""The page about the first three machines, done as it stands: each machine is a shell with a file system view of its own, on a network that
nobody else is on. Commands that need a whole system (`systemctl`, `useradd`, `runuser`) are played by shims.py.

Ends by itself, and everything that it started ends with it."""

import argparse
import os
import re
import shutil
import subprocess
import sys
import traceback
from pathlib import Path

TESTS = Path(__file__).parents[1]
sys.path[:0] = [str(TESTS)]

from checks import Checks
from machine import NAMES, Machine, enter
from polling import comes

PAGE = TESTS.parent / "docs/start/first-cluster.md"
BLOCK = re.compile(r"^```sh on ([a-z0-9 ]+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
TOKEN = re.compile(r"--token ([0-9a-f]{98})")


def play(page: str, machines: dict[str, Machine], checks: Checks) -> None:
    """Every block on the machines that it is for, line by line; stops at the first that does not do what the page says."""
    token = "TOKEN"
    for names, block in BLOCK.findall(page):
        for name in names.split():
            for line in block.splitlines():
                command, _, promised = line.replace("--token TOKEN", f"--token {token}").partition("# => ")
                said = machines[name].told(command, promised.strip())
                checks.hold(said.held, f"{name}# {line.strip()}{'' if said.held else f': {said.code}: {said.text}'}")
                if not said.held:
                    return
                if found := TOKEN.search(said.text):
                    token = found[1]


def renewed(machines: dict[str, Machine], checks: Checks) -> None:
    """Another authority takes over step by step, as docs/operate/tls.md says, while every link stays up."""
    first, *others = machines.values()
    ask = f"--at https://{first.name}.example.org:8379 --token-file /tmp/token --authority /var/lib/lightcone/node/authority.pem"
    renew = "lightcone certificate renew --config /var/lib/lightcone/node/node.toml"

    def everywhere() -> bool:
        return all([first.told(renew).held, *(other.told(f"{renew} {ask}").held for other in others)])

    for step in ("add-authority", "switch-authority", "drop-authority"):
        said = first.told(f"lightcone certificate {step} --config /var/lib/lightcone/node/node.toml")
        checks.hold(said.held and everywhere(), f"{step}, and every node is renewed: {said.text.strip()}")
        # Nodes look at their files every two seconds, and take a change that they see twice.
        first.told("sleep 5")
        linked = comes(lambda: first.told("lightcone status --json").text.count('"up":true') == len(others))
        checks.hold(linked, "all links are up")
    again = [machine.told("systemctl restart lightcone").held for machine in machines.values()]
    linked = comes(lambda: first.told("lightcone status --json").text.count('"up":true') == len(others))
    checks.hold(all(again) and linked, "and come up again after all nodes were restarted")


def main() -> int:
    enter()
    options = arguments()
    shutil.rmtree(options.data, ignore_errors=True)
    options.data.mkdir(parents=True)
    checks = Checks()
    try:
        machines = {name: Machine(name, options.data.resolve(), Path(options.binary).resolve()) for name in NAMES}
        play(PAGE.read_text(), machines, checks)
        if not checks.failed:
            token = machines["db1"].told("cat /var/lib/lightcone/node/http.token").text.strip()
            for machine in machines.values():
                machine.told(f"echo {token} > /tmp/token")
            renewed(machines, checks)
        if shutil.which("systemd-analyze"):
            unit = options.data / "db1/etc/systemd/system/lightcone.service"
            told = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=False)
            about = [line for line in told.stderr.splitlines() if "lightcone.service" in line]
            checks.hold(about == [], f"systemd understands the unit {about}")
    except Exception as error:  # noqa: BLE001 - whatever it is, it is told as a failure
        traceback.print_exc(limit=-4, chain=False)
        checks.hold(False, f"the page: broke off with {type(error).__name__}: {error}")
    print(checks.total(), flush=True)
    # Without waiting for the shells: the kernel ends them with this process, the first of its namespace.
    os._exit(1 if checks.failed else 0)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True, metavar="FILE", help="the lightcone to run")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="recreated; kept")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
