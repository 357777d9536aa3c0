"""Commands on large collections: their results, and their effect on other clients."""

import functools
import gc
import json
import random
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import redis
from harness import Cluster, running_cluster, wait_until
from harness.pipeline import Command, Pipeline, encoded
from primaries import create, incr

REGIONS = ["us-east", "eu-west"]
REFERENCE_MEMBERS = 100_000
FILLS: dict[str, Callable[[range], list[Command]]] = {
    "list": lambda numbers: [["RPUSH", "big", *numbers]],
    "hash": lambda numbers: [["HSET", "big", *twice(numbers)]],
    "set": lambda numbers: [["SADD", "big", *numbers]],
    "sorted set": lambda numbers: [["ZADD", "big", *twice(numbers)]],
    "keys": lambda numbers: [["MSET", *twice(numbers)]],
    "stream": lambda numbers: [["XADD", "big", f"{number + 1}-0", "f", number] for number in numbers],
}


def twice(numbers: Iterable[int]) -> list[int]:
    return [number for number in numbers for _ in range(2)]


def write(cluster: Cluster, kind: str, count: int, key: str, region: str = REGIONS[0]) -> None:
    with Pipeline(cluster.resp_port(region)) as client:
        for first in range(0, count, 1000):
            commands = FILLS[kind](range(first, first + 1000))
            client.run([[key if word == "big" else word for word in command] for command in commands])


def fill(cluster: Cluster, kind: str, count: int, key: str = "big") -> None:
    write(cluster, kind, count, key)
    cluster.wait_converged()


def test_a_large_deletion_keeps_concurrent_writes_and_survives_a_crash(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "sorted set", 20_000)
    cluster.fault("cut", *REGIONS)
    cluster.redis("eu-west").zadd("big", {"concurrent": 1})
    client = cluster.redis("us-east")
    assert client.delete("big") == 1
    client.zadd("big", {"later": 2})
    cluster.fault("kill", "us-east")
    cluster.fault("start", "us-east")
    cluster.fault("heal")
    cluster.wait_converged()
    for region in REGIONS:
        assert cluster.redis(region).zrange("big", 0, -1) == ["concurrent", "later"]
        assert cluster.metric("lightcone_divergences_total", region) == 0


def test_a_long_read_shows_one_moment(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "list", 60_000)
    done = threading.Event()

    def rotate() -> None:
        client = cluster.redis("us-east")
        while not done.is_set():
            client.lmove("big", "big", "LEFT", "RIGHT")

    writer = threading.Thread(target=rotate)
    writer.start()
    try:
        with Pipeline(cluster.resp_port("us-east")) as client:
            replies: list[list[int]] = []

            def was_rotated_meanwhile() -> bool:
                replies.append([int(element) for element in client.run([["LRANGE", "big", 0, -1]])[0]])
                return len({reply[0] for reply in replies}) >= 4

            wait_until(was_rotated_meanwhile, "four reads see different rotations")
    finally:
        done.set()
        writer.join()
    for reply in replies:
        assert reply == [(reply[0] + offset) % 60_000 for offset in range(60_000)]


def test_no_region_shows_a_part_of_a_long_write(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "set", 10_000)

    def sizes_until_copied(region: str) -> set[int]:
        client, sizes = cluster.redis(region), set()
        while 10_000 not in sizes:
            sizes.add(client.scard("copy"))
        return sizes

    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(sizes_until_copied, region) for region in REGIONS]
        assert cluster.redis("us-east").copy("big", "copy")
        assert all(reader.result(timeout=60) <= {0, 10_000} for reader in readers)
    cluster.wait_converged()


def test_dbsize_counts_the_whole_of_a_long_write(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS[:1])
    with Pipeline(cluster.resp_port(REGIONS[0])) as client:
        client.run([["SET", "db1:other", 1]])
        replies = client.run([["MSET", *twice(range(40_000))], ["DBSIZE"], ["FLUSHDB"], ["DBSIZE"]])
    assert replies[1::2] == [40_000, 0]


