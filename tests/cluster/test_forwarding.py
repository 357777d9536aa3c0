"""Writes that a node forwards to the primary of a home table, with real processes and real clients."""

import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from harness import Cluster, wait_until

HOME, NEAR, FAR = "eu-west", "us-east", "ap-northeast"


def create_table(cluster: Cluster, *options: str) -> None:
    cluster.create_table("jobs", "--home", HOME, *options)
    for region in cluster.regions:
        wait_until(lambda region=region: cluster.redis(region).set("jobs:ready", 1), f"{region} can write")


def block(cluster: Cluster, node: str, count: int) -> list[socket.socket]:
    """Opens connections that wait in BRPOP at the primary."""
    workers = [socket.create_connection(("127.0.0.1", cluster.resp_port(node))) for _ in range(count)]
    for worker in workers:
        worker.sendall(b"BRPOP jobs:q 0\r\n")
    wait_until(lambda: cluster.metric("lightcone_commands_blocked", HOME) == count, "the workers are blocked")
    return workers


@pytest.mark.parametrize("fault", ["stop", "kill", "partition", "disconnect"])
def test_jobs_are_not_popped_for_workers_that_are_gone(cluster: Cluster, fault: str) -> None:
    create_table(cluster, "--failover", "manual")
    workers, home = block(cluster, NEAR, 3), cluster.redis(HOME)
    if fault == "stop":
        cluster.terminate(NEAR)
    elif fault == "kill":
        cluster.fault("kill", NEAR)
    elif fault == "partition":
        cluster.fault("cut", NEAR)
    else:
        for worker in workers:
            worker.close()
    assert home.lpush("jobs:q", "a", "b", "c") == 3
    wait_until(lambda: cluster.metric("lightcone_commands_blocked", HOME) == 0, "the primary gives up on the workers")
    assert home.lrange("jobs:q", 0, -1) == ["c", "b", "a"]


def test_a_large_reply_is_delivered_or_its_write_has_no_effect(cluster: Cluster) -> None:
    create_table(cluster, "--failover", "manual")
    home, near = cluster.redis(HOME), cluster.redis(NEAR, socket_timeout=90)
    for _ in range(16):
        home.rpush("jobs:batch", "x" * 1_000_000)
    transaction = near.pipeline()
    for _ in range(5):
        transaction.lrange("jobs:batch", 0, -1)
    with pytest.raises(redis.ResponseError, match="TOOLARGE"):
        transaction.delete("jobs:batch").execute()
    assert home.llen("jobs:batch") == 16
    assert len(near.lpop("jobs:batch", 15)) == 15
    assert home.llen("jobs:batch") == 1


@pytest.mark.short
def test_a_region_that_is_partitioned_from_the_primary_writes_through_a_third(cluster: Cluster) -> None:
    create_table(cluster)
    far = cluster.redis(FAR)
    cluster.fault("cut", HOME, FAR)
    assert [far.incr("jobs:n") for _ in range(3)] == [1, 2, 3]
    assert far.get("jobs:n") == "3"
    assert far.pipeline().incr("jobs:n").incr("jobs:n").execute() == [4, 5]
    assert far.execute_command("WITH", "READ", "strong", "GET", "jobs:n") == "5"
    with ThreadPoolExecutor() as pool:
        job = pool.submit(far.blpop, "jobs:q", 20)
        cluster.redis(HOME).rpush("jobs:q", "job")
        assert job.result() == ("jobs:q", "job")


def test_pipelines_keep_their_order_through_partitions(cluster: Cluster) -> None:
    create_table(cluster, "--ack", "majority")
    is_over = False

    def push(key: str) -> list[int]:
        """Returns the numbers that were acknowledged."""
        client, acknowledged, first = cluster.redis(FAR), [], 0
        while not is_over:
            pipeline, numbers = client.pipeline(transaction=False), range(first, first + 20)
            first += 20
            for number in numbers:
                pipeline.rpush(key, number)
            replies = pipeline.execute(raise_on_error=False)
            acknowledged += [number for number, reply in zip(numbers, replies) if isinstance(reply, int)]
        return acknowledged

    with ThreadPoolExecutor(8) as pool:
        clients = {f"jobs:{n}": pool.submit(push, f"jobs:{n}") for n in range(8)}
        try:
            for _ in range(4):
                cluster.fault("cut", HOME, FAR)
                cluster.redis(FAR).incr("jobs:relayed")
                cluster.fault("heal", "--no-wait")
                cluster.redis(FAR).incr("jobs:direct")
        finally:
            is_over = True
    for key, client in clients.items():
        acknowledged = client.result()
        pushed = cluster.redis(HOME).execute_command("WITH", "READ", "strong", "LRANGE", key, 0, -1)
        assert acknowledged and list(map(int, pushed)) == acknowledged


def test_a_collapse_is_refused_and_changes_nothing_except_on_the_primary(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=(NEAR, HOME), nodes_per_region=2)
    primary, neighbour = (node for node in cluster.nodes if node.startswith(HOME))
    create_table(cluster)
    for change in (("alter", "jobs"), ("create", "tasks", "--home", HOME)):
        cluster.redis(NEAR).incr(f"{change[1]}:count")
        cluster.wait_converged()
        words = ("table", *change, "--merge", "lww", "--collapse")
        for node in (NEAR, neighbour):
            refused = cluster.run(*words, node=node)
            assert refused.returncode != 0 and f"send this change to {HOME}" in refused.stderr
        assert cluster.json(*words, node=primary)["collapsed_keys"] == 1
