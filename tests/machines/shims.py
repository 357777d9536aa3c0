"""What `useradd`, `runuser` and `systemctl` do to one program on one machine, without a system around it."""

import os
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

UNIT = Path("/etc/systemd/system/lightcone.service")
PID = Path("/etc/lightcone.pid")
TIMEOUT_S = 90


def useradd(*words: str) -> None:
    home = words[words.index("--home-dir") + 1]
    Path(home).mkdir()
    with Path("/etc/passwd").open("a") as users:
        users.write(f"{words[-1]}:x:0:0::{home}:/usr/sbin/nologin\n")


def runuser(*words: str) -> None:
    """One user is all there is."""
    command = words[words.index("--") + 1 :]
    os.execvp(command[0], command)


def systemctl(verb: str, *words: str) -> None:
    if verb == "restart":
        stop()
    elif (verb, *words) != ("enable", "--now", "lightcone"):
        sys.exit(f"systemctl {verb} {' '.join(words)}: not played here")
    start()


def stop() -> None:
    process = int(PID.read_text())
    os.kill(process, signal.SIGTERM)
    deadline = time.monotonic() + TIMEOUT_S
    while Path(f"/proc/{process}/stat").exists() and " Z " not in Path(f"/proc/{process}/stat").read_text():
        if time.monotonic() > deadline:
            sys.exit("the node does not stop")
        time.sleep(0.05)


def start() -> None:
    """As a unit of `Type=notify`: returns once the node has said that it is ready."""
    lines = [line.partition("=") for line in UNIT.read_text().splitlines()]
    settings = {name: value for name, _, value in lines}
    place = Path("/tmp/notify")
    place.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as waiting:
        waiting.bind(str(place))
        waiting.settimeout(TIMEOUT_S)
        with Path("/tmp/log").open("a") as log:
            command = shlex.split(settings["ExecStart"])
            environment = {"PATH": "/usr/bin:/bin", "NOTIFY_SOCKET": str(place)}
            node = subprocess.Popen(
                command, env=environment, cwd="/", stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        PID.write_text(str(node.pid))
        try:
            told = waiting.recv(100)
        except TimeoutError:
            sys.exit(f"the node did not say that it is ready: {Path('/tmp/log').read_text()[-2000:]}")
    if settings["Type"] != "notify" or told != b"READY=1":
        sys.exit(f"the node said {told!r}")


if __name__ == "__main__":
    {"useradd": useradd, "runuser": runuser, "systemctl": systemctl}[sys.argv[1]](*sys.argv[2:])
