"""The states of a move that can last, each under a cluster client, a plain client and operators' commands."""

import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from harness import Cluster, freeze, running_cluster, wait_until
from moving import SLOTS, owner
from spares import growth, wait_for_operation
from splitting import Writer, wait_for_progress

HOLD_S = 60


@contextmanager
def served(cluster: Cluster, hold_s: float = HOLD_S) -> Iterator[None]:
    """No client sees an error while the block runs, nor for `hold_s` after it."""
    port = cluster.resp_port("us-east")
    clients = {"{b}plain": cluster.redis("us-east"), "{b}cluster": redis.RedisCluster("127.0.0.1", port + 25)}
    writers = {key: Writer(lambda _, key=key: clients[key].incr(key), 0.02) for key in clients}
    wait_for_progress(list(writers.values()))
    yield
    for _ in range(int(hold_s) // 10):
        for command in ("shard status", "shard list", "table list", "alarms"):
            assert cluster.run(*command.split()).stdout, command
        time.sleep(10)
    for key, writer in writers.items():
        writer.stop()
        assert (writer.errors, clients["{b}plain"].getdel(key)) == ([], str(len(writer.acknowledged)))


def erases(cluster: Cluster, key: str) -> None:
    assert cluster.json("erase", key)["found"] == 1
    assert cluster.redis("us-east").get(key) is None


@pytest.mark.parametrize("hold_s", [pytest.param(0, marks=pytest.mark.short), HOLD_S])
def test_a_move_that_waits_for_a_failed_archive_allows_an_erasure_and_can_be_cancelled(tmp_path: Path, hold_s: int) -> None:
    archive = tmp_path / "archive"
    with running_cluster(tmp_path, regions=["us-east"], options=("--shards", "2", "--archive", str(archive))) as cluster:
        cluster.redis("us-east").set("{b}person", "private")
        wait_until(lambda: len(list(archive.glob("*/shard-*/*/*/snapshots/*"))) >= 2, "both shards are archived")
        archive.rename(tmp_path / "away")
        archive.touch()
        with served(cluster, hold_s):
            cluster.cli("shard", "move", "--slots", SLOTS, "--to", "1", "--no-wait")
            wait_until(lambda: owner(cluster) == 1, "the move is committed")
            erases(cluster, "{b}person")
        assert growth(cluster)["operation"]["ended_ms"] is None
        cluster.cli("shard", "cancel")
        assert wait_for_operation(cluster)["state"] in ("cancelled", "done") and owner(cluster) == 1
        wait_until(lambda: cluster.http("GET", "/status")[1]["keys"] == 0, "the source has deleted its copy")


def test_a_move_that_waits_for_a_node_can_be_cancelled(tmp_path: Path) -> None:
    with running_cluster(tmp_path, options=("--shards", "2", "--rtt-scale", "0.1")) as cluster:
        pid = cluster.pid("eu-west/s1")
        with served(cluster):
            cluster.cli("shard", "move", "--slots", SLOTS, "--to", "1", "--no-wait")
            freeze(pid)
        try:
            assert growth(cluster)["operation"]["ended_ms"] is None
            assert cluster.json("shard", "cancel")["state"] == "cancelled" and owner(cluster) == 0
        finally:
            os.kill(pid, signal.SIGCONT)


SOURCE = ["Preparing", "Opening", "Offering", "Copying", "Draining", "Stopping", "Confirming", "Committed", "Retaining", "Deleting"]
STATES = [(state, "") for state in SOURCE] + [(state, "/s1") for state in ("Importing", "Committed")]


def wait_for_state(cluster: Cluster, state: str, shard: str) -> None:
    """A state can be as short as one round trip, so this polls often."""
    logs, deadline = [cluster.directory(region + shard) / "node.log" for region in cluster.regions], time.monotonic() + 60
    while not any(f"phase={state}" in log.read_text() for log in logs):
        assert time.monotonic() < deadline, f"the move never was in the state {state}"
        time.sleep(0.005)


@pytest.mark.parametrize(("state", "shard"), STATES)
def test_a_move_finishes_after_a_node_has_stopped_for_a_minute_in_each_state(tmp_path: Path, state: str, shard: str) -> None:
    with running_cluster(tmp_path, options=("--shards", "2")) as cluster, ThreadPoolExecutor() as pool:
        client, pid = cluster.redis("us-east"), cluster.pid(f"ap-northeast{shard}")
        client.mset({"{b}price": 10, "{b}person": "private"})
        context, news = client.execute_command("CONTEXT", "{b}price"), client.pubsub()
        news.subscribe("{b}news")
        try:
            with served(cluster):
                moving = pool.submit(cluster.cli, "shard", "move", "--slots", SLOTS, "--to", "1", "--no-wait")
                wait_for_state(cluster, state, shard)
                freeze(pid)
                moving.result()
        finally:
            os.kill(pid, signal.SIGCONT)
        erases(cluster, "{b}person")
        assert wait_for_operation(cluster)["state"] == "done" and owner(cluster) == 1
        assert client.execute_command("SET", "{b}price", 11, "IFCONTEXT", context)
        client.publish("{b}news", "moved")
        assert [news.get_message(timeout=10)["data"] for _ in range(2)] == [1, "moved"]


def test_an_emptied_and_then_removed_shard_redirects_its_clients(tmp_path: Path) -> None:
    with running_cluster(tmp_path, regions=["us-east"], options=("--shards", "2")) as cluster:
        cluster.cli("shard", "move", "--slots", SLOTS, "--to", "1")
        idle = redis.RedisCluster("127.0.0.1", cluster.resp_port("us-east") + 25)
        idle.set("{b}idle", 1)
        with served(cluster):
            cluster.cli("shard", "move", "--slots", f"{SLOTS},8192-16383", "--to", "0")
        with served(cluster):
            cluster.cli("shard", "remove", "1")
        assert idle.incr("{b}idle") == 2
        removed = redis.Redis(port=cluster.resp_port("us-east") + 100, retry=None)
        for command in (("GET", "{b}idle"), ("PUBLISH", "news", "lost"), ("SUBSCRIBE", "news")):
            with pytest.raises(redis.ResponseError, match="UNAVAILABLE"):
                removed.execute_command(*command)
