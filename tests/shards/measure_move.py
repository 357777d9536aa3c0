"""The pause of moving slots, at the real round-trip times of three continents. Runs only when named; use `pytest -s`."""

import time
from pathlib import Path

from harness import running_cluster
from moving import move
from splitting import Writer, wait_for_progress

TARGET_S = 2.0


def test_the_pause_of_a_move(tmp_path: Path) -> None:
    with running_cluster(tmp_path, options=("--shards", "2")) as cluster:
        cluster.create_table("orders", "--home", "eu-west")
        clients = {node: cluster.redis(node) for node in cluster.nodes}
        for start in range(0, 100_000, 1000):
            cluster.redis("us-east").mset({f"{{b}}{number}": "x" * 100 for number in range(start, start + 1000)})
        cluster.wait_converged()
        for _ in range(3):
            writers = {
                key: [Writer(lambda _, key=key, client=client: client.incr(key)) for client in clients.values()]
                for key in ("any:{b}", "orders:{b}", "any:{bar}", "orders:{bar}")
            }
            began = time.monotonic()
            move(cluster)
            print(f"\n100,000 keys of {{b}} moved in {time.monotonic() - began:.1f} s; target for the pause {TARGET_S} s")
            for key, of_key in writers.items():
                wait_for_progress(of_key, 2)
                for writer in of_key:
                    writer.stop()
                longest, errors = max(it.longest_s for it in of_key), sum(len(it.errors) for it in of_key)
                print(f"{key:13} longest write {longest:.2f} s, {errors} errors")
