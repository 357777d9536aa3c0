"""The two servers that are compared."""

import shutil
import sys
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Self

from spare import Program, spare_ports
from wire import Words

# A client's name, and what it sends; `sleep` is for both servers.
Line = tuple[str, Words]


class Servers:
    """A Redis and the second of three regions of Lightcone, both without data at first. The first region is the home of
    consistent keys, so their commands are forwarded."""

    def __init__(self, lightcone: str, home: Path, keys: str) -> None:
        self.lightcone, self.home = lightcone, home
        self.redis_port, control, resp, self.port, _, http, _, _ = spare_ports(8)
        self.options = ["--resp-base", str(resp), "--http-base", str(http), "--control-port", str(control)]
        self.options += ["--sql-base", "off", "--rtt-scale", "0", "--jitter-ms", "0", "--keys", keys]
        self.stack = ExitStack()

    def __enter__(self) -> Self:
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir(parents=True)
        redis = ["redis-server", "--port", str(self.redis_port), "--bind", "127.0.0.1", "--save", ""]
        self.start("redis", "Ready to accept connections", *redis, "--dir", str(self.home))
        data = ["--data", str(self.home / "world")]
        self.start("lightcone", "ready", self.lightcone, "dev", *self.options, *data)
        return self

    def start(self, name: str, ready: str, *command: str) -> None:
        """Only a server that says itself that it has its port is ours, and may be emptied."""
        program = self.stack.enter_context(Program(self.home / f"{name}.log", *command))
        if not program.says(ready):
            self.stack.close()
            sys.exit(f"{name} does not start:\n{program.log.read_text()}")

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.stack.__exit__(kind, error, trace)

