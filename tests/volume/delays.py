"""Measures how long a command makes the other clients wait."""

import functools
import gc
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from filling import REGIONS, write
from harness import Cluster, running_cluster
from harness.pipeline import Command, Pipeline, encoded

REFERENCE_MEMBERS = 100_000


def longest_wait(
    cluster: Cluster,
    command: Command | Callable[[], object],
    regions: list[str] = REGIONS,
    is_restricted: bool = False,
    key: str = "db1:absent",
    only_computing: bool = False,
) -> float:
    """Runs a command or a function, and returns another client's longest wait in any region until they agree.

    With `only_computing`, a wait counts only as far as the client's node was computing.
    """
    done, waits = threading.Event(), [0.0]

    def stand_by(region: str) -> None:
        clocks = [time.monotonic, cpu_clock(cluster, region)] if only_computing else [time.monotonic]
        with Pipeline(cluster.resp_port(region)) as client:
            while not done.wait(0.002):
                starts = [clock() for clock in clocks]
                client.run([["DEL", key]])
                waits.append(min(clock() - start for clock, start in zip(clocks, starts, strict=True)))

    bystanders = [threading.Thread(target=stand_by, args=[region]) for region in regions]
    # A collection stops this process for 60 ms and more, which would count as a wait.
    gc.disable()
    for bystander in bystanders:
        bystander.start()
    try:
        command() if callable(command) else cluster.redis_cli(REGIONS[0], *command)
        # An expired key is deleted a moment later.
        time.sleep(1)
        cluster.wait_converged(has_restricted_data=is_restricted)
    finally:
        done.set()
        for bystander in bystanders:
            bystander.join()
        gc.enable()
    return max(waits)


def delay(cluster: Cluster, *arguments: Any, **options: Any) -> float:
    """Like `longest_wait`, but independent of the machine: in multiples of `reference_work_s`.

    A wait counts only as far as its node was computing, so a slow disk does not lengthen it. Busy cores do: the node's
    background flush computes while the client waits for a core. The check therefore runs these tests alone.
    """
    unit_s = reference_work_s()
    wait_s = longest_wait(cluster, *arguments, **options, only_computing=True)
    print(f"delay {wait_s / unit_s:.2f} x {unit_s:.2f} s")
    return wait_s / unit_s


def cpu_clock(cluster: Cluster, node: str) -> Callable[[], float]:
    """The processor time of a node, in seconds."""
    # This is the id that Linux' `clock_getcpuclockid` returns.
    return functools.partial(time.clock_gettime, ~cluster.pid(node) << 3 | 2)


@functools.cache
def reference_work_s() -> float:
    """The processor time in which this program, on this machine, adds `REFERENCE_MEMBERS` members to a set."""
    with tempfile.TemporaryDirectory() as directory, running_cluster(Path(directory), regions=REGIONS[:1]) as cluster:
        clock = cpu_clock(cluster, REGIONS[0])
        start = clock()
        write(cluster, "set", REFERENCE_MEMBERS, "big")
        return clock() - start


def sender(cluster: Cluster, commands: list[Command]) -> Callable[[], None]:
    """A function that runs these commands. It neither encodes nor parses, which would hold up the bystanders' threads."""
    request = b"".join(map(encoded, [*commands, ["ECHO", "end"]]))

    def send() -> None:
        with Pipeline(cluster.resp_port(REGIONS[0])) as client:
            client.socket.settimeout(60)
            client.socket.sendall(request)
            received = client.socket.recv(1 << 16)
            assert not received.startswith(b"-"), received
            while not received.endswith(b"end\r\n"):
                more = client.socket.recv(1 << 16)
                assert more, "the connection was closed"
                received = received[-4:] + more

    return send
