"""Requests at the limits of their size, and work that touches few rows. No check runs this file; name it on a quiet
machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/volume/measure_large_requests.py
"""

import json
import random
from collections.abc import Callable

from delays import longest_wait, sender
from filling import REGIONS
from harness import Cluster
from harness.pipeline import Command
from primaries import create

VALUE = random.Random(1).randbytes((8 << 20) - 1000)
DOCUMENT = json.dumps({f"field{number}": [number] for number in range(150_000)})


def keys(prefix: str, count: int) -> list[str]:
    return [f"{prefix}{number}" for number in range(count)]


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
    report(cluster, "tracked MGET", lambda _: [["CLIENT", "TRACKING", "ON"], ["MGET", *range(500_000)]])
    # A forwarded request has at most 12.8 MiB, which is about 900,000 of these keys.
    for level in ("strong", "quorum(2)", "bounded(20ms)"):
        for name, count in (("MGET", 200_000), ("EXISTS", 800_000)):
            command: Command = ["WITH", "READ", level, name, *keys("t:", count)]
            report(cluster, f"{level} {name} of {count}", lambda _, command=command: [command])
    report(cluster, "forwarded BLPOP on 800,000", lambda _: [["BLPOP", *keys("t:", 800_000), 0.2]])
    report(cluster, "local BLPOP on 1,000,000", lambda _: [["BLPOP", *keys("", 1_000_000), 0.2]])
