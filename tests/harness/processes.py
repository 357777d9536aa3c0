"""Stopping a process."""

import os
import signal
from pathlib import Path

from .waiting import wait_until


def freeze(pid: int) -> None:
    """Returns once every thread has stopped. On a busy machine, one can still answer a request after `kill` has returned."""
    os.kill(pid, signal.SIGSTOP)

    def states() -> set[str]:
        return {stat.read_text().rpartition(") ")[2][0] for stat in Path(f"/proc/{pid}/task").glob("*/stat")}

    wait_until(lambda: states() <= {"T", "Z"}, f"process {pid} stops")
