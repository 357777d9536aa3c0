"""Commands on very large collections and values delay no other client."""

import json
import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from delays import delay, reference_work_s, sender
from filling import REGIONS, fill, twice, write
from harness import Cluster, wait_until
from harness.pipeline import Command, Pipeline, encoded
from primaries import create

# `TURN_MAX` in lc-node: how long a task may run queued commands before it yields.
TURN_S = 0.005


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


def test_a_long_write_over_two_primaries_delays_no_other_client(cluster: Cluster) -> None:
    cluster.create_table("t", "--preset", "external", "--home", "segment(2)", "--ack-timeout-ms", "60000")
    wait_until(lambda: cluster.redis("us-east").mset({"t:us-east:a": 1, "t:eu-west:a": 1}), "the table takes writes")
    fill(cluster, "set", 300_000, "t:us-east:big")
    regions = [*REGIONS, "ap-northeast"]
    for command in ["SUNIONSTORE t:eu-west:union t:us-east:big", "RENAME t:eu-west:union t:ap-northeast:renamed"]:
        assert delay(cluster, command.split(), regions) < 0.4, command
    for region in regions:
        client = cluster.redis(region)
        assert [client.scard(key) for key in ("t:eu-west:union", "t:ap-northeast:renamed")] == [0, 300_000]
        wait_until(lambda node=region: cluster.metric("lightcone_locked_keys", node) == 0, "no lock is left")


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


def test_counting_unreplicated_writes_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    cluster.fault("cut", *REGIONS)
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.run([["HSET", "big", *twice(range(400_000))], ["DBSIZE"]])

    def recovery_point(node: str) -> tuple[bool, int]:
        region = cluster.http("GET", "/v1/rpo?region=us-east", node=node)[1]["regions"][0]
        return region["known"], region["writes"]

    def count() -> None:
        assert recovery_point("us-east") == (True, 1)
        assert cluster.http("GET", "/v1/tables/default", node="us-east")[0] == 200
        cluster.fault("heal")

    assert delay(cluster, count, REGIONS[:1]) < 0.4
    wait_until(lambda: recovery_point("eu-west") == (True, 0), "us-east responds to another node")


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


@pytest.mark.parametrize("prefix", ["", "t:"])
def test_a_write_of_many_keys_delays_no_other_client(cluster: Cluster, prefix: str) -> None:
    create(cluster, "t", "us-east")
    client = cluster.redis("us-east", socket_timeout=120)
    for call in ["'SET', ARGV[1] .. i, 1", "'DEL', ARGV[1] .. i"]:
        script = f"for i = 1, 10000 do redis.call({call}) end"
        assert delay(cluster, lambda script=script: client.eval(script, 1, f"{prefix}1", prefix)) < 0.4, call
        assert cluster.redis("eu-west").exists(f"{prefix}10000") == call.startswith("'SET'")


def test_a_forwarded_write_of_many_keys_delays_no_other_client(cluster: Cluster) -> None:
    create(cluster, "t", "eu-west")
    cluster.create_table("restricted", "--placement", "eu-west")
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.socket.settimeout(30)
        command: Command = ["MSET", *(word for number in range(10_000) for word in (f"t:{number}", 1))]
        request, replies = encoded(command), []

        def send() -> None:
            client.socket.sendall(request)
            replies.append(client.socket.recv(100))
            cluster.cli("table", "alter", "restricted", "--placement", "everywhere")

        assert delay(cluster, send) < 0.4
    assert replies == [b"+OK\r\n"] and cluster.redis("us-east").exists("t:0", "t:9999") == 2


def test_flushall_after_a_partition_delays_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    fill(cluster, "keys", 500_000)
    cluster.fault("cut", *REGIONS)
    write(cluster, "keys", 100_000, "", "eu-west")
    cluster.redis("us-east", socket_timeout=60).flushall()
    assert delay(cluster, lambda: cluster.fault("heal")) < 0.4
    assert [cluster.redis(region).dbsize() for region in REGIONS] == [100_000, 100_000]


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


@pytest.mark.parametrize("home", REGIONS)
def test_a_pipeline_of_slow_commands_delays_no_other_client(start_cluster: Callable[..., Cluster], home: str) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", home)
    for number in range(250):
        write(cluster, "set", 3000, f"t:{number}", home)
    cluster.wait_converged()
    # Each step of the other client's write can wait for a turn and a core. Turns do not get shorter on a faster machine.
    limit = max(0.2, 16 * TURN_S / reference_work_s())
    with Pipeline(cluster.resp_port("us-east")) as client:
        replies: list[object] = []
        assert delay(cluster, lambda: replies.extend(client.run([["DEL", f"t:{n}"] for n in range(250)]))) < limit
    assert replies == [1] * 250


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


def test_quorum_reads_and_watches_delay_no_other_client(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=REGIONS)
    create(cluster, "t", REGIONS[1])
    write(cluster, "set", 250_000, "t:big", REGIONS[1])
    cluster.wait_converged()
    assert delay(cluster, ["WITH", "READ", "quorum(2)", "SCARD", "t:big"]) < 0.15
    with Pipeline(cluster.resp_port(REGIONS[0])) as watcher:
        assert delay(cluster, lambda: watcher.run([["WATCH", "t:big"], ["MULTI"], ["EXEC"]])) < 0.15
