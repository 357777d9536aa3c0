"""Removals that cannot use the log of recent writes, and commands on large values. No check runs this file; name it on a
quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/volume/measure_removals.py
"""

import random
import time
from collections.abc import Callable

from delays import longest_wait
from filling import REGIONS, fill, twice, write
from harness import Cluster, wait_until
from harness.pipeline import Command


def report(name: str, cluster: Cluster, run: Callable[[], object], is_restricted: bool = False) -> None:
    """`run` has to end with a read of the key, which waits until the key is unlocked."""
    seconds = []

    def timed() -> None:
        start = time.monotonic()
        run()
        seconds.append(time.monotonic() - start)

    wait = longest_wait(cluster, timed, is_restricted=is_restricted)
    print(f"\n{name}: {seconds[0]:.2f} s; other clients waited up to {1000 * wait:.0f} ms", end="")


def test_half_of_a_list(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "list", 1_000_000)
    client = cluster.redis("us-east", socket_timeout=60)
    report("LTRIM to half", cluster, lambda: (client.ltrim("big", 0, 499_999), client.llen("big")))


def test_during_a_state_transfer(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "set", 1_000_000)
    cluster.create_table("t", "--placement", "us-east")
    write(cluster, "hash", 2_000_000, "t:big")
    near, far = (cluster.redis(region, socket_timeout=60) for region in REGIONS)
    cluster.cli("table", "alter", "t", "--placement", "us-east,eu-west")

    def received() -> int:
        return (cluster.http("GET", "/status", node="eu-west")[1]["filling"] or {}).get("bytes", 0)

    wait_until(lambda: received() > 1 << 20, "records arrive")
    # The deletion has not seen this write, which the receiver's log has lost by the time that the deletion arrives.
    cluster.fault("slow", *REGIONS, "--rtt-ms", "200")
    far.sadd("big", "concurrent")

    def delete() -> None:
        near.delete("big")
        wait_until(lambda: far.scard("big") <= 1, "the deletion is applied")

    report("DEL during a state transfer", cluster, delete)


def test_after_a_partition(start_cluster: Callable[..., Cluster]) -> None:
    cluster, unseen = start_cluster(regions=REGIONS), 300_000
    fill(cluster, "set", 1_000_000)
    near, far = (cluster.redis(region, socket_timeout=60) for region in REGIONS)
    cluster.fault("cut", *REGIONS)
    far.sadd("big", *(f"new{number}" for number in range(unseen)))
    near.delete("big")
    near.set("arrived", 1)
    waited = []

    def heal() -> None:
        cluster.fault("heal")
        wait_until(lambda: far.exists("arrived"), "the deletion arrives")
        start = time.monotonic()
        assert far.scard("big") == unseen
        waited.append(time.monotonic() - start)

    wait = longest_wait(cluster, heal)
    print(f"\nDEL with {unseen} unseen: {waited[0]:.2f} s; other clients waited up to {1000 * wait:.0f} ms", end="")


def test_large_values(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    client, value = cluster.redis("us-east", socket_timeout=60), random.Random(1).randbytes(250_000).hex()
    for number in range(600):
        client.set(number, value)
        client.rpush("big", value)
    cluster.wait_converged()
    for region in REGIONS:
        cluster.fault("kill", region)
        cluster.fault("start", region)
    client = cluster.redis("us-east", socket_timeout=60)
    commands: list[Command] = [["LPOS", "big", "absent"], ["MSET", *twice(range(600))], ["DEL", "big"]]
    for command in commands:
        report(f"{command[0]} of large values", cluster, lambda command=command: client.execute_command(*command))
