"""How long one write of many different keys delays other clients. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/volume/measure_many_keys.py

`KEYS` sets the number of keys, and `ROUNDS` how often each command is measured.
"""

import os
import statistics
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from delays import longest_wait, wait_while_a_response_is_overtaken
from filling import twice, write
from harness import Cluster, wait_until
from harness.pipeline import Command, Pipeline, encoded
from primaries import create

KEYS, ROUNDS = int(os.environ.get("KEYS", "300000")), int(os.environ.get("ROUNDS", "3"))
ROUND_TRIP_MS = 84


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
        report(f"{case} {name}", each)


def report(name: str, waits_ms: list[float]) -> None:
    print(f"\n{name}: median {statistics.median(waits_ms):.0f} ms, {min(waits_ms):.0f} to {max(waits_ms):.0f} ms", end="")


def mset(prefix: str) -> bytes:
    return encoded(["MSET", *(word for number in range(KEYS) for word in (f"{prefix}{number}", 1))])


def run(cluster: Cluster, command: bytes) -> None:
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.socket.sendall(command)
        assert client.read() == b"OK"


def test_counters_that_change_twice(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east"])
    script = "for i = 1, ARGV[1] do redis.call('INCR', 'c' .. i) redis.call('INCR', 'c' .. i) end return {ok = 'OK'}"
    command = encoded(["EVAL", script, 0, KEYS // 2])
    report("counters", [1000 * longest_wait(cluster, lambda: run(cluster, command), ["us-east"]) for _ in range(ROUNDS)])


def test_two_writes_at_once(start_cluster: Callable[..., Cluster]) -> None:
    cluster, commands = start_cluster(regions=["us-east"]), [mset("a"), mset("b")]

    def both() -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda command: run(cluster, command), commands))

    report("two writes", [1000 * longest_wait(cluster, both, ["us-east"]) for _ in range(ROUNDS)])


def test_a_restricted_write_that_is_sent_after_a_change_of_the_catalogue(start_cluster: Callable[..., Cluster]) -> None:
    regions, waits = ["us-east", "eu-west", "ap-northeast"], []
    cluster = start_cluster(regions=regions)
    cluster.create_table("t", "--placement", "us-east,eu-west")
    for number in range(ROUNDS):
        cluster.fault("cut", "ap-northeast")
        run(cluster, mset("t:"))
        wait_until(lambda n=number: cluster.run("table", "create", f"u{n}").returncode == 0, "a table is created")
        assert cluster.redis("eu-west", socket_timeout=60).get("t:1") == "1"
        waits.append(1000 * longest_wait(cluster, lambda: cluster.fault("heal"), regions[:1], is_restricted=True))
    report("sent later", waits)


def test_a_write_during_a_state_transfer(start_cluster: Callable[..., Cluster]) -> None:
    cluster, command, waits = start_cluster(regions=["us-east", "eu-west"]), mset("k"), []
    for table in (f"t{number}" for number in range(ROUNDS)):
        cluster.create_table(table, "--placement", "eu-west")
        write(cluster, "hash", 1_000_000, f"{table}:big", "eu-west")
        cluster.cli("table", "alter", table, "--placement", "us-east,eu-west")
        wait_until(lambda: cluster.http("GET", "/status", node="us-east")[1]["filling"], "the transfer begins")
        waits.append(1000 * longest_wait(cluster, lambda: run(cluster, command), ["us-east"], is_restricted=True))
    report("state transfer", waits)


def test_a_write_between_a_request_for_records_and_its_response(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"])
    report("before a response", [1000 * wait_while_a_response_is_overtaken(cluster, "t", ["MSET", *twice(range(KEYS))])])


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
            waits = [
                longest_wait(cluster, lambda words=command: client.run([words]), ["eu-west"], key="t:absent")
                for _ in range(ROUNDS)
            ]
            report(f"behind {name}", [1000 * wait - ROUND_TRIP_MS for wait in waits])
