"""Measures a feed's delay and rates. Runs only when it is named: `pytest -s tests/changes/measure_feed.py`."""

import statistics
import time

from consumers import lines, server_sent

WRITES = 50_000


def test_delay_from_a_write_to_its_event(server):
    client, stream, delays = server.redis(), server_sent(f"{server.url}/v1/tables/t/changes"), []
    next(stream)
    for n in range(200):
        time.sleep(0.02)
        start = time.perf_counter()
        client.set("t:k", n)
        next(event for event in stream if event["event"] == "change")
        delays.append((time.perf_counter() - start) * 1000)
    print(f"\nwrite to event: median {statistics.median(delays):.1f} ms, p99 {sorted(delays)[-2]:.1f} ms")


def test_rates_of_a_backlog_and_a_snapshot(server):
    cursor, batch = lines(server.run("changes", "t"))[-1]["cursor"], server.redis().pipeline(transaction=False)
    for n in range(WRITES):
        batch.set(f"t:{n}", "x" * 100)
    batch.execute()
    for arguments in [("--cursor", cursor), ("--snapshot",)]:
        start = time.perf_counter()
        done = server.run("changes", "t", *arguments)
        seconds = time.perf_counter() - start
        assert sum("key" in event for event in lines(done)) == WRITES
        print(f"\n{arguments[0]}: {WRITES / seconds:.0f} events/s")