def begin_copy_of_several_entries(cluster: Cluster, pool: ThreadPoolExecutor) -> Future:
    near, far = (cluster.redis(region, socket_timeout=120) for region in REGIONS)
    for _ in range(150):
        near.rpush("t:big", *["x" * 200] * 1000)
    near.set("t:copy", "old")
    cluster.wait_converged()
    copying = pool.submit(near.copy, "t:big", "t:copy", replace=True)
    while far.execute_command("WITH", "READ", "eventual", "TYPE", "t:copy") == "string" and not copying.done():
        time.sleep(0.005)
    return copying


@pytest.mark.long
def test_the_destination_of_an_interrupted_copy_keeps_later_writes(cluster: Cluster) -> None:
    create(cluster, "t", REGIONS[0], "--ack", "majority")
    with ThreadPoolExecutor() as pool:
        copying = begin_copy_of_several_entries(cluster, pool)
        time.sleep(0.1)
        cluster.fault("kill", REGIONS[0])
        assert copying.exception()
    incr(cluster, REGIONS[1], "t:count")
    assert cluster.redis(REGIONS[1]).rpush("t:copy", "job") == 1
    cluster.fault("start", REGIONS[0])
    cluster.wait_converged()
    assert cluster.redis(REGIONS[1]).lrange("t:copy", 0, -1) == ["job"]


@pytest.mark.long
def test_a_stranded_rename_of_several_entries_is_listed_once_and_not_replayed(cluster: Cluster) -> None:
    create(cluster, "t", REGIONS[0], "--failover", "manual")
    near, far = (cluster.redis(region) for region in REGIONS)
    for _ in range(16):
        near.rpush("t:big", "x" * (1 << 20))
    cluster.wait_converged()
    cluster.fault("cut", REGIONS[0])
    near.rename("t:big", "t:copy")
    take = ("home", "take", "t", "--to", REGIONS[1], "--accept-loss")
    wait_until(lambda: cluster.run(*take, node=REGIONS[1]).returncode == 0, "the failover")
    cluster.fault("heal")
    wait_until(lambda: "large COPY or RENAME to t:copy" in cluster.run("stranded", "list").stdout, "the write is listed", 120)
    cluster.wait_converged()
    assert "repeat that command manually" in cluster.cli("stranded", "replay", "--over")
    assert len(cluster.http("GET", "/v1/stranded-writes")[1]["writes"]) == 1
    assert (far.llen("t:big"), far.exists("t:copy")) == (16, 0)


@pytest.mark.long
def test_a_change_of_the_merge_rule_waits_for_a_long_write(cluster: Cluster) -> None:
    cluster.create_table("t")
    with ThreadPoolExecutor() as pool:
        copying = begin_copy_of_several_entries(cluster, pool)
        cluster.cli("table", "alter", "t", "--merge", "lww", "--collapse")
        assert copying.result()


SPIN = """redis.call('INCR', KEYS[1]) for i = 1, 5000000 do end
    return {redis.call('INCR', KEYS[1]), redis.call('TIME')}"""
STAND_BY = "redis.call('INCR', KEYS[2]) return {redis.call('EXISTS', KEYS[1]), redis.call('TIME')}"


@pytest.mark.parametrize("region", [pytest.param("us-east", marks=pytest.mark.long), "eu-west"])
def test_a_long_script_holds_up_only_writes_of_its_keys(cluster: Cluster, region: str) -> None:
    create(cluster, "jobs", "us-east")
    commands: list[Command] = [["EVAL", SPIN, 1, "jobs:count"], ["INCRBY", "jobs:count", 10]]
    with ThreadPoolExecutor() as pool, Pipeline(cluster.resp_port(region)) as client:
        bystander = cluster.redis("us-east")

        def is_overtaken() -> bool:
            """Whether a write of another key began after the script, and ended before it."""
            bystander.delete("jobs:count")
            script, seen = pool.submit(client.run, commands), []
            while not script.done():
                seen.append(bystander.eval(STAND_BY, 2, "jobs:count", "jobs:other"))
            (count, began), next_count = script.result()
            assert (count, next_count) == (2, 12), "the pipeline keeps its order"
            # TIME is the moment at which a script began.
            return any(not exists and [*map(int, at)] > [*map(int, began)] for exists, at in seen)

        assert any(is_overtaken() for _ in range(20)), "no write ran meanwhile"

        # A write of the script's key is executed before it or after it, and none is lost.
        script, written = pool.submit(client.run, commands[:1]), 0
        while not script.done():
            assert bystander.incrby("jobs:count", 100) % 100 in (12, 14)
            written += 100
        assert script.result()[0][0] % 100 == 14
        assert bystander.get("jobs:count") == str(14 + written)


