"""The operator's shell: it runs the commands of one seed, waits for conditions, and keeps a transcript."""

import shlex
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import wait_until


class Shell:
    def __init__(self, directory: Path, timeout_s: float) -> None:
        self.directory, self.timeout_s = directory, timeout_s
        self.transcript: list[str] = []

    def note(self, line: str) -> None:
        self.transcript.append(line.replace(f"{self.directory}/", ""))

    def until(self, what: str, problem: Callable[[], object]) -> None:
        """Waits until `problem` returns nothing. A timeout reports its last result."""

        def is_solved() -> bool:
            if found := problem():
                # `wait_until` retries after this error, and reports the last one.
                raise OSError(found)
            return True

        wait_until(is_solved, what, self.timeout_s)

    def run(self, program: Path, *arguments: object, is_noted: bool = True) -> subprocess.CompletedProcess[str]:
        words = list(map(str, arguments))
        if is_noted:
            self.note(f"lightcone {shlex.join(words)}")
        return subprocess.run([program, *words], capture_output=True, text=True, timeout=300, check=False)

    def must(self, program: Path, *arguments: object, is_noted: bool = True) -> str:
        """Repeats a command until it succeeds, as the manual says for elections and failovers. Returns its output."""
        attempts: list[subprocess.CompletedProcess[str]] = []

        def refusal() -> str | None:
            attempts.append(done := self.run(program, *arguments, is_noted=is_noted and not attempts))
            # An attempt that timed out may have been committed. `join` must still write its files.
            is_repeated = "already" in done.stderr and any("may still be committed" in it.stderr for it in attempts)
            return None if done.returncode == 0 or (is_repeated and arguments[0] != "join") else done.stderr.strip() or done.stdout

        self.until(f"`lightcone {' '.join(map(str, arguments))}` succeeds", refusal)
        return attempts[-1].stdout
