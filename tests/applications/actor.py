"""An application while it runs: its processes, their cues and their book.

A program gets its part as one argument of JSON. Each line on its standard input is a cue: a number N lets the operations below N begin, and
one more than there are operations asks for the program's last claims. `python/part.py` and `node/part.mjs` are the other end."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from book import REGIONS, Book
from cast import Application
from faults import CLIENTS
from harness import Cluster


class Actor:
    def __init__(self, application: Application, data: Path, count: int) -> None:
        self.application = application
        self.folder = data / application.name.replace(":", "-")
        self.folder.mkdir()
        self.book = Book(self.folder / "book", count)
        self.processes: list[subprocess.Popen[bytes]] = []
        # The reason why nobody waits for this application any more.
        self.failure: str | None = None

    def start(self, cluster: Cluster) -> None:
        application, program = self.application, self.application.program
        if program.endswith(".mjs"):
            command = ["node", Path(os.environ["LIGHTCONE_APPLICATIONS"], program)]
        else:
            command = [sys.executable, Path(__file__).with_name("python") / program]
        part = {
            "library": application.library,
            "variant": application.variant,
            "ports": [cluster.resp_port(region) for region in CLIENTS],
            "database": application.database,
            "count": self.book.count,
            "book": str(self.book.path),
        }
        for regions in [[region] for region in REGIONS] if application.has_process_per_region else [REGIONS]:
            words = [*command, json.dumps({**part, "regions": regions})]
            with (self.folder / "log.txt").open("a") as log:
                # A process group of its own lets a program end together with the workers that it forks.
                self.processes.append(subprocess.Popen(words, bufsize=0, stdin=subprocess.PIPE, stdout=log, stderr=log, process_group=0))

    def cue(self, allowed: int) -> None:
        for process in self.processes:
            assert process.stdin is not None
            # `look` reports a program that has ended.
            with suppress(BrokenPipeError):
                process.stdin.write(b"%d\n" % allowed)

    def look(self) -> None:
        """Reads the new notes, and notices a program that has died."""
        self.book.read_on()
        for process in self.processes:
            if process.poll() is not None and not self.failure:
                self.failure = f"its program ended with code {process.returncode}; see {self.folder / 'log.txt'}"

    def has_noted(self, what: str) -> bool:
        """Whether every process has noted this."""
        return len(self.book[what]) == len(self.processes)

    def stop(self) -> None:
        for process in self.processes:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