@pytest.mark.long
def test_a_long_push_serves_blocked_clients_and_a_long_rename_is_forwarded(cluster: Cluster) -> None:
    create(cluster, "queue", "us-east")
    clients = [cluster.redis(region, socket_timeout=60) for region in REGIONS]
    with ThreadPoolExecutor() as pool:
        pops = [pool.submit(client.blpop, "queue:new") for client in clients]
        wait_until(lambda: cluster.metric("lightcone_commands_blocked", "us-east") >= 1, "a client waits")
        assert clients[1].rpush("queue:new", *range(8000)) == 8000
        assert sorted(pop.result(timeout=60)[1] for pop in pops) == ["0", "1"]
    with Pipeline(cluster.resp_port("eu-west")) as client:
        replies = client.run([["RENAME", "queue:new", "queue:old"], ["LPOP", "queue:old"], ["LLEN", "queue:old"]])
    assert replies == [b"OK", b"2", 7997]


@pytest.mark.long
def test_a_long_write_outlives_its_client_and_a_crash_leaves_all_or_nothing(
    start_cluster: Callable[..., Cluster],
) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "hash", 500_000)
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.socket.sendall(b"RENAME big first\r\n")
    wait_until(lambda: cluster.redis("eu-west").hlen("first") == 500_000, "the hash is renamed", timeout_s=120)
    before = cluster.http("GET", "/status", node="eu-west")[1]["applied"]
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.socket.sendall(b"RENAME first second\r\n")
        wait_until(lambda: cluster.http("GET", "/status", node="eu-west")[1]["applied"] != before, "a part arrives")
        cluster.fault("kill", "us-east")
    cluster.fault("start", "us-east")
    cluster.wait_converged()
    for region in REGIONS:
        assert sorted(cluster.redis(region).hlen(key) for key in ("first", "second")) == [0, 500_000]


def longest_wait(
    cluster: Cluster,
    command: Command | Callable[[], object],
    regions: list[str] = REGIONS,
    is_restricted: bool = False,
    key: str = "db1:absent",
    clocks: Sequence[Callable[[], float]] = (time.monotonic,),
) -> float:
    """Runs a command or a function, and returns another client's longest wait in any region until they agree.

    Each wait is the shortest that one of `clocks` shows.
    """
    done, waits = threading.Event(), [0.0]

    def stand_by(region: str) -> None:
        with Pipeline(cluster.resp_port(region)) as client:
            while not done.wait(0.002):
                starts = [clock() for clock in clocks]
                client.run([["DEL", key]])
                waits.append(min(clock() - start for clock, start in zip(clocks, starts, strict=True)))

    bystanders = [threading.Thread(target=stand_by, args=[region]) for region in regions]
    # A collection stops this process for 60 ms and more, which would count as a wait.
    gc.disable()
    for bystander in bystanders:
        bystander.start()
    try:
        command() if callable(command) else cluster.redis_cli(REGIONS[0], *command)
        # An expired key is deleted a moment later.
        time.sleep(1)
        cluster.wait_converged(has_restricted_data=is_restricted)
    finally:
        done.set()
        for bystander in bystanders:
            bystander.join()
        gc.enable()
    return max(waits)


def delay(cluster: Cluster, *arguments: Any, **options: Any) -> float:
    """Like `longest_wait`, but independent of the machine: in multiples of `reference_work_s`.

    A wait counts only as far as the nodes were computing, so other programs and a slow disk do not lengthen it.
    """
    unit_s = reference_work_s()
    wait_s = longest_wait(cluster, *arguments, **options, clocks=(time.monotonic, cpu_clock(cluster)))
    print(f"delay {wait_s / unit_s:.2f} x {unit_s:.2f} s")
    return wait_s / unit_s


