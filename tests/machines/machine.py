"""Machines that are shells: each has its own /etc, /var/lib and /tmp, and all share a network that has nothing but the loopback interface."""

import fcntl
import os
import shlex
import socket
import struct
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

INSIDE = "LIGHTCONE_TEST_INSIDE"
NAMES = ("db1", "db2", "db3")
SHIMS = ("runuser", "systemctl", "useradd")
# One network for three machines: each has its ports plus a hundred times its number.
PORTS = (6379, 7379, 8379)
TIMEOUT_S = 90


def enter() -> None:
    """Starts this program again where it may mount and has a network to itself; returns only there."""
    if os.environ.get(INSIDE) == "yes":
        set_up_loopback()
        return
    spaces = ["unshare", "-Urmnp", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*spaces, "true"], capture_output=True, check=False).returncode != 0:
        print("not checked: this machine lets nobody make namespaces; try as root, or allow them")
        print("total: 0 passed, 0 failed, 1 skipped")
        sys.exit(0)
    os.execvpe("unshare", [*spaces, sys.executable, "-u", *sys.argv], {**os.environ, INSIDE: "yes"})


def set_up_loopback() -> None:
    """A new network's own interface is down."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        request = struct.pack("16sh", b"lo", IFF_UP)
        fcntl.ioctl(control, SIOCSIFFLAGS, request.ljust(40, b"\0"))


@dataclass(frozen=True)
class Said:
    """What a command did, and whether that is what was promised."""

    code: int
    text: str
    held: bool


def replacing(folder: Path, own: Path, needed: list[Path]) -> list[str]:
    """The commands that mount `own` over `folder`. Needed paths inside `folder`, such as the checkout, stay visible."""
    paths = {form for path in needed for form in (path.absolute(), path.resolve())}
    mounts = []
    for name in sorted({path.relative_to(folder).parts[0] for path in paths if folder in path.parents}):
        (own / name).mkdir() if (folder / name).is_dir() else (own / name).touch()
        mounts.append((folder / name, own / name))
    return [shlex.join(["mount", "--rbind", str(source), str(at)]) for source, at in [*mounts, (own, folder)]]


class Machine:
    """A shell of root that stays open, as its operator's. Without a program, it has an empty /usr/local of its own."""

    def __init__(self, name: str, data: Path, program: Path | None) -> None:
        self.name, self.number = name, NAMES.index(name)
        home = data / name
        for folder in ("etc/systemd/system", "lib", "tmp", "bin", "local"):
            (home / folder).mkdir(parents=True)
        hosts = [f"127.0.0.{11 + number} {name}.example.org" for number, name in enumerate(NAMES)]
        (home / "etc/hosts").write_text("\n".join(["127.0.0.1 localhost", *hosts, ""]))
        (home / "etc/nsswitch.conf").write_text("hosts: files\n")
        (home / "etc/passwd").write_text("root:x:0:0:root:/root:/bin/bash\n")
        if program:
            (home / "bin/lightcone").symlink_to(program)
        for shim in SHIMS:
            (home / "bin" / shim).write_text(f'#!/bin/sh\nexec {sys.executable} {Path(__file__).parent}/shims.py {shim} "$@"\n')
            (home / "bin" / shim).chmod(0o755)
        needed = [data, program or data, Path(__file__), Path(sys.executable), Path(sys.prefix), Path(sys.base_prefix)]
        folders = (("etc", "/etc"), ("lib", "/var/lib"), ("tmp", "/tmp"), *([] if program else [("local", "/usr/local")]))
        mounts = [mount for source, at in folders for mount in replacing(Path(at), home / source, needed)]
        self.shell = subprocess.Popen(
            ["unshare", "-m", "bash", "-c", " && ".join([*mounts, "exec bash --norc 2>&1"])],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={"PATH": f"{home / 'bin'}:/usr/local/bin:{os.environ['PATH']}", "HOME": "/root", "LANG": "C.UTF-8"},
        )

    def told(self, command: str, promised: str = "") -> Said:
        """Runs a line. Regions agree a moment later, so what was promised has some time to come true."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            code, text = self.run(command)
            held = code == 0 and promised in ("", text.strip())
            if held or not promised or time.monotonic() > deadline:
                return Said(code, text, held)
            time.sleep(0.1)

    def run(self, command: str) -> tuple[int, str]:
        # Nobody types: a command that reads its input finds the end of it, and not the next command.
        self.shell.stdin.write(f"{{ {self.with_ports(command)}\n}} < /dev/null\nprintf '\\n{END}%s\\n' $?\n")
        self.shell.stdin.flush()
        text = ""
        for line in self.shell.stdout:
            if line.startswith(END):
                return int(line.removeprefix(END)), text.removesuffix("\n")
            text += line
        raise RuntimeError(f"the shell of {self.name} has ended: {text}")

    def with_ports(self, command: str) -> str:
        for port in PORTS:
            command = command.replace(f"0.0.0.0:{port}", f"0.0.0.0:{port + 100 * self.number}")
            for number, name in enumerate(NAMES):
                command = command.replace(f"{name}.example.org:{port}", f"{name}.example.org:{port + 100 * number}")
        return command


END = "@end of the command@"
IFF_UP = 1
SIOCSIFFLAGS = 0x8914
