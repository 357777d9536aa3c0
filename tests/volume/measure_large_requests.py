"""Requests at the limits of their size, and work that touches few rows. No check runs this file; name it on a quiet
machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/volume/measure_large_requests.py
"""

import json
import os
import random
from collections.abc import Callable

from delays import longest_wait, sender
from filling import REGIONS, keys, write
from harness import Cluster
from harness.pipeline import Command, Pipeline
from primaries import create

ROUND_TRIP_MS = 84
VALUE = random.Random(1).randbytes((8 << 20) - 1000)
DOCUMENT = json.dumps({f"field{number}": [number] for number in range(150_000)})


def report(cluster: Cluster, name: str, commands: Callable[[int], list[Command]]) -> None:
    """`commands` gets the number of the run."""
    waits = sorted(longest_wait(cluster, sender(cluster, commands(run))) for run in range(3))
    print(f"\n{name}: {1000 * waits[1]:.0f}, {1000 * waits[2]:.0f} ms", end="")


def test_large_values(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.create_table("j", "--merge", "json(count: max)")
    report(cluster, "SET of 8 MiB", lambda run: [["SET", run, VALUE]])
    report(cluster, "SET of a JSON document", lambda run: [["SET", f"j:{run}", DOCUMENT]])
    for region in REGIONS:
        cluster.fault("kill", region)
        cluster.fault("start", region)
    cluster.wait_converged()
    report(cluster, "20 APPENDs to 8 MiB, after a restart", lambda run: [["APPEND", run, "x"]] * 20)


def test_many_words(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", "eu-west")
    report(cluster, "forwarded RPUSH", lambda run: [["RPUSH", f"t:list{run}", *range(300_000)]])
    report(cluster, "forwarded EVAL", lambda _: [["EVAL", "return #ARGV", 1, "t:key", *range(500_000)]])
    for level in ("strong", "quorum(2)", "bounded(20ms)"):
        report(cluster, f"{level} MGET of 10,000", lambda _, level=level: [["WITH", "READ", level, "MGET", *keys("t:")]])


def test_a_forwarded_write_behind_a_large_entry(start_cluster: Callable[..., Cluster]) -> None:
    """Reports the wait beyond the usual round trip."""
    cluster = start_cluster(regions=["us-east", "eu-west"])
    create(cluster, "t", "us-east")
    write(cluster, "hash", 200_000, "big")
    write(cluster, "set", 1_000_000, "huge")
    cluster.wait_converged()
    commands: dict[str, Command] = {
        "SET of 1 MiB": ["SET", "value", os.urandom(1 << 19).hex()],
        "SET of 8 MiB": ["SET", "value", os.urandom(4 << 20).hex()],
        "COPY of 200,000 fields": ["COPY", "big", "copy", "REPLACE"],
        "COPY of 1,000,000 members": ["COPY", "huge", "copy", "REPLACE"],
    }
    with Pipeline(cluster.resp_port("us-east")) as client:
        for name, command in commands.items():
            waits = sorted(
                longest_wait(cluster, lambda words=command: client.run([words]), ["eu-west"], key="t:absent") for _ in range(3)
            )
            median, longest = (1000 * wait - ROUND_TRIP_MS for wait in waits[1:])
            print(f"\nbehind {name}: {median:.0f}, {longest:.0f} ms", end="")