def cpu_clock(cluster: Cluster) -> Callable[[], float]:
    """The processor time of all nodes together, in seconds."""
    # These are the ids that Linux' `clock_getcpuclockid` returns.
    ids = [~cluster.pid(node) << 3 | 2 for node in cluster.nodes]
    return lambda: sum(map(time.clock_gettime, ids))


@functools.cache
def reference_work_s() -> float:
    """The processor time in which this program, on this machine, adds `REFERENCE_MEMBERS` members to a set."""
    with tempfile.TemporaryDirectory() as directory, running_cluster(Path(directory), regions=REGIONS[:1]) as cluster:
        clock = cpu_clock(cluster)
        start = clock()
        write(cluster, "set", REFERENCE_MEMBERS, "big")
        return clock() - start


def sender(cluster: Cluster, commands: list[Command]) -> Callable[[], None]:
    """A function that runs these commands. It neither encodes nor parses, which would hold up the bystanders' threads."""
    request = b"".join(map(encoded, [*commands, ["ECHO", "end"]]))

    def send() -> None:
        with Pipeline(cluster.resp_port(REGIONS[0])) as client:
            client.socket.settimeout(60)
            client.socket.sendall(request)
            received = client.socket.recv(1 << 16)
            assert not received.startswith(b"-"), received
            while not received.endswith(b"end\r\n"):
                more = client.socket.recv(1 << 16)
                assert more, "the connection was closed"
                received = received[-4:] + more

    return send


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "commands"),
    [
        ("list", ["LRANGE big 0 -1", "LTRIM big 0 9"]),
        ("hash", ["HGETALL big", "DEL big"]),
        ("set", ["SMEMBERS big", "PEXPIRE big 1"]),
        ("sorted set", ["ZRANGE big 0 -1", "SET big value"]),
        ("list", ["LREM big 0 absent", "LSET big 500000 x", "SORT big ALPHA LIMIT 0 100000 STORE copy"]),
        ("list", ["RENAME big copy", "LPOP copy 100000", "LTRIM copy 0 449999"]),
        ("hash", ["HINCRBY big 0 1", "COPY big copy", "DEL big"]),
        ("set", ["COPY big copy", "SPOP copy 200000", "SDIFFSTORE popped big copy"]),
        ("sorted set", ["ZRANGESTORE copy big 0 199999", "ZREMRANGEBYRANK big 0 199999", "ZPOPMIN big 200000"]),
        ("keys", ["FLUSHALL"]),
        ("keys", ["SET db1:other 1", "FLUSHDB"]),
        ("stream", ["XINFO STREAM big", "XTRIM big MAXLEN 10"]),
    ],
)
def test_a_million_elements_delay_no_other_client(
    start_cluster: Callable[..., Cluster], kind: str, commands: list[str]
) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, kind, 1_000_000)
    for command in commands:
        assert delay(cluster, command.split()) < 0.4, command


@pytest.mark.long
def test_a_long_write_over_two_primaries_delays_no_other_client(cluster: Cluster) -> None:
    cluster.create_table("t", "--preset", "external", "--home", "segment(2)")
    wait_until(lambda: cluster.redis("us-east").mset({"t:us-east:a": 1, "t:eu-west:a": 1}), "the table takes writes")
    fill(cluster, "set", 300_000, "t:us-east:big")
    regions = [*REGIONS, "ap-northeast"]
    for command in ["SUNIONSTORE t:eu-west:union t:us-east:big", "RENAME t:eu-west:union t:ap-northeast:renamed"]:
        assert delay(cluster, command.split(), regions) < 0.4, command
    for region in regions:
        client = cluster.redis(region)
        assert [client.scard(key) for key in ("t:eu-west:union", "t:ap-northeast:renamed")] == [0, 300_000]
        wait_until(lambda node=region: cluster.metric("lightcone_locked_keys", node) == 0, "no lock is left")


