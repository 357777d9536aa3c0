"""Drives `lightcone-client` through its example program `shell`."""

import functools
import json
import os
import subprocess
from pathlib import Path
from typing import Self


@functools.cache
def program() -> str:
    """Builds the example, unless `LIGHTCONE_CLIENT_SHELL` names it."""
    if given := os.environ.get("LIGHTCONE_CLIENT_SHELL"):
        return given
    command = ["cargo", "build", "--workspace", "--features", "lc-features/bucket", "--example", "shell", "--message-format", "json"]
    built = subprocess.run(command, cwd=Path(__file__).parent, stdout=subprocess.PIPE, text=True, check=True)
    messages = [json.loads(line) for line in built.stdout.splitlines()]
    return next(message["executable"] for message in messages if message.get("executable"))


class Shell:
    """One client. `region` and `sessions_lost` are those after the last command."""

    def __init__(self, ports: list[int], *options: str) -> None:
        command = [program(), *options, *(f"redis://127.0.0.1:{port}" for port in ports)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.region, self.sessions_lost = "", 0

    def __call__(self, line: str) -> str:
        self.send(line)
        return self.reply()

    def send(self, line: str) -> None:
        print(line, file=self.process.stdin)

    def reply(self) -> str:
        assert self.process.stdout is not None
        self.region, lost, reply = self.process.stdout.readline().rstrip("\n").split(" ", 2)
        self.sessions_lost = int(lost)
        return reply

    def uses(self, region: str) -> bool:
        return self("PING") == "PONG" and self.region == region

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()
