"""No reply depends on a write that a failover could discard, and tables of the preset `global` are read locally."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

import pytest
import redis
from harness import Cluster, wait_until


def reply(client: redis.Redis, *command: object) -> Any:
    """The reply, or the text of the error."""
    try:
        return client.execute_command(*command)
    except redis.RedisError as error:
        return str(error)


def transaction(client: redis.Redis, *commands: Sequence[object]) -> Any:
    pipeline = client.pipeline()
    for command in commands:
        pipeline.execute_command(*command)
    try:
        return pipeline.execute()
    except redis.RedisError as error:
        return str(error)


def with_receipt(client: redis.Redis, *command: object) -> tuple[Any, dict[str, Any]]:
    answer, receipt = reply(client, *command), client.execute_command("RECEIPT", "LAST")
    return answer, dict(zip(receipt[::2], receipt[1::2], strict=True))


def create(cluster: Cluster, name: str, *options: str) -> None:
    cluster.create_table(name, "--home", "eu-west", *options)
    for node in cluster.nodes:
        client = cluster.redis(node)
        wait_until(
            lambda c=client: reply(c, "SET", f"{name}:ready", 1) is True,
            f"{node} writes {name}",
        )


def messages_until_marker(
    cluster: Cluster, node: str, subscriber: redis.client.PubSub
) -> list[str]:
    cluster.redis(node).publish("news", "marker")
    received: list[str] = []
    while "marker" not in received:
        message = subscriber.get_message(timeout=30)
        assert message, received
        if message["type"] == "message":
            received.append(message["data"])
    return received[:-1]


@pytest.mark.short
def test_an_isolated_primary_reveals_nothing_of_a_write_that_is_then_discarded(
    cluster: Cluster,
) -> None:
    create(cluster, "t", "--ack", "majority")
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    eu.sadd("t:admins", "mallory")
    eu.config_set("notify-keyspace-events", "KEA")
    subscriber = eu.pubsub()
    subscriber.subscribe("news", "__keyspace@0__:t:admins")
    script = """redis.call('srem', KEYS[1], 'mallory'); redis.call('set', KEYS[2], 'x')
        redis.call('xadd', KEYS[3], '*', 'a', 1); redis.call('publish', 'news', 'removed')"""
    commands: list[Callable[[redis.Redis], Any]] = [
        lambda client: reply(client, "SREM", "t:admins", "mallory"),
        lambda client: reply(client, "SISMEMBER", "t:admins", "mallory"),
        lambda client: reply(client, "LPUSH", "t:text", "x"),
        lambda client: reply(client, "KEYS", "t:*"),
        lambda client: reply(client, "DBSIZE"),
        lambda client: reply(
            client, "EVAL_RO", "return redis.call('get', 't:text')", 1, "t:ready"
        ),
        lambda client: transaction(
            client, ("GET", "t:text"), ("PUBLISH", "news", "seen")
        ),
    ]
    with ThreadPoolExecutor(len(commands) + 2) as pool:
        blocked = pool.submit(
            reply,
            cluster.redis("eu-west"),
            "XREAD",
            "BLOCK",
            20000,
            "STREAMS",
            "t:log",
            0,
        )
        cluster.fault("cut", "eu-west")
        # The primary's lease lasts for most of a second more. With a weaker ack the reply shows that the script has run.
        assert (
            reply(
                eu,
                "WITH",
                "ACK",
                "local",
                "EVAL",
                script,
                3,
                "t:admins",
                "t:text",
                "t:log",
            )
            is None
        )
        calls = [pool.submit(command, cluster.redis("eu-west")) for command in commands]
        assert (eu.get("t:ready"), eu.keys("plain:*")) == ("1", []), (
            "other keys do not wait"
        )
        wait_until(
            lambda: reply(us, "SET", "t:ready", 2) is True, "the failover completes"
        )
        for call in [blocked, *calls]:
            assert "NOHOME" in str(call.result())
    cluster.fault("heal")
    wait_until(
        lambda: reply(eu, "SISMEMBER", "t:admins", "mallory") == 1,
        "the old primary rolls the write back",
    )
    assert messages_until_marker(cluster, "eu-west", subscriber) == []


def test_replies_are_as_fresh_as_promised_and_wait_for_nothing_else(
    cluster: Cluster,
) -> None:
    create(cluster, "t", "--ack", "majority", "--read", "strong")
    create(cluster, "loose")
    us, eu, ap = (
        cluster.redis(region, single_connection_client=True)
        for region in cluster.regions
    )

    subscriber = cluster.redis("ap-northeast").pubsub()
    subscriber.subscribe("news")
    wait_until(
        lambda: eu.pubsub_numsub("news") == [("news", 1)], "the subscription is known"
    )
    eu.eval(
        "redis.call('incr', KEYS[1]); redis.call('publish', 'news', 'script')", 1, "t:n"
    )
    assert transaction(eu, ("INCR", "t:n"), ("PUBLISH", "news", "multi")) == [2, 1]
    us.eval(
        "redis.call('incr', KEYS[1]); redis.call('publish', 'news', 'forwarded')",
        1,
        "t:n",
    )
    assert messages_until_marker(cluster, "eu-west", subscriber) == [
        "script",
        "multi",
        "forwarded",
    ]

    for n in range(3):
        eu.set("t:k", n)
        assert transaction(ap, ("GET", "t:k")) == [str(n)], (
            "a read-only transaction is strong"
        )
        eu.execute_command("WITH", "ACK", "local", "SET", "t:busy", n)
        assert with_receipt(eu, "GET", "t:k")[1]["waited-ms"] == 0

    # The primary's entry waits in ap-northeast for an earlier entry of us-east, while the reply does not.
    cluster.fault("slow", "us-east", "ap-northeast", "--rtt-ms", "1500")
    us.set("plain", 1)
    wait_until(lambda: eu.get("plain") == "1", "the primary has the earlier entry")
    assert eu.setnx("loose:seat", "ann")
    assert (ap.setnx("loose:seat", "bob"), ap.get("loose:seat")) == (False, "ann")


def is_read_locally(client: redis.Redis, key: str) -> bool:
    answer, receipt = with_receipt(client, "GET", key)
    return receipt["read"] == "local" and "NOHOME" not in str(answer)


@pytest.mark.parametrize("nodes_per_region", [pytest.param(1, marks=pytest.mark.short), 2])
def test_a_global_table_is_read_locally_and_never_stale(
    start_cluster: Any, nodes_per_region: int
) -> None:
    cluster = start_cluster(nodes_per_region=nodes_per_region)
    create(cluster, "g", "--preset", "global")
    clients = [
        cluster.redis(node, single_connection_client=True) for node in cluster.nodes
    ]
    us, ap = clients[0], clients[-1]
    for client in clients:
        wait_until(
            lambda c=client: is_read_locally(c, "g:ready"),
            "every node gets a read lease",
        )
    for n, writer in enumerate(clients):
        writer.set("g:k", n)
        assert [client.get("g:k") for client in reversed(clients)] == [str(n)] * len(
            clients
        )
    assert transaction(ap, ("GET", "g:k"), ("GET", "g:ready")) == [
        str(len(clients) - 1),
        "1",
    ]

    cluster.fault("cut", "ap-northeast")
    assert us.set("g:k", "during the partition")
    late = cluster.redis(cluster.nodes[-1], socket_timeout=1)
    # The lease has ended, so the read waits for the primary, until the node knows that it has lost the majority.
    answer = reply(late, "GET", "g:k")
    assert "Timeout" in answer or answer.startswith("NOHOME"), answer
    cluster.fault("heal")
    wait_until(lambda: is_read_locally(ap, "g:k"), "the region regains its lease")
    assert ap.get("g:k") == "during the partition"


def test_a_global_table_stays_linearizable_through_a_move_a_policy_change_and_a_failover(
    cluster: Cluster,
) -> None:
    create(cluster, "g", "--preset", "global")
    newest, running = [0], [True]

    def run(node: str, *command: str) -> int:
        """Each reply must be at least as new as every reply that any client had when the command began."""
        client, replies = cluster.redis(node), 0
        while running[0]:
            least, answer = newest[0], str(reply(client, *command))
            if answer.isdigit():
                assert int(answer) >= least, f"{node} read {answer} after {least}"
                newest[0], replies = max(newest[0], int(answer)), replies + 1
        return replies

    def wait_for_writes() -> None:
        goal = newest[0] + 5
        wait_until(lambda: newest[0] >= goal, "writes continue")

    with ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(run, node, "GET", "g:n") for node in cluster.regions]
        calls.append(pool.submit(run, "us-east", "INCR", "g:n"))
        try:
            for step in (
                lambda: cluster.cli("home", "move", "g", "--to", "ap-northeast"),
                lambda: cluster.cli("table", "alter", "g", "--ack", "majority"),
                lambda: cluster.cli("table", "alter", "g", "--ack", "leases"),
                lambda: cluster.fault("cut", "ap-northeast"),
                lambda: cluster.fault("heal"),
                lambda: cluster.fault("kill", "eu-west"),
            ):
                wait_for_writes()
                step()
            wait_for_writes()
        finally:
            running[0] = False
        assert all(call.result() > 0 for call in calls)


@pytest.mark.parametrize(
    ("node", "keys", "is_multi"),
    [("eu-west", ["g:k", "e:k"], False), ("eu-west", ["e:k", "g:k"], True), ("us-east", ["g:k", "e:k"], False)],
)
def test_a_read_of_a_global_and_another_table_is_ordered_with_the_reads_of_a_lease_holder(
    start_cluster: Any, node: str, keys: list[str], is_multi: bool
) -> None:
    cluster = start_cluster(options=("--rtt-scale", "0.1"))
    create(cluster, "g", "--preset", "global")
    create(cluster, "e", "--preset", "external")
    primary, reader = cluster.redis("eu-west"), cluster.redis(node)
    holder = cluster.redis("ap-northeast", single_connection_client=True)
    primary.mset(dict.fromkeys(keys, "old"))
    assert reader.mget(keys) == ["old", "old"]
    wait_until(lambda: is_read_locally(holder, "g:k"), "the holder has its lease")
    with ThreadPoolExecutor() as pool:
        cluster.fault("cut", "ap-northeast")
        # The next four commands must begin in this order, within the second that the lease lasts.
        wait([pool.submit(primary.set, "g:k", "new")], timeout=0.1)
        read = pool.submit(lambda: transaction(reader, *(("GET", it) for it in keys)) if is_multi else reader.mget(keys))
        wait([read], timeout=0.1)
        primary.set("e:k", "new")
        last = reply(holder, "GET", "g:k")
    seen = dict(zip(keys, read.result(), strict=True))
    assert (seen["g:k"], seen["e:k"], last) != ("new", "old", "old")