@pytest.mark.long
def test_a_long_write_during_a_state_transfer_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "set", 300_000)
    cluster.create_table("t", "--placement", "us-east")
    write(cluster, "hash", 1_000_000, "t:big")
    cluster.cli("table", "alter", "t", "--placement", "us-east,eu-west")

    def is_transferring() -> bool:
        return cluster.http("GET", "/status", node="eu-west")[1]["filling"] is not None

    wait_until(is_transferring, "the transfer begins")
    assert delay(cluster, ["SUNIONSTORE", "copy", "big"]) < 0.4
    wait_until(lambda: cluster.redis("eu-west").hlen("t:big") == 1_000_000, "the table arrives", timeout_s=120)
    assert cluster.redis("eu-west").scard("copy") == 300_000


def wait_while_a_response_is_overtaken(
    cluster: Cluster, table: str, command: Command, measure: Callable[..., float] = longest_wait
) -> float:
    """The longest wait in us-east, if it executes a command between a request for records and the response."""

    def transfer() -> dict | None:
        return cluster.http("GET", "/status", node="us-east")[1]["filling"]

    cluster.create_table(table, "--placement", "eu-west")
    assert cluster.redis("eu-west").set(f"{table}:key", 1) and cluster.redis("us-east").set("other", 1)
    cluster.fault("slow", *REGIONS, "--rtt-ms", "300")
    request = encoded(command)

    def run() -> None:
        with Pipeline(cluster.resp_port("us-east")) as client:
            wait_until(transfer, "the transfer begins")
            cluster.fault("slow", *REGIONS, "--rtt-ms", "2000")
            wait_until(lambda: transfer()["share_left"] is not None, "records are requested")
            client.socket.sendall(request)
            client.read()
        cluster.fault("slow", *REGIONS, "--rtt-ms", "80")
        wait_until(lambda: transfer() is None, "the transfer ends", 120)

    with ThreadPoolExecutor() as pool:
        altered = pool.submit(cluster.cli, "table", "alter", table, "--placement", "us-east,eu-west")
        wait = measure(cluster, run, REGIONS[:1], is_restricted=True)
        altered.result()
    assert cluster.redis("us-east").get(f"{table}:key") == "1"
    return wait


@pytest.mark.long
def test_a_write_of_many_keys_before_a_response_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    assert wait_while_a_response_is_overtaken(cluster, "t", ["MSET", *twice(range(200_000))], delay) < 0.4


@pytest.mark.long
def test_counting_unreplicated_writes_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.fault("cut", *REGIONS)
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.run([["MSET", *twice(range(400_000))], ["DBSIZE"]])

    def recovery_point(node: str) -> tuple[bool, int]:
        region = cluster.http("GET", "/v1/rpo?region=us-east", node=node)[1]["regions"][0]
        return region["known"], region["writes"]

    def count() -> None:
        assert recovery_point("us-east") == (True, 1)
        assert cluster.http("GET", "/v1/tables/default", node="us-east")[0] == 200
        cluster.fault("heal")

    assert delay(cluster, count, REGIONS[:1]) < 0.4
    wait_until(lambda: recovery_point("eu-west") == (True, 0), "us-east responds to another node")


@pytest.mark.long
def test_a_long_read_for_another_region_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    regions = ["us-east", "ap-northeast"]
    cluster = start_cluster(regions=regions)
    create(cluster, "t", "ap-northeast")
    write(cluster, "set", 1_000_000, "t:big", "ap-northeast")
    cluster.wait_converged()
    # The bound is shorter than the way to us-east, so only the primary can meet it.
    count: Command = ["WITH", "READ", "bounded(70ms)", "SINTERCARD", 2, "t:big", "t:big"]
    assert delay(cluster, count, regions) < 0.4
    client = cluster.redis("us-east", socket_timeout=60)
    wait_until(lambda: client.execute_command(*count) == 1_000_000, "the primary answers")


@pytest.mark.long
def test_a_forwarded_blocking_pop_of_many_elements_delays_no_other_client(cluster: Cluster) -> None:
    create(cluster, "t", "us-east")
    fill(cluster, "sorted set", 250_000, "t:source")
    with ThreadPoolExecutor() as pool, Pipeline(cluster.resp_port("eu-west")) as client:
        client.socket.settimeout(120)
        pop = pool.submit(client.run, [["BZMPOP", 0, 1, "t:queue", "MIN", "COUNT", 200_000]])
        wait_until(lambda: cluster.metric("lightcone_commands_blocked", "us-east") >= 1, "the client waits")
        primary = cluster.redis("us-east", socket_timeout=120)
        assert delay(cluster, lambda: (primary.rename("t:source", "t:queue"), pop.result())) < 0.4
        assert [int(member) for member, _ in pop.result()[0][1]] == list(range(200_000))
    assert primary.zcard("t:queue") == 50_000


