#!/usr/bin/env python3
"""Stands in for `systemctl enable --now lightcone`: runs the unit's command as the unit's user, and waits for READY=1."""

import shlex
import socket
import subprocess
import sys
from pathlib import Path

if sys.argv[1:] != ["enable", "--now", "lightcone"]:
    sys.exit(f"systemctl {sys.argv[1:]} is not supported here")
units = [Path(folder, "systemd/system/lightcone.service") for folder in ("/etc", "/lib")]
unit = dict(line.partition("=")[::2] for line in next(filter(Path.exists, units)).read_text().splitlines())
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications, Path("/tmp/log").open("a") as log:
    notifications.bind("/tmp/notify")
    notifications.settimeout(60)
    Path("/tmp/notify").chmod(0o666)
    account = {"user": unit["User"], "group": unit["User"], "extra_groups": []}
    streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
    node = subprocess.Popen(shlex.split(unit["ExecStart"]), env={"NOTIFY_SOCKET": "/tmp/notify"}, **account, **streams)
    Path("/tmp/pid").write_text(str(node.pid))
    sys.exit(notifications.recv(100) != b"READY=1")
