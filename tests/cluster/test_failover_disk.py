"""A primary whose disk fails, hangs or fills up gives up its tables, and says so."""

import os
import shlex
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import redis
from harness import Cluster, wait_until
from harness.cluster import THREE_REGIONS
from harness.ports import port_block
from primaries import Counting, alarms, create, incr, status, temporary
from test_transactions import assert_totals, open_accounts, transfers


@pytest.fixture
def faults(tmp_path: Path) -> Path:
    """The directory of the files that switch disk faults on; see failing_disk.c."""
    return tmp_path


@pytest.fixture
def cluster(start_cluster: Callable[..., Cluster], faults: Path) -> Iterator[Cluster]:
    library, source = faults / "failing_disk.so", Path(__file__).with_name("failing_disk.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    yield start_cluster(environment={"LD_PRELOAD": str(library), "DISK_FAULTS": str(faults)})
    for hang in faults.glob("*.hang"):
        hang.unlink()


@pytest.fixture
def on_tmpfs(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster in a mount namespace of its own, in which each node has a tmpfs."""
    if subprocess.run(["unshare", "-Urm", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this machine allows no user namespaces")
    program, wrapper = shlex.quote(str(Path(os.environ["LIGHTCONE"]).resolve())), tmp_path / "lightcone"
    directories = [shlex.quote(str(tmp_path / "cluster" / region / "data")) for region in THREE_REGIONS]
    mounts = "".join(f"mkdir -p {it} && mount -t tmpfs -o size=4g disk {it} && " for it in directories)
    inside = shlex.quote(f'{mounts}exec {program} "$@"')
    wrapper.write_text(f'#!/bin/sh\n[ "$1" = dev ] || exec {program} "$@"\nexec unshare -Urm sh -c {inside} sh "$@"\n')
    wrapper.chmod(0o755)
    with port_block() as ports:
        cluster = Cluster(wrapper, tmp_path, ports)
        try:
            cluster.wait_ready()
            yield cluster
        finally:
            cluster.stop()


def on_disk(cluster: Cluster, node: str, script: str) -> None:
    """Runs a shell script in the cluster's namespace, with the node's data directory as $1."""
    enter = ["nsenter", "-t", str(cluster.process.pid), "-U", "-m", "--preserve-credentials"]
    subprocess.run([*enter, "sh", "-c", script, "sh", cluster.directory(node) / "data"], check=True)


def resize(cluster: Cluster, node: str, size: str) -> None:
    on_disk(cluster, node, f'mount --options-mode ignore -o remount,size={size} "$1"')


def leader(cluster: Cluster) -> tuple[str, str]:
    """The region that leads the control plane, and another one."""
    region = wait_until(lambda: status(cluster, "us-east")["control_plane"]["leader"], "a leader is known")
    return region, next(other for other in cluster.regions if other != region)


@pytest.mark.short
def test_a_failed_disk_causes_a_failover_and_an_alarm(cluster: Cluster, faults: Path) -> None:
    home, other = leader(cluster)
    create(cluster, "orders", home, "--ack", "regions(2)")
    create(cluster, "manual", home, "--failover", "manual")
    with Counting(cluster, other, "orders:n") as counting:
        (faults / f"{home}.fail").touch()
        wait_until(lambda: temporary(cluster, "orders", other), "another node is the primary")
        counting.wait_for_more()
    counting.assert_nothing_lost()
    code, health = cluster.http("GET", "/health", node=home)
    assert code == 503
    assert "disk has failed" in str(health)
    wait_until(lambda: cluster.http("GET", "/health?for=traffic", node=home)[0] == 503, "the region gets no traffic")
    wait_until(lambda: "disk has failed" in cluster.cli("route", "list", node=other), "a peer sees it as degraded")
    assert str(cluster.directory(home)) in wait_until(lambda: alarms(cluster, home).get("disk"), "the node's alarm")
    wait_until(lambda: any(name.startswith(f"disk:{home}/") for name in alarms(cluster, other)), "a peer's alarm")
    assert temporary(cluster, "manual", other) == []
    cluster.cli("home", "take", "manual", "--to", other, node=other)
    assert incr(cluster, other, "manual:n") >= 1


def test_a_hung_disk_causes_a_failover_and_the_node_recovers(cluster: Cluster, faults: Path) -> None:
    home, other = leader(cluster)
    create(cluster, "orders", home, "--ack", "regions(2)")
    with Counting(cluster, other, "orders:n") as counting:
        (faults / f"{home}.hang").touch()
        wait_until(lambda: temporary(cluster, "orders", other), "another node is the primary")
        counting.wait_for_more()
        assert "disk does not respond" in str(cluster.http("GET", "/health", node=home)[1])
        wait_until(lambda: "disk" in alarms(cluster, home), "the node's alarm")
        (faults / f"{home}.hang").unlink()
        wait_until(lambda: cluster.http("GET", "/health", node=home)[0] == 200, "the node takes writes")
        wait_until(lambda: cluster.run("home", "move", "orders", "--to", home).returncode == 0, "the table returns")
        counting.wait_for_more()
    counting.assert_nothing_lost()


@pytest.mark.parametrize("fault", ["fail", "hang"])
def test_transfers_continue_when_the_disk_of_a_primary_stops(cluster: Cluster, faults: Path, fault: str) -> None:
    keys = open_accounts(cluster, each=4)
    with transfers(cluster, ["us-east", "ap-northeast"], keys) as wait_for_more:
        wait_for_more()
        (faults / f"eu-west.{fault}").touch()
        wait_until(lambda: temporary(cluster, "accounts", "us-east"), "another node is the primary")
        wait_for_more()
        (faults / f"eu-west.{fault}").unlink()
        if fault == "fail":
            cluster.fault("kill", "eu-west")
            cluster.fault("start", "eu-west")
        wait_for_more()
    assert_totals(cluster, keys)


def test_a_nearly_full_disk_hands_over_unless_all_disks_are_full(on_tmpfs: Cluster) -> None:
    cluster = on_tmpfs
    create(cluster, "orders", "eu-west", "--successors", "us-east")
    with Counting(cluster, "ap-northeast", "orders:n") as counting:
        resize(cluster, "us-east", "200m")
        wait_until(lambda: not status(cluster, "us-east")["takes_writes"], "the first successor is full")
        resize(cluster, "eu-west", "200m")
        moved = wait_until(lambda: temporary(cluster, "orders", "ap-northeast"), "another node is the primary")
        assert [region for region, _ in moved] == ["ap-northeast"]
        counting.wait_for_more()
    counting.assert_nothing_lost()
    resize(cluster, "ap-northeast", "200m")
    since_s = status(cluster, "ap-northeast")["uptime_s"]
    wait_until(lambda: status(cluster, "ap-northeast")["uptime_s"] > since_s + 9, "a resignation would be due")
    with pytest.raises(redis.ResponseError, match="disk is nearly full"):
        cluster.redis("us-east").incr("orders:n")
    assert wait_until(lambda: cluster.redis("us-east").delete("orders:n"), "a key can be deleted") == 1
    assert cluster.redis("us-east").delete("orders:n") == 0


def test_a_disk_without_a_free_byte_causes_a_failover_and_then_a_failback(on_tmpfs: Cluster) -> None:
    cluster = on_tmpfs
    home, other = leader(cluster)
    create(cluster, "orders", home, "--ack", "regions(2)", "--failback", "auto")
    with Counting(cluster, other, "orders:n") as counting:
        on_disk(cluster, home, 'mount --options-mode ignore -o remount,size=$(df --output=used -k "$1" | tail -1 | xargs)k "$1"')
        wait_until(lambda: temporary(cluster, "orders", other), "another node is the primary")
        counting.wait_for_more()
        resize(cluster, home, "4g")
        wait_until(lambda: not temporary(cluster, "orders", other), "the table returns", timeout_s=60)
        counting.wait_for_more()
    counting.assert_nothing_lost()
