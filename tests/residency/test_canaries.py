"""No canary of a table with `within=eu` reaches us-east, whatever happens to the cluster."""

import shutil
import subprocess
from pathlib import Path

import pytest
from canaries import ALSO_INSIDE, INSIDE, MARKER, OUTSIDE, Scene, files_with_canaries
from harness import wait_until
from receivers import Receiver
from restoring import archive_section


def conflict_and_fail_over(scene: Scene) -> None:
    """Isolates the home of `orders`, so that concurrent writes conflict and the home's last write is stranded."""
    cluster = scene.cluster
    keys = [f"users:eu:{scene.canary()}", "customers:eu:900"]
    cluster.fault("cut", INSIDE)
    cluster.redis(INSIDE).set(scene.key("orders"), scene.canary())
    for region in (INSIDE, ALSO_INSIDE):
        for key in keys:
            cluster.redis(region).hset(key, mapping={"plan": region, MARKER: scene.canary()})
    wait_until(lambda: cluster.redis(ALSO_INSIDE).set(scene.key("orders"), scene.canary()), "orders fails over")
    cluster.fault("heal")
    scene.settle()
    for route in ("/v1/conflicts", "/v1/stranded-writes"):
        wait_until(lambda route=route: MARKER in str(cluster.http("GET", route, node=INSIDE)), f"{route} has a canary")


def replicate_around_a_partition(scene: Scene) -> None:
    """us-east is the only path between the two regions of the jurisdiction."""
    scene.cluster.fault("cut", INSIDE, ALSO_INSIDE)
    key, value = scene.key("users:eu"), scene.canary()
    scene.cluster.redis(INSIDE).mset({key: value, "open:3": "public"})
    for region in (INSIDE, ALSO_INSIDE):
        scene.cluster.http("PUT", f"/v1/tables/orders/records/{scene.canary()}", {"value": value}, node=region)
    wait_until(lambda: scene.cluster.redis(OUTSIDE).get("open:3"), "us-east has the public part")
    scene.cluster.fault("heal")
    wait_until(lambda: scene.cluster.redis(ALSO_INSIDE).get(key) == value, "the write arrives after the partition")


def transfer_state(scene: Scene, region: str) -> None:
    """Replaces a region's disk, so that it copies all records from the other regions."""
    cluster = scene.cluster
    cluster.fault("kill", region)
    shutil.rmtree(cluster.directory(region) / "data")
    other = next(other for other in cluster.regions if other != region)
    renew = ("region", "renew-node", str(cluster.regions.index(region) + 1))
    wait_until(lambda: cluster.run(*renew, node=other).returncode == 0, "the node is reinitialized")
    cluster.fault("start", region)
    scene.settle()
    # Until then, the control plane would not survive the loss of another node.
    wait_until(lambda: len(cluster.http("GET", "/status", node=other)[1]["control_plane"]["voters"]) == 3, "it votes")


@pytest.mark.short
def test_no_canary_leaves_through_a_failover_or_around_a_partition(scene: Scene) -> None:
    scene.create_tables()
    conflict_and_fail_over(scene)
    replicate_around_a_partition(scene)
    scene.settle()
    assert scene.found_in(OUTSIDE) == []
    assert {place.split()[0] for place in scene.found_in(INSIDE)} == {"file", "frames", "route"}


def test_no_canary_leaves_the_jurisdiction(scene: Scene, tmp_path: Path) -> None:
    cluster = scene.cluster
    scene.create_tables()
    scene.write_everything()
    conflict_and_fail_over(scene)
    replicate_around_a_partition(scene)
    scene.write_everything(OUTSIDE)
    scene.settle()
    assert scene.found_in(OUTSIDE) == []
    assert {place.split()[0] for place in scene.found_in(INSIDE)} == {"file", "frames", "route"}

    for region in (OUTSIDE, ALSO_INSIDE):
        transfer_state(scene, region)
    assert cluster.redis(OUTSIDE).hget("customers:eu:900", "plan") == cluster.redis(INSIDE).hget("customers:eu:900", "plan")
    assert scene.found_in(OUTSIDE) == []
    for region in (INSIDE, OUTSIDE):
        cluster.cli("backup", "--region", region, "--to", str(tmp_path / region), node=region)
        assert bool(files_with_canaries(tmp_path / region)) == (region == INSIDE)
    assert [cluster.http("GET", "/status", node=node)[1]["counters"]["alarms"] for node in cluster.nodes] == [0] * 3


def test_no_canary_is_in_traces_or_in_an_archive_outside(scene: Scene, tmp_path: Path) -> None:
    cluster = scene.cluster
    scene.create_tables()
    with Receiver() as collector:
        servers = []
        try:
            # A dev cluster rewrites the configuration whenever it starts a node, so the test starts these two itself.
            for region in (ALSO_INSIDE, OUTSIDE):
                cluster.fault("kill", region)
                (tmp_path / region).mkdir()
                config = cluster.directory(region) / "node.toml"
                traces = f'\n[traces]\nurl = "{collector.url}"\none_in = 1\n'
                config.write_text(config.read_text() + traces + archive_section(url=tmp_path / region, location=region))
                command = [cluster.program, "server", "--only-copy", "--config", config]
                with (cluster.directory(region) / "traced.log").open("w") as log:
                    servers.append(subprocess.Popen(command, stderr=log, env=cluster.environment))
                scene.settle()
            for region in (ALSO_INSIDE, OUTSIDE):
                scene.write_everything(region)
            cluster.redis(INSIDE).set("open:last", "end-of-the-test")
            for region in (ALSO_INSIDE, OUTSIDE):
                archive = tmp_path / region
                wait_until(lambda it=archive: files_with_canaries(it, "end-of-the-test"), "the archive is complete")
                assert bool(files_with_canaries(archive)) == (region == ALSO_INSIDE)
            wait_until(lambda: "customers" in str(collector.accepted), "the spans arrive")
            assert scene.found_in(OUTSIDE) == []
        finally:
            for server in servers:
                server.terminate()
                server.wait(timeout=60)
        assert MARKER not in str(collector.attempts)


def test_canaries_are_found_without_the_placement_check(scene: Scene) -> None:
    cluster = scene.cluster
    scene.create_tables()
    scene.settle()
    cluster.stop()
    cluster.environment["LIGHTCONE_TEST_IGNORE_PLACEMENT"] = "1"
    cluster.start()
    cluster.wait_ready()
    assert scene.found_in(OUTSIDE) == []
    cluster.redis(INSIDE).hset(scene.key("users:eu"), "name", scene.canary())
    scene.settle()
    assert {"file", "frames"} <= {place.split()[0] for place in scene.found_in(OUTSIDE)}