@pytest.mark.long
@pytest.mark.parametrize("prefix", ["", "t:"])
def test_a_write_of_many_keys_delays_no_other_client(cluster: Cluster, prefix: str) -> None:
    create(cluster, "t", "us-east")
    client = cluster.redis("us-east", socket_timeout=120)
    for call in ["'SET', ARGV[1] .. i, 1", "'DEL', ARGV[1] .. i"]:
        script = f"for i = 1, 300000 do redis.call({call}) end"
        assert delay(cluster, lambda script=script: client.eval(script, 1, f"{prefix}1", prefix)) < 0.4, call
        assert cluster.redis("eu-west").exists(f"{prefix}300000") == call.startswith("'SET'")


@pytest.mark.long
def test_a_forwarded_write_of_many_keys_delays_no_other_client(cluster: Cluster) -> None:
    create(cluster, "t", "eu-west")
    cluster.create_table("restricted", "--placement", "eu-west")
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.socket.settimeout(30)
        command: Command = ["MSET", *(word for number in range(200_000) for word in (f"t:{number}", 1))]
        request, replies = encoded(command), []

        def send() -> None:
            client.socket.sendall(request)
            replies.append(client.socket.recv(100))
            cluster.cli("table", "alter", "restricted", "--placement", "everywhere")

        assert delay(cluster, send) < 0.4
    assert replies == [b"+OK\r\n"] and cluster.redis("us-east").exists("t:0", "t:199999") == 2


@pytest.mark.long
def test_flushall_after_a_partition_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "keys", 500_000)
    cluster.fault("cut", *REGIONS)
    write(cluster, "keys", 100_000, "", "eu-west")
    cluster.redis("us-east", socket_timeout=60).flushall()
    assert delay(cluster, lambda: cluster.fault("heal")) < 0.4
    assert [cluster.redis(region).dbsize() for region in REGIONS] == [100_000, 100_000]


@pytest.mark.long
def test_large_values_delay_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    client, value = cluster.redis("us-east", socket_timeout=60), random.Random(1).randbytes(250_000).hex()
    for number in range(600):
        client.set(number, value)
        client.rpush("big", value)
    cluster.wait_converged()
    # After a restart no value is cached.
    for region in REGIONS:
        cluster.fault("kill", region)
        cluster.fault("start", region)
    commands: list[Command] = [["LPOS", "big", "absent"], ["MSET", *twice(range(600))], ["DEL", "big"]]
    for command in commands:
        assert delay(cluster, command) < 0.2, command[0]
    assert cluster.redis("eu-west").mget(0, 599, "big") == ["0", "599", None]


@pytest.mark.long
@pytest.mark.parametrize("home", REGIONS)
def test_a_pipeline_of_slow_commands_delays_no_other_client(start_cluster: Callable[..., Cluster], home: str) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", home)
    for number in range(250):
        write(cluster, "set", 3000, f"t:{number}", home)
    cluster.wait_converged()
    with Pipeline(cluster.resp_port("us-east")) as client:
        replies: list[object] = []
        assert delay(cluster, lambda: replies.extend(client.run([["DEL", f"t:{n}"] for n in range(250)]))) < 0.2
    assert replies == [1] * 250


