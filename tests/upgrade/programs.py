"""The programs of this release and of earlier ones."""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import wait_until


@dataclass(frozen=True)
class Program:
    """`name` is "new" or "previous"."""

    name: str
    binary: str

    def run(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.binary, *map(str, arguments)], capture_output=True, text=True, timeout=120, check=False)

    def json(self, *arguments: object) -> Any:
        """Runs a command that must succeed."""
        done = self.run(*arguments, "--json")
        assert done.returncode == 0, f"the {self.name} program, {arguments}: {done.stderr}"
        return json.loads(done.stdout)

    def commit(self, *arguments: object) -> None:
        """Repeats a command until it succeeds: nothing is committed while the nodes elect a leader."""

        def succeeds() -> bool:
            if (done := self.run(*arguments)).returncode != 0:
                # `wait_until` retries after this error, and reports the last one.
                raise OSError(done.stderr)
            return True

        wait_until(succeeds, f"the {self.name} program, {arguments}")

    def has_handovers(self) -> bool:
        """Whether the release has level 12 or higher."""
        return "--failback" in self.run("table", "create", "--help").stdout


def new_program() -> Program:
    return Program("new", str(Path(os.environ["LIGHTCONE"]).resolve()))
