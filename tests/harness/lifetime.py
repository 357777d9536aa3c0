"""Starting and stopping a cluster for a fixture. `LIGHTCONE` names the program under test."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .cluster import Cluster
from .ports import port_block


@contextmanager
def running_cluster(directory: Path, **options: Any) -> Iterator[Cluster]:
    """A ready cluster on reserved ports. `options` are keyword arguments of `Cluster`."""
    with port_block() as base_port:
        cluster = Cluster(Path(os.environ["LIGHTCONE"]).resolve(), directory, base_port, **options)
        try:
            cluster.wait_ready()
            yield cluster
        finally:
            cluster.stop()
