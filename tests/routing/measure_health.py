"""Measures how long a failed region stays in the route map: `pytest -s tests/routing/measure_health.py`."""

import os
import signal
import time

from harness import Cluster
from route_map import AP, EU, US, routes, wait_health


def seconds_until_down(cluster: Cluster) -> float:
    began = time.monotonic()
    for node in (US, AP):
        seen = routes(cluster, node)
        while seen["regions"][EU]["health"] != "down":
            seen = cluster.http("GET", f"/v1/routes?after={seen['version']}", node=node)[1]
    return round(time.monotonic() - began, 2)


def test_measure(cluster: Cluster) -> None:
    killed, isolated = [], []
    for _ in range(5):
        for node in (US, AP):
            wait_health(cluster, node)
        os.kill(cluster.pid(EU), signal.SIGKILL)
        killed.append(seconds_until_down(cluster))
        cluster.fault("start", EU)
        for node in (US, AP):
            wait_health(cluster, node)
        cluster.fault("cut", EU)
        isolated.append(seconds_until_down(cluster))
        cluster.fault("heal")
    print(f"\nseconds until both other regions show the region as down: killed {killed}, isolated {isolated}")
