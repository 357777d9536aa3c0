"""A dev cluster with a Moon and a Mars."""

import subprocess

from harness import wait_until
from sites import Sites


def test_the_moon_reconnects_and_does_not_stop_a_failover(sites: Sites) -> None:
    # 1.28 s times 1.4 is a round trip of 3.6 s.
    options = ["--remote", "moon,mars", "--rtt-scale", "1.4", "--mars-speedup", "500"]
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
