"""The pause of moving slots, at the real round-trip times of three continents. Runs only when named; use `pytest -s`."""

import time
from pathlib import Path

from harness import running_cluster, wait_until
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


def test_a_small_move_beside_ten_times_the_keys(tmp_path: Path) -> None:
    with running_cluster(tmp_path, regions=["us-east"], options=("--shards", "2")) as cluster:
        client, stored = cluster.redis("us-east"), 0
        client.mset({f"{{b}}{number}": "x" for number in range(100)})
        for keys in (50_000, 500_000):
            for start in range(stored, keys, 1000):
                client.mset({f"{{bar}}{number}": "x" * 100 for number in range(start, start + 1000)})
            # A restart drops the index by slot, which the first move builds.
            stored, times = keys, []
            cluster.fault("kill", "us-east/s0")
            cluster.fault("start", "us-east/s0")
            wait_until(lambda: cluster.run("shard", "move", "--slots", "7", "--to", "1", "--dry-run").returncode == 0, "a plan")
            for target in "101010":
                began = time.monotonic()
                cluster.cli("shard", "move", "--slots", "3300", "--to", target)
                times.append(time.monotonic() - began)
            print(f"\nbeside {keys} keys: first move {times[0]:.2f} s, later ones out {times[2]:.2f} and {times[4]:.2f} s")


def test_the_time_until_another_region_serves_a_killed_node(tmp_path: Path) -> None:
    with running_cluster(tmp_path, options=("--shards", "2")) as cluster:
        for table, options in {"any": [], "safe": ["--writers", "consensus(us-east)"]}.items():
            cluster.create_table(table, *options)
        client = cluster.redis("us-east")
        for _ in range(3):
            writers = {key: Writer(lambda _, key=key: client.incr(key), 0.01) for key in ("any:{foo}", "safe:{foo}")}
            wait_for_progress(list(writers.values()))
            cluster.fault("kill", "us-east/s1")
            began, counts, waits = time.monotonic(), {key: len(it.acknowledged) for key, it in writers.items()}, {}
            for key, writer in writers.items():
                wait_until(lambda key=key, it=writer, counts=counts: len(it.acknowledged) > counts[key], "a write succeeds")
                waits[key] = f"{time.monotonic() - began:.2f} s"
                writer.stop()
            print(f"\nfirst write after the kill: {waits}; target 3 s")
            cluster.fault("start", "us-east/s1")
            wait_until(lambda: cluster.run("home", "move", "safe", "--to", "us-east").returncode == 0, "the home is back")
