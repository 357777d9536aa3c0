"""Measures strong reads and writes under the presets `external` and `global`. No check runs this file; name it on a quiet machine:

    LIGHTCONE=target/release/lightcone pytest -s tests/cluster/measure_reads.py

The times are printed, and only errors fail.
"""

import statistics
import threading
import time
from collections.abc import Callable

import pytest
from harness import Cluster, wait_until


def times_ms(call: Callable[[], object], count: int) -> list[float]:
    def once() -> float:
        began = time.perf_counter()
        call()
        return (time.perf_counter() - began) * 1000

    return sorted(once() for _ in range(count))


@pytest.mark.parametrize("preset", ["external", "global"])
def test_latencies(cluster: Cluster, preset: str) -> None:
    cluster.create_table("t", "--preset", preset, "--home", "us-east")
    home = cluster.redis("us-east")
    wait_until(lambda: home.set("t:quiet", 1), "the table takes writes")
    time.sleep(2)
    ending = threading.Event()

    def write_other_keys() -> None:
        client = cluster.redis("us-east")
        while not ending.is_set():
            client.incr("t:busy")

    writers = [threading.Thread(target=write_other_keys) for _ in range(4)]
    for writer in writers:
        writer.start()
    try:
        for region in cluster.regions:
            client = cluster.redis(region)
            for name, call in {
                "read of a quiet key": lambda c=client: c.get("t:quiet"),
                "read of a key that is being written": lambda c=client: c.get("t:busy"),
                "write": lambda c=client: c.incr("t:own"),
            }.items():
                print(
                    f"\n{preset}, {region}, {name}: median {statistics.median(times_ms(call, 15)):.1f} ms",
                    end="",
                )
    finally:
        ending.set()
        for writer in writers:
            writer.join()
    cluster.fault("cut", "ap-northeast")
    print(
        f"\n{preset}, slowest write after another region is cut off: {times_ms(lambda: home.incr('t:own'), 5)[-1]:.0f} ms"
    )
