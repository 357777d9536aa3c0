"""The write pause of a split, beside the longest write without one. Runs only when it is named; use `pytest -s`."""

import time
from pathlib import Path

from harness import running_cluster
from splitting import Writer, enable_shards, wait_for_progress

TARGET_S = 2.0


def test_the_write_pause_of_a_split(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes_per_region=2) as cluster:
        cluster.create_table("orders", "--home", "eu-west")
        for start in range(0, 100_000, 1000):
            cluster.redis("us-east").mset({f"old:{number}": "x" * 100 for number in range(start, start + 1000)})
        cluster.wait_converged()
        enable_shards(cluster)
        clients = {node: cluster.redis(node) for node in cluster.nodes}
        writers = {
            (table, node): Writer(lambda n, table=table, node=node: clients[node].incr(f"{table}:{n}"))
            for table in ("default", "orders")
            for node in cluster.nodes
        }
        time.sleep(3)
        before = {name: writer.longest_s for name, writer in writers.items()}
        result = cluster.json("shard", "split")
        wait_for_progress(list(writers.values()))
        for writer in writers.values():
            writer.stop()
    print(f"\nthe node that was asked paused for {result['paused_ms']} ms")
    for (table, node), writer in writers.items():
        longest = f"{writer.longest_s:.2f} s, without a split {before[table, node]:.2f} s"
        print(f"{table:8} {node:15} longest write {longest}; errors: {len(writer.errors)}")
    print(f"longest of all: {max(writer.longest_s for writer in writers.values()):.2f} s; target {TARGET_S} s")
