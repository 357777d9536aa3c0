"""What a transaction may see, what others may see of it, and how it behaves under contention and without a majority."""

import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import redis
from harness import Cluster, wait_until


def create(cluster: Cluster, name: str, home: str, *options: str) -> None:
    cluster.create_table(name, "--preset", "external", "--home", home, *options)
    for region in cluster.regions:
        client = cluster.redis(region)
        wait_until(lambda c=client, r=region: reply(c, "SET", f"{name}:{r}:ready", 1) is True, f"{region} writes {name}")


def reply(client: redis.Redis, *words: object) -> Any:
    """A command's reply, or the code of its error."""
    try:
        return client.execute_command(*words)
    except redis.ResponseError as error:
        return str(error).split()[0]


def connect(cluster: Cluster, region: str) -> redis.Redis:
    """A client with one connection, on which MULTI and EXEC are plain commands."""
    return cluster.redis(region, single_connection_client=True)


def queue(client: redis.Redis, *commands: str) -> None:
    for command in ("MULTI", *commands):
        name, *arguments = command.split()
        client.connection.send_command(name, *arguments)
        client.connection.read_response()


def test_no_client_acts_on_a_checkout_that_a_failover_discards(cluster: Cluster) -> None:
    create(cluster, "accounts", "us-east")
    us, eu, shopper = cluster.redis("us-east"), cluster.redis("eu-west"), connect(cluster, "us-east")
    us.set("accounts:ann", 100)
    us.hset("cart", "tea", 1)
    us.set("note", "old")
    cluster.wait_converged()
    queue(shopper, "DECRBY accounts:ann 30", "DEL cart", "RPUSH orders tea", "APPEND note +tea")
    with ThreadPoolExecutor() as pool:
        job = pool.submit(reply, cluster.redis("us-east"), "BLPOP", "orders", 8)
        cluster.fault("cut", "us-east")
        assert reply(shopper, "EXEC") in ("NOACK", "NOHOME", "UNKNOWN")
        assert reply(us, "HLEN", "cart") in ("NOHOME", 1)
        assert reply(us, "APPEND", "note", "!") in ("NOHOME", 4)
        assert us.incr("visits") == 1, "other keys do not wait"
        assert job.result() in ("NOHOME", None)
    wait_until(lambda: reply(eu, "SET", "accounts:moved", 1) is True, "the table fails over")
    cluster.fault("heal")
    wait_until(lambda: reply(us, "GET", "accounts:moved") == "1", "us-east learns of the failover")
    cluster.wait_converged()
    assert (us.get("accounts:ann"), us.hlen("cart"), us.llen("orders")) == ("100", 1, 0)
    assert eu.get("note") in ("old", "old!")


def test_blocked_workers_get_each_order_of_committed_checkouts_once(cluster: Cluster) -> None:
    create(cluster, "accounts", "us-east")

    def work() -> list[str]:
        client = cluster.redis("us-east")
        return [client.blmove("orders", "packed", 30) for _ in range(10)]

    with ThreadPoolExecutor() as pool:
        workers = [pool.submit(work) for _ in range(2)]
        for order in range(20):
            client = cluster.redis(cluster.regions[order % 3])
            client.pipeline().decr("accounts:ann").rpush("orders", order).execute()
        assert sorted(int(order) for worker in workers for order in worker.result()) == list(range(20))


def test_a_sort_pattern_reads_only_keys_that_are_as_current_as_the_request_needs(cluster: Cluster) -> None:
    create(cluster, "shop", "segment(2)")
    ap, basket = cluster.redis("ap-northeast"), "shop:ap-northeast:basket"
    ap.mset({"shop:eu-west:price:tea": 1, "shop:ap-northeast:price:tea": 2})
    ap.rpush(basket, "tea")
    far, near = ((basket, "BY", "nosort", "GET", f"shop:{region}:price:*") for region in ("eu-west", "ap-northeast"))
    assert reply(ap, "SORT_RO", *far) == reply(ap, "SORT", *far, "STORE", "shop:ap-northeast:bill") == "CROSSHOME"
    assert reply(ap, "WITH", "READ", "session", "SORT_RO", *far) == ["1"]
    assert reply(ap, "SORT_RO", *near) == reply(cluster.redis("us-east"), "SORT_RO", *near) == ["2"]


def test_exec_without_a_write_asks_the_primary_about_its_watched_keys(cluster: Cluster) -> None:
    create(cluster, "leases", "eu-west")
    eu, ap = cluster.redis("eu-west"), connect(cluster, "ap-northeast")
    for commands, expected in (((), []), (("PUBLISH owners ann",), [0]), (("EXISTS cart",), [0])):
        reply(ap, "WATCH", "leases:printer")
        queue(ap, *commands)
        assert reply(ap, "EXEC") == expected
    reply(ap, "WATCH", "leases:printer")
    queue(ap)
    cluster.fault("cut", "ap-northeast")
    wait_until(lambda: reply(eu, "SET", "leases:printer", "bob") is True, "the majority writes")
    assert reply(ap, "EXEC") == "NOHOME"


