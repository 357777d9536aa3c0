"""Errors in the logs of nodes."""

import re
from collections.abc import Iterable
from pathlib import Path

COLOUR = re.compile(r"\x1b\[[0-9;]*m")
ERROR = re.compile(r" ERROR |panicked at")
# openraft logs this as an error when a stopping node receives another request.
RAFT_STOPPED = "RaftInner<_>::recv_msg: error: raft stopped"


def log_lines(log: Path) -> list[str]:
    """A node that was never started has none."""
    return COLOUR.sub("", log.read_text(errors="replace")).splitlines() if log.exists() else []


def logged_errors(logs: Iterable[Path]) -> list[str]:
    """Errors and panics, each with the path of its log."""
    lines = [(log, line) for log in logs for line in log_lines(log)]
    return [f"{log}: {line}" for log, line in lines if ERROR.search(line) and not line.endswith(RAFT_STOPPED)]
