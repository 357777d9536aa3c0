"""Prints the time from an edit in us-east until an editor in another region has it. Run it with `-s`.

For comparison, it also times a plain `SET` until a client in that region can read it.
"""

import statistics
import time

from harness import wait_until


def plain_writes(source, target, count: int) -> list[float]:
    times = []
    for _ in range(count):
        value, began = str(time.time_ns()), time.monotonic()
        source.set("timed", value)
        while target.get("timed") != value:
            time.sleep(0.002)
        times.append((time.monotonic() - began) * 1000)
    return times


def test_edit_latency(cluster, servers, js):
    for region in cluster.regions:
        js("open", region, *servers.editor(region, "timed"))
    wait_until(lambda: len(js("state", "us-east")["people"]) == 3, "all editors are connected")
    for peer in cluster.http("GET", "/status")[1]["peers"]:
        region, edits, writes = peer["region"], [], []
        for _ in range(5):
            edits += js("latencies", "us-east", region, 10)
            writes += plain_writes(cluster.redis("us-east"), cluster.redis(region), 5)
        print(f"\n{region}: one way {peer['rtt_ms'] / 2:.0f} ms")
        for name, times in [("edit", edits), ("SET", writes)]:
            print(f"  {name}: p50 {statistics.median(times):.0f} ms, p90 {statistics.quantiles(times, n=10)[8]:.0f} ms")
