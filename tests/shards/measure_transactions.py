"""Prints the latency of transactions over two shards, beside that of one round trip to the majority.

    LIGHTCONE=target/release/lightcone pytest -s tests/shards/measure_transactions.py
"""

import statistics
import time
from itertools import combinations
from pathlib import Path

from sharded import sharded


def test_latency(tmp_path: Path) -> None:
    with sharded(tmp_path, ("us-east", "eu-west", "ap-northeast")) as cluster:
        cluster.create_table("bank", "--preset", "external", "--home", "us-east")
        for pair in combinations(cluster.regions, 2):
            cluster.fault("slow", *pair, "--rtt-ms", "70")
        client, own, other = cluster.redis("us-east/s0"), cluster.key(0, "bank:"), cluster.key(1, "bank:")
        for name, run in [
            ("write, one shard", lambda: client.pipeline().decr(own).incr(own).execute()),
            ("write, two shards", lambda: client.pipeline().decr(own).incr(other).execute()),
            ("strong read, two shards", lambda: client.mget(own, other)),
        ]:
            times = []
            for _ in range(60):
                began = time.perf_counter()
                run()
                times.append((time.perf_counter() - began) * 1000)
            print(f"{name}: median {statistics.median(times):.1f} ms, p90 {statistics.quantiles(times, n=10)[8]:.1f} ms")
