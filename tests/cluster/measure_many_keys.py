"""How long one write of many different keys delays other clients. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/cluster/measure_many_keys.py

`KEYS` sets the number of keys, and `ROUNDS` how often each command is measured.
"""

import os
import statistics
from collections.abc import Callable

import pytest
from harness import Cluster
from harness.pipeline import Pipeline, encoded
from primaries import create
from test_large_commands import longest_wait

KEYS, ROUNDS = int(os.environ.get("KEYS", "300000")), int(os.environ.get("ROUNDS", "3"))


@pytest.mark.parametrize("case", ["plain", "home", "notifications", "restricted", "mixed"])
def test_longest_wait(start_cluster: Callable[..., Cluster], case: str) -> None:
    is_restricted = case in ("restricted", "mixed")
    regions = ["us-east", "eu-west", "ap-northeast"] if is_restricted else ["us-east"]
    cluster = start_cluster(regions=regions, options=["--encrypt"] if is_restricted else [])
    if case == "home":
        create(cluster, "t", "us-east")
    if case == "notifications":
        cluster.redis("us-east").config_set("notify-keyspace-events", "KEA")
    if is_restricted:
        cluster.create_table("t", "--placement", "us-east,eu-west")
        cluster.cli("audit", "enable")
    # In the mixed case, every second key has to be removed from the entry for ap-northeast.
    keys = [f"{'open' if case == 'mixed' and number % 2 else 't'}:{number}" for number in range(KEYS)]
    commands = {"MSET": encoded(["MSET", *(word for key in keys for word in (key, 1))]), "DEL": encoded(["DEL", *keys])}
    waits: dict[str, list[float]] = {name: [] for name in commands}
    with Pipeline(cluster.resp_port("us-east")) as client:
        for name in list(commands) * ROUNDS:

            def send(command: bytes = commands[name]) -> None:
                client.socket.sendall(command)
                assert client.read() in (b"OK", KEYS)

            waits[name].append(1000 * longest_wait(cluster, send, regions, is_restricted))
    for name, each in waits.items():
        print(f"\n{case} {name}: median {statistics.median(each):.0f} ms, {min(each):.0f} to {max(each):.0f} ms", end="")
