"""Measures a change of one member in documents of 1 kB and 1 MB. Run it by name, with `-s`."""

import json
import statistics
import time
from collections.abc import Callable

from harness import Cluster

ROUNDS, WRITES = 5, 100


def document(users: int, as_array: bool) -> tuple[str, str]:
    """About 100 bytes for each user, and the path of a member in the middle."""
    members = {f"u{n:05}": {"name": "Ann Example", "email": "ann@example.com", "visits": n, "tags": ["a", "b"]} for n in range(users)}
    if as_array:
        return json.dumps({"users": [{"id": name, **user} for name, user in members.items()]}), f"$.users[{users // 2}].name"
    return json.dumps({"users": members}), f"$.users.u{users // 2:05}.name"


def test_one_member(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=("us-east", "eu-west"))
    client = cluster.redis("us-east")

    def ms(*words: str) -> float:
        began = time.perf_counter()
        assert client.execute_command(*words)
        return 1000 * (time.perf_counter() - began)

    def sent() -> float:
        cluster.wait_converged()
        return cluster.metric("lightcone_link_raw_bytes_total", "us-east")

    for shape in ("object", "array", "shifted array"):
        as_array = shape != "object"
        documents = {"1kB": document(10, as_array), "1MB": document(10_000, as_array)}
        times, sizes = {key: [] for key in documents}, {key: [] for key in documents}
        client.flushall()
        for key, (text, _) in documents.items():
            print(f"\n{len(text)} bytes: JSON.SET {ms('JSON.SET', key, '$', text):.1f} ms, JSON.GET {ms('JSON.GET', key):.1f} ms")
            if shape == "shifted array":
                ms("JSON.ARRPOP", key, "$.users", "0")
        for key, (_, path) in list(documents.items()) * ROUNDS:
            before = sent()
            times[key] += [ms("JSON.SET", key, path, f'"Ann {n}"') for n in range(WRITES)]
            sizes[key].append((sent() - before) / WRITES)
        for key, (_, path) in documents.items():
            print(f"{key} {shape} {path}: median {statistics.median(times[key]):.3f} ms, {min(sizes[key]):.0f} bytes before compression")
        assert min(sizes["1MB"]) <= 2 * min(sizes["1kB"])