def test_a_write_before_its_keys_watch_aborts_nothing(cluster: Cluster) -> None:
    create(cluster, "orders", "eu-west")
    us = connect(cluster, "us-east")
    reply(us, "WATCH", "orders:1")
    us.set("orders:2", "paid")
    cluster.wait_converged()
    reply(us, "WATCH", "orders:2")
    queue(us, "INCR orders:3")
    assert reply(us, "EXEC") == [1]


def test_weak_reads_ignore_locks(cluster: Cluster) -> None:
    create(cluster, "accounts", "segment(2)", "--ack-timeout-ms", "10000")
    keys, reader = ("accounts:us-east:ann", "accounts:eu-west:bob"), connect(cluster, "ap-northeast")
    reply(reader, "SESSION", "READ", "session")
    us = cluster.redis("us-east")
    with ThreadPoolExecutor() as pool:
        transfers = pool.submit(lambda: [us.pipeline().decr(keys[0]).incr(keys[1]).execute() for _ in range(20)])
        while not transfers.done():
            queue(reader, *(f"GET {key}" for key in keys))
            assert sum(int(value or 0) for value in reader.execute_command("EXEC")) == 0
            reader.eval_ro("return redis.call('get', KEYS[1])", 1, keys[1])
        assert len(transfers.result()) == 20


def test_a_backlog_of_transactions_on_the_same_keys_commits_almost_without_retries(cluster: Cluster) -> None:
    """`lc-member` tests the rate itself, in simulated time."""
    create(cluster, "stock", "segment(2)", "--ack-timeout-ms", "60000")
    keys = [f"stock:{region}:left" for region in cluster.regions]

    def buy(number: int) -> None:
        client = cluster.redis(cluster.regions[number % 3], socket_timeout=150)
        for _ in range(3):
            client.pipeline().decr(keys[0]).decr(keys[1]).decr(keys[2]).execute()

    with ThreadPoolExecutor(48) as pool:
        list(pool.map(buy, range(48)))
    assert cluster.redis("us-east").mget(keys) == ["-144"] * 3
    assert sum(cluster.metric("lightcone_transaction_retries_total", region) for region in cluster.regions) < 144


def test_an_isolated_node_refuses_without_waiting_for_the_timeout(cluster: Cluster) -> None:
    """The table's timeout is far longer than the client's."""
    create(cluster, "accounts", "segment(2)", "--ack-timeout-ms", "60000")
    us = cluster.redis("us-east")
    cluster.fault("cut", "us-east")
    eu = cluster.redis("eu-west")
    wait_until(lambda: reply(eu, "SET", "accounts:us-east:moved", 1) is True, "the table fails over")
    for command in ("INCR accounts:us-east:n", "GET accounts:eu-west:n", "DEL accounts:us-east:n accounts:eu-west:n"):
        assert reply(us, *command.split()) == "NOHOME", command


def test_transactions_see_no_error_while_a_table_changes_its_writers(cluster: Cluster) -> None:
    create(cluster, "carts", "eu-west")
    cluster.fault("slow", "eu-west", "ap-northeast", "--rtt-ms", "600")
    stop = threading.Event()

    def count(region: str) -> int:
        client, done = cluster.redis(region), 0
        while not stop.is_set():
            client.pipeline().incr("carts:a").incr("carts:b").execute()
            done += 1
            stop.wait(0.02)
        return done

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(count, region) for region in cluster.regions]
        try:
            for _ in range(2):
                cluster.cli("table", "alter", "carts", "--preset", "crdt")
                cluster.cli("table", "alter", "carts", "--preset", "external", "--home", "eu-west")
        finally:
            stop.set()
        total = sum(client.result() for client in clients)
    assert cluster.redis("us-east").mget("carts:a", "carts:b") == [str(total)] * 2


def test_a_pop_that_a_failover_discards_is_no_second_pop(cluster: Cluster) -> None:
    create(cluster, "jobs", "eu-west")
    us, eu = cluster.redis("us-east"), cluster.redis("eu-west")
    eu.rpush("jobs:mail", "one", "two")
    cluster.fault("cut", "eu-west")
    assert reply(eu, "LPOP", "jobs:mail") in ("NOACK", "NOHOME")
    wait_until(lambda: reply(us, "SET", "jobs:moved", 1) is True, "the table fails over")
    assert us.lpop("jobs:mail") == "one"
    cluster.fault("heal")
    cluster.wait_converged()
    assert [cluster.redis(region).info()["elements_popped_twice"] for region in cluster.regions] == [0, 0, 0]
