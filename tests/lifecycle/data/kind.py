"""The interface of a kind of data."""

import random
from collections.abc import Callable

from context import Run


class Kind:
    """A kind keeps all its keys in `run.model.records`, so that restores and erasures need not know it."""

    # Sends one request. A background client repeats it during steps, and ignores connection errors.
    background_request: Callable[[Run, random.Random], None] | None = None

    def dice(self, run: Run) -> random.Random:
        """The source of the background client's seed."""
        return run.random

    def create(self, run: Run) -> None:
        """Creates the kind's tables and first records."""

    def write(self, run: Run) -> None:
        """Writes once between two steps, also during a fault."""

    def recover(self, run: Run) -> None:
        """Does what the manual asks of an operator when the cluster reports a loss."""

    def check(self, run: Run) -> None:
        """Checks anything beyond the kind's records, which `invariants.py` compares on every node."""
