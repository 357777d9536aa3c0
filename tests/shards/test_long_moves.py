"""The states of a move that can last, each under a cluster client, a plain client and operators' commands."""

import os
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from harness import Cluster, running_cluster, wait_until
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
            os.kill(pid, signal.SIGSTOP)
        try:
            assert growth(cluster)["operation"]["ended_ms"] is None
            assert cluster.json("shard", "cancel")["state"] == "cancelled" and owner(cluster) == 0
        finally:
            os.kill(pid, signal.SIGCONT)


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