@pytest.mark.long
def test_large_documents_are_checked_and_merged_without_delay(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.create_table("t", "--merge", "json(count: max)")
    clients = [cluster.redis(region, socket_timeout=60) for region in REGIONS]
    documents = [json.dumps({f"{region}{number}": [1] for number in range(120_000)}) for region in REGIONS]
    cluster.fault("cut", *REGIONS)
    merged = []

    def run() -> None:
        for client, document in zip(clients, documents):
            client.set("t:document", document)
        cluster.fault("heal")
        cluster.wait_converged()
        merged.append(clients[0].get("t:document"))
        assert clients[1].execute_command("WITH", "READ", "quorum(2)", "STRLEN", "t:document") == len(merged[0])

    assert delay(cluster, run) < 0.2
    assert len(json.loads(merged[0])) == 240_000


@pytest.mark.long
def test_conflicts_of_the_largest_values_can_be_listed(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.fault("cut", *REGIONS)
    for index, region in enumerate(REGIONS):
        cluster.redis(region, socket_timeout=60).set("large", str(index) + '"' * 7_000_000)
    cluster.fault("heal")
    cluster.wait_converged()
    assert "large" in cluster.cli("conflicts", "--limit", "1")


@pytest.mark.long
def test_work_without_rows_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", "eu-west")
    commands: list[Command] = [
        ["COMMAND", "INFO", *["get"] * 100_000],
        ["EVAL", "return #table.concat(table.create(2e6, 1.5))", 0],
        ["EVAL", "return #ARGV", 1, "t:key", *range(500_000)],
    ]
    for command in commands:
        assert delay(cluster, sender(cluster, [command])) < 0.2, command[:2]


@pytest.mark.long
def test_a_stream_that_two_regions_wrote_is_trimmed_without_delay(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.fault("cut", *REGIONS)
    for index, region in enumerate(REGIONS):
        with Pipeline(cluster.resp_port(region)) as client:
            for first in range(1, 500_000, 1000):
                client.run([["XADD", "big", f"{ms}-{index}", "f", 1] for ms in range(first, first + 1000)])
    cluster.fault("heal")
    cluster.wait_converged()
    for length in (700_000, 10):
        assert delay(cluster, ["XTRIM", "big", "MAXLEN", length]) < 0.2, length
        assert cluster.redis("eu-west").xlen("big") == length


@pytest.mark.long
def test_a_large_write_overtakes_a_removal_row_by_row(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "sorted set", 1_000_000)
    cluster.fault("cut", *REGIONS)
    near, far = (cluster.redis(region, socket_timeout=60) for region in REGIONS)
    # The deletion has not seen these members, and they are too many to write them back after a bulk removal.
    far.zadd("big", {f"new{number}": 1 for number in range(300_000)})
    near.delete("big")
    near.rpush("list", *range(10_000))

    def heal() -> None:
        cluster.fault("heal")
        wait_until(lambda: far.llen("list") == 10_000, "the list arrives")
        impatient = cluster.redis("eu-west", socket_timeout=0.1, retry=None)
        with pytest.raises(redis.TimeoutError):
            impatient.zcard("big")

    assert delay(cluster, heal) < 0.4
    assert [near.zcard("big"), far.zcard("big")] == [300_000, 300_000]


def test_a_large_collection_can_be_watched_and_read_by_a_quorum(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    # A busy machine can take longer than the default to apply the large entry below.
    create(cluster, "t", REGIONS[0], "--wait-ms", "20000")
    fill(cluster, "hash", 30_000, "t:big")
    near, far = (cluster.redis(region, socket_timeout=60) for region in REGIONS)
    for is_changed in (False, True):
        with Pipeline(cluster.resp_port(REGIONS[1])) as watcher:
            watcher.run([["WATCH", "t:big"]])
            if is_changed:
                near.hset("t:big", "7", "changed")
            watcher.run([["MULTI"], ["INCR", "t:count"], ["EXEC"]])
        assert near.get("t:count") == "1"
    near.hset("t:big", "8", "latest")
    assert far.execute_command("WITH", "READ", "quorum(2)", "HGET", "t:big", "8") == "latest"
    # The primary replies while it still applies the entry.
    fill(cluster, "set", 30_000, "t:set")
    near.sunionstore("t:union", "t:set")
    assert far.execute_command("WITH", "READ", "quorum(2)", "SCARD", "t:union") == 30_000


@pytest.mark.long
def test_quorum_reads_and_watches_delay_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", REGIONS[1])
    write(cluster, "set", 250_000, "t:big", REGIONS[1])
    cluster.wait_converged()
    for command in ["WITH READ quorum(2) SCARD t:big", "WATCH t:big"]:
        assert delay(cluster, command.split()) < 0.15, command
