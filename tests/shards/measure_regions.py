"""How idle traffic, idle cost and entry size grow with the regions. Runs only when it is named; use `pytest -s`."""

import time
from pathlib import Path

import pytest
from harness import Cluster, running_cluster
from test_many_nodes import TEN_REGIONS

IDLE_S, WRITES = 5, 200


def counters(cluster: Cluster) -> tuple[float, float]:
    """The mean bytes sent and processor seconds of a node. The bytes exclude IP and UDP headers."""
    states = [cluster.http("GET", "/status", node=node)[1] for node in cluster.nodes]
    sent = [peer["wire_sent_bytes"] for state in states for peer in state["peers"]]
    infos = [cluster.redis(node).info("cpu") for node in cluster.nodes]
    seconds = sum(float(info["used_cpu_sys"]) + float(info["used_cpu_user"]) for info in infos)
    return sum(sent) / len(cluster.nodes), seconds / len(cluster.nodes)


def idle(cluster: Cluster) -> str:
    time.sleep(2)
    began, before = time.monotonic(), counters(cluster)
    time.sleep(IDLE_S)
    seconds, after = time.monotonic() - began, counters(cluster)
    sent, processor = ((late - early) / seconds for early, late in zip(before, after, strict=True))
    return f"{sent:,.0f} B/s, {sent / (len(cluster.nodes) - 1):,.0f} B/s per peer, {100 * processor:.1f} % of a core"


def entry_bytes(cluster: Cluster) -> float:
    """The size of a SET with a key of 16 bytes and a value of 100."""
    client = cluster.redis(cluster.nodes[0])

    def written() -> int:
        return int(cluster.metric("lightcone_entry_bytes_decided_total", cluster.nodes[0]))

    before = written()
    for number in range(WRITES):
        client.set(f"key:{number:012}", "x" * 100)
    return (written() - before) / WRITES


@pytest.mark.parametrize("regions", [3, 5, 10])
def test_growth(tmp_path: Path, regions: int) -> None:
    with running_cluster(tmp_path, regions=TEN_REGIONS[:regions]) as cluster:
        for node in cluster.nodes:
            pipeline = cluster.redis(node).pipeline(transaction=False)
            for _ in range(WRITES):
                pipeline.incr("visits")
            pipeline.execute()
        cluster.wait_converged()
        print(f"\n{regions} regions: an entry has {entry_bytes(cluster):.0f} bytes")
        print(f"  an idle node: {idle(cluster)}")
        cluster.create_table("orders", "--home", cluster.regions[0])
        print(f"  with a home table: {idle(cluster)}")
        memory = max(cluster.metric("lightcone_resident_bytes", node) for node in cluster.nodes)
        print(f"  memory: {memory / 1e6:.0f} MB")
