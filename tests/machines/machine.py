"""Machines that are shells: each has its own /etc, /var/lib and /tmp, and all share a network that has nothing but the loopback interface."""

import fcntl
import os
import re
import shlex
import socket
import struct
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness import wait_until

NAMES = ("db1", "db2", "db3")
SHIMS = ("runuser", "systemctl", "useradd")
# One network for three machines: each has its ports plus a hundred times its number.
PORTS = (5432, 6379, 7379, 8379)
BLOCK = re.compile(r"^```sh on ([a-z0-9 ]+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"[^\n]*<<END\n.*?\nEND|[^\n]+", re.DOTALL)
TOKEN = re.compile(r"--token ([0-9a-f]{98})")


def set_up_loopback() -> None:
    """A new network's own interface is down."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        request = struct.pack("16sh", b"lo", IFF_UP)
        fcntl.ioctl(control, SIOCSIFFLAGS, request.ljust(40, b"\0"))


def replacing(folder: Path, own: Path, needed: list[Path]) -> list[str]:
    """The commands that mount `own` over `folder`. Needed paths inside `folder`, such as the checkout, stay visible."""
    paths = {form for path in needed for form in (path.absolute(), path.resolve())}
    mounts = []
    for name in sorted({path.relative_to(folder).parts[0] for path in paths if folder in path.parents}):
        (own / name).mkdir() if (folder / name).is_dir() else (own / name).touch()
        mounts.append((folder / name, own / name))
    return [shlex.join(["mount", "--rbind", str(source), str(at)]) for source, at in [*mounts, (own, folder)]]


class Machine:
    """An operator's root shell in a `network`. Without a program, it has an empty /usr/local of its own."""

    def __init__(self, network: Sequence[str], name: str, data: Path, program: Path | None) -> None:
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
            [*network, "unshare", "-m", "bash", "-c", " && ".join([*mounts, "exec bash --norc 2>&1"])],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={"PATH": f"{home / 'bin'}:/usr/local/bin:{os.environ['PATH']}", "HOME": "/root", "LANG": "C.UTF-8"},
        )

    def must(self, command: str, promised: str = "") -> str:
        """Returns the output of a command that must succeed. Regions agree only after a moment, so a command with a
        promised output is repeated until it has that output."""

        def has_promised_output() -> bool:
            if (result := self.run(command))[0] != 0 or result[1].strip() != promised:
                # `wait_until` retries after this error, and reports the last one.
                raise OSError(result)
            return True

        if promised:
            wait_until(has_promised_output, f"{self.name}# {command} prints {promised}")
            return promised
        code, text = self.run(command)
        assert code == 0, f"{self.name}# {command}\n{text}"
        return text.strip()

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


def follow(page: str, machines: Mapping[str, Machine]) -> int:
    """Runs each block that is fenced as `sh on NAMES` on those machines. Returns the number of commands."""
    token, count = "TOKEN", 0
    for names, block in BLOCK.findall(page):
        for name in names.split():
            for line in COMMAND.findall(block):
                command, _, promised = line.replace("--token TOKEN", f"--token {token}").partition("# => ")
                if found := TOKEN.search(machines[name].must(command, promised.strip())):
                    token = found[1]
                count += 1
    return count


END = "@end of the command@"
IFF_UP = 1
SIOCSIFFLAGS = 0x8914
