"""Commands that wait for an element."""

import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import Cluster, wait_until
from harness.waiting import TIMEOUT_S

pytestmark = pytest.mark.short

WEST, HOME, EAST = "us-east", "eu-west", "ap-northeast"
# The database whose table has a home.
HOMED = 1
CROWD = 200


class Waiter:
    """A client that has sent a command, and is blocked by it."""

    def __init__(self, cluster: Cluster, region: str, command: str, database: int = 0) -> None:
        before = blocked_clients(cluster, region)
        self.socket = socket.create_connection(("127.0.0.1", cluster.resp_port(region)), TIMEOUT_S)
        self.ask(f"SELECT {database}")
        self.id = int(self.ask("CLIENT ID")[1:])
        self.socket.sendall(f"{command}\r\n".encode())
        wait_until(lambda: blocked_clients(cluster, region) > before, f"{command} waits")

    def ask(self, command: str) -> str:
        self.socket.sendall(f"{command}\r\n".encode())
        return self.reply()

    def reply(self) -> str:
        """The last line of a short reply."""
        return self.socket.recv(4096).decode().splitlines()[-1]

    def hang_up(self, resets: bool) -> None:
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
        self.socket.close()


def blocked_clients(cluster: Cluster, region: str) -> int:
    with cluster.redis(region) as client:
        return client.info()["blocked_clients"]


def test_clients_wait_without_threads_and_are_served_in_order(cluster: Cluster) -> None:
    waiters = [Waiter(cluster, WEST, "BLPOP none line 0") for _ in range(CROWD)]
    assert len(list(Path(f"/proc/{cluster.pid(WEST)}/task").iterdir())) < CROWD
    cluster.redis(EAST).rpush("line", *range(CROWD))
    assert [waiter.reply() for waiter in waiters] == [str(number) for number in range(CROWD)]


@pytest.mark.parametrize("database", [0, HOMED])
def test_client_unblock_ends_a_wait(cluster: Cluster, database: int) -> None:
    waiter = Waiter(cluster, WEST, "BZPOPMIN never 0", database)
    assert cluster.redis(WEST).client_unblock(waiter.id, error=True)
    assert waiter.reply().startswith("-UNBLOCKED")


def test_a_refused_move_leaves_the_job_to_the_next_client(cluster: Cluster) -> None:
    west = cluster.redis(WEST)
    west.set("text", "x")
    wrong, right = (Waiter(cluster, WEST, f"BRPOPLPUSH source {to} 0") for to in ("text", "list"))
    west.rpush("source", "job")
    assert wrong.reply().startswith("-WRONGTYPE")
    assert right.reply() == "job"


def test_a_consumer_learns_that_its_stream_was_replaced(cluster: Cluster) -> None:
    west = cluster.redis(WEST)
    west.xgroup_create("feed", "g", mkstream=True)
    consumer = Waiter(cluster, WEST, "XREADGROUP GROUP g me BLOCK 0 STREAMS feed >")
    west.set("feed", "x")
    assert consumer.reply().startswith("-WRONGTYPE")


@pytest.mark.parametrize(("region", "way"), [(HOME, "closed"), (WEST, "closed"), (WEST, "reset"), (WEST, "killed")])
def test_a_disconnect_loses_no_job(cluster: Cluster, region: str, way: str) -> None:
    """The client's command still waits at the home when the job arrives."""
    home, key = cluster.redis(HOME, db=HOMED), f"{region}-{way}"
    waiter = Waiter(cluster, region, f"BRPOP {key} 0", HOMED)
    if way == "killed":
        cluster.redis(region).client_kill_filter(_id=waiter.id)
    else:
        waiter.hang_up(resets=way == "reset")
    wait_until(lambda: blocked_clients(cluster, region) == 0, "the node notices the disconnect")
    home.lpush(key, "job")
    # Lets the abandoned command pop the job first.
    time.sleep(0.3)
    wait_until(lambda: home.lrange(key, 0, -1) == ["job"], "the job is in its queue")


def test_a_forwarded_pipeline_waits_for_its_job(cluster: Cluster) -> None:
    pipeline = cluster.redis(WEST).pipeline(transaction=False).set("db1:a", 1).blpop("db1:later", 0)
    with ThreadPoolExecutor() as pool:
        replies = pool.submit(pipeline.execute)
        # Longer than a command waits at the home before it is forwarded again.
        time.sleep(1.5)
        cluster.redis(HOME).rpush("db1:later", "job")
    assert replies.result() == [True, ("db1:later", "job")]
