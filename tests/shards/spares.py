"""Spares, on their own or in a `lightcone dev --spares N` cluster."""

import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness import Cluster, Node, wait_until
from harness.ports import port_block


class Spare(Node):
    """A machine after `lightcone join --spare`. It is not started yet, so that a test can change its settings."""

    def __init__(self, inviter: Node, port: int, region: str = "us-east", options: Sequence[str] = ()) -> None:
        directory = inviter.directory.with_name(f"spare-{port}")
        super().__init__(inviter.program, directory, port, region, inviter, ("--spare", *options))
        self.address = f"127.0.0.1:{port + 2}"

    def stand_by(self) -> "Spare":
        """Starts the server, and waits until it can be assigned. Once it is a node, use `start`."""
        with self.log.open("w") as log:
            command = [self.program, "server", "--config", self.config]
            self.process = process = subprocess.Popen(command, stderr=log, env=self.environment)

        def is_waiting() -> bool:
            assert process.poll() is None, self.log.read_text()
            return "this spare waits" in self.log.read_text()

        wait_until(is_waiting, "the spare starts")
        return self


@contextmanager
def with_spares(
    directory: Path, regions: Sequence[str] = ("us-east", "eu-west"), spares: int = 1, options: Sequence[str] = ()
) -> Iterator[Cluster]:
    """One node and at most two spares in each region. `shard add` takes `REGION/2` first, then `REGION/3`."""
    with port_block() as base_port:
        options = ("--spares", str(spares), "--rtt-scale", "0.1", *options)
        cluster = Cluster(Path(os.environ["LIGHTCONE"]).resolve(), directory, base_port, regions, 1, options)
        try:
            cluster.wait_ready()
            yield cluster
        finally:
            cluster.stop()


def growth(at: Node | Cluster) -> dict[str, Any]:
    status, body = at.http("GET", "/v1/shards/growth")
    if status != 200:
        # `wait_until` retries after this error.
        raise OSError(body)
    return body


def wait_for_operation(at: Node | Cluster) -> dict[str, Any]:
    """Waits until the latest operation has ended, and returns it."""

    def ended() -> dict[str, Any]:
        operation = growth(at)["operation"]
        if not operation or operation["ended_ms"] is None:
            raise OSError(operation)
        return operation

    return wait_until(ended, "the operation ends", timeout_s=120)


def slot_counts(at: Node | Cluster) -> dict[int, int]:
    def count(slots: str) -> int:
        ranges = (part.split("-") for part in slots.split(",") if part[:1].isdigit())
        return sum(int(ends[-1]) - int(ends[0]) + 1 for ends in ranges)

    return {shard["shard"]: count(shard["slots"]) for shard in at.http("GET", "/v1/shards")[1]["shards"]}
