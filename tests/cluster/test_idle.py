"""An idle node sleeps, and wakes for everything that has a deadline."""

import re
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest
from harness import Cluster, Node, wait_until

pytestmark = [pytest.mark.short, pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")]

WINDOW_S = 3
# A node is busy for a second after its last work.
IDLE_S = 3
# Nodes that poll instead wake 120 and 400 times a second.
WAKE_UPS_ALONE_MAX = 60
WAKE_UPS_WITH_PEERS_MAX = 320


def sleeps_by_thread(pid: int) -> dict[str, int]:
    """The voluntary context switches of each thread."""
    sleeps = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        # A thread may end meanwhile.
        with suppress(FileNotFoundError, ProcessLookupError):
            status = (thread / "status").read_text()
            sleeps[thread.name] = int(re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", status, re.MULTILINE)[0])
    return sleeps


def wake_ups_per_second(pid: int) -> float:
    """A slow machine only lowers this rate."""
    began, before = time.monotonic(), sleeps_by_thread(pid)
    time.sleep(WINDOW_S)
    count = sum(sleeps - before.get(thread, 0) for thread, sleeps in sleeps_by_thread(pid).items())
    return count / (time.monotonic() - began)


def wait_until_asleep(pid: int, wake_ups_max: int) -> None:
    wait_until(lambda: wake_ups_per_second(pid) <= wake_ups_max, f"at most {wake_ups_max} wake-ups a second")


def test_a_single_node_sleeps_and_keeps_its_deadlines(node: Node) -> None:
    node.start()
    assert node.process is not None
    client = node.redis()
    client.config_set("notify-keyspace-events", "Ex")
    events = client.pubsub()
    events.subscribe("__keyevent@0__:expired")
    assert events.get_message(timeout=30)["type"] == "subscribe"
    client.set("later", "x", ex=3600)
    wait_until_asleep(node.process.pid, WAKE_UPS_ALONE_MAX)

    # No command wakes the node before either deadline.
    client.set("soon", "x", ex=IDLE_S)
    assert events.get_message(timeout=30)["data"] == "soon"
    began = time.monotonic()
    assert client.blpop(["nothing"], timeout=IDLE_S) is None
    assert time.monotonic() - began >= IDLE_S
    assert client.keys() == ["later"]


def test_three_nodes_sleep_and_still_replicate_and_fail_over(cluster: Cluster) -> None:
    home, other, third = cluster.regions
    dials = ["--preset", "active-passive", "--home", home, "--ack", "majority", "--ack-timeout-ms", "30000"]
    cluster.create_table("orders", *dials)
    assert cluster.redis(other).incr("orders:count") == 1
    for node in cluster.nodes:
        wait_until_asleep(cluster.pid(node), WAKE_UPS_WITH_PEERS_MAX)

    cluster.redis(other).rpush("jobs", "first")
    assert cluster.redis(third).blpop(["jobs"], timeout=20) == ("jobs", "first")

    time.sleep(IDLE_S)
    cluster.fault("kill", home)
    # The survivors get no command, so only their own timers can start the failover.
    logs = [cluster.directory(node) / "node.log" for node in cluster.nodes]
    wait_until(lambda: any(b"failover complete" in log.read_bytes() for log in logs), "the failover")
    assert cluster.redis(other).incr("orders:count") == 2
