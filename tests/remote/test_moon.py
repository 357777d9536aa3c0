"""A dev cluster with a Moon and a Mars."""

import os
import signal
import socket
import subprocess
import time

import pytest
from harness import freeze, wait_until
from sites import Sites


# 1.28 s times 1.4 is a round trip of 3.6 s.
@pytest.mark.parametrize("scale", [pytest.param("0.1", marks=pytest.mark.short), "1.4"])
def test_the_moon_reconnects_and_does_not_stop_a_failover(sites: Sites, scale: str) -> None:
    options = ["--remote", "moon,mars", "--rtt-scale", scale, "--mars-speedup", "500"]
    cluster = sites.dev(["us-east", "eu-west", "us-west"], options)

    def run(*words: str) -> None:
        subprocess.run([sites.program, *words], check=True, timeout=120, stdout=subprocess.DEVNULL)

    def reaches(region: str, key: str, value: str) -> None:
        wait_until(lambda: cluster.redis(region).get(key) == value, f"{key} reaches {region}", timeout_s=90)

    home = ("--home", "eu-west", "--ack", "majority", "--failover", "auto")
    run("table", "create", "orders", *home, "--at", cluster.url("us-east"))
    wait_until(lambda: cluster.redis("us-east").set("orders:a", "1"), "the table takes writes")
    for region in ("moon", "mars"):
        reaches(region, "orders:a", "1")
        wait_until(lambda name=region: cluster.redis(name).set(name, "1"), f"{region} takes writes", timeout_s=60)
    assert cluster.redis("moon").incr("orders:a") == 2
    assert sorted(cluster.http("GET", "/status")[1]["control_plane"]["voter_nodes"]) == [1, 2, 3]
    assert cluster.redis("us-east").execute_command("WITH", "ACK", "all", "SET", "all", "1")

    run("fault", "--control-port", str(cluster.base_port), "kill", "eu-west")
    wait_until(lambda: cluster.redis("us-east").set("orders:b", "1"), "the table fails over", timeout_s=60)
    run("fault", "--control-port", str(cluster.base_port), "start", "eu-west")

    def is_linked() -> bool:
        return cluster.http("GET", "/v1/remote-regions", node="eu-west")[1]["nodes"][0]["is_linked"]

    wait_until(is_linked, "the restarted node has a link to the Moon", timeout_s=90)
    reaches("moon", "mars", "1")
    reaches("mars", "moon", "1")

    def has_converged() -> bool:
        states = [cluster.http("GET", "/status", node=region)[1] for region in cluster.regions]
        return all((it["applied"], it["digest"]) == (states[0]["applied"], states[0]["digest"]) for it in states)

    wait_until(has_converged, "all five regions have the same records", timeout_s=90)


def test_a_write_to_two_narrowed_tables_arrives_once_a_region_stores_both(sites: Sites) -> None:
    cluster = sites.dev(["us-east", "eu-west"], ["--remote", "moon", "--encrypt"])
    moon, regions = cluster.redis("moon"), {"a": "us-east", "b": "eu-west"}
    assert "[encryption]" in (cluster.directory("moon") / "node.toml").read_text()
    for table in regions:
        cluster.cli("table", "create", table)
    wait_until(lambda: moon.set("ready", 1) and cluster.redis("us-east").get("ready"), "the Moon takes writes")
    # The Moon learns of the changes only after its write, because it is paused meanwhile.
    pid = int(moon.info("server")["process_id"])
    with socket.create_connection(("127.0.0.1", cluster.resp_port("moon"))) as client:
        freeze(pid)
        try:
            client.sendall(b"MSET a:1 1 b:1 1\r\nSET later 1\r\n")
            for table, region in regions.items():
                cluster.cli("table", "alter", table, "--placement", region)
        finally:
            os.kill(pid, signal.SIGCONT)
        assert client.recv(5) == b"+OK\r\n"
    wait_until(lambda: "remote:moon" in cluster.cli("alarms"), "the alarm fires", timeout_s=60)
    # By then the Moon's pauses between retries have grown beyond the timeout below.
    time.sleep(60)
    cluster.cli("table", "alter", "b", "--placement", "us-east,eu-west")
    wait_until(lambda: cluster.redis("eu-west").mget("b:1", "later") == ["1", "1"], "the writes arrive", timeout_s=40)
