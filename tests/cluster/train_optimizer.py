"""The load whose profile `cargo xtask optimize` gives to the compiler. No check runs this file.

The compiler makes code that this load never runs small rather than fast, so it should use every common feature. A node
writes its profile when it exits normally.
"""

import subprocess
from collections.abc import Callable

from filling import FILLS, fill
from harness import Cluster
from harness.pipeline import Pipeline
from primaries import create

KEY = "__rand_int__"
SCRIPT = "if not redis.call('GET', KEYS[1]) then redis.call('SET', KEYS[1], 0) end return redis.call('INCR', KEYS[1])"
COMMANDS = [
    f"SET session:{KEY} value EX 2",
    f"HGET myhash element:{KEY}",
    f"HINCRBY counters:{KEY} views 1",
    f"SISMEMBER myset element:{KEY}",
    f"ZADD window {KEY} {KEY}",
    "ZRANGE window 0 9",
    f"XADD events MAXLEN 1000 * order {KEY}",
    "XREVRANGE events + - COUNT 10",
    f"PUBLISH channel {KEY}",
    f"EXPIRE key:{KEY} 1000",
    f"DEL key:{KEY}",
]
ON_LARGE = {
    "list": ["LRANGE big 0 -1", "SORT big ALPHA STORE copy", "LTRIM big 0 9999"],
    "hash": ["HGETALL big", "COPY big copy REPLACE"],
    "set": ["SUNIONSTORE copy big", "SPOP big 20000"],
    "sorted set": ["ZRANGE big 0 -1", "ZREMRANGEBYRANK big 0 19999", "RENAME big copy"],
    "keys": ["KEYS none*"],
    "stream": ["XRANGE big - +", "XTRIM big MAXLEN 10"],
}


def load(cluster: Cluster, requests: int, pipeline: int, *words: str, region: str = "us-east") -> None:
    options = {"-p": cluster.resp_port(region), "-n": requests, "-P": pipeline, "-c": 40, "-d": 100, "-r": 200_000}
    command = ["redis-benchmark", "-q", *(str(word) for option in options.items() for word in option), *words]
    subprocess.run(command, stdout=subprocess.DEVNULL, timeout=600, check=True)


def test_small_commands(cluster: Cluster) -> None:
    load(cluster, 300_000, 8, "-t", "set,get")
    for pipeline in (1, 8):
        load(cluster, 10_000, pipeline, "-t", "set,get,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,mset")
        for command in [*map(str.split, COMMANDS), ["EVAL", SCRIPT, "1", f"script:{KEY}"]]:
            load(cluster, 5000, pipeline, *command)
    for number in range(500):
        path = f"/v1/tables/default/records/http{number}"
        assert cluster.http("PUT", path, {"value": str(number)})[0] < 300 and cluster.http("GET", path)[0] == 200
    cluster.wait_converged()
    # Replays the journal, and reads from the record store.
    cluster.terminate("eu-west")
    cluster.fault("start", "eu-west")
    load(cluster, 100_000, 8, "-t", "get", region="eu-west")


def test_tables(cluster: Cluster) -> None:
    create(cluster, "near", "us-east")
    create(cluster, "far", "eu-west")
    create(cluster, "agreed", "us-east", "--writers", "consensus")
    cluster.create_table("restricted", "--placement", "us-east,eu-west")
    for table in ("near", "far", "agreed", "restricted"):
        for words in (["SET", f"{table}:{KEY}", "value"], ["GET", f"{table}:{KEY}"]):
            load(cluster, 20_000, 100, *words)


def test_large_commands(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"])
    for kind in FILLS:
        fill(cluster, kind, 50_000)
        for command in [*ON_LARGE[kind], "DEL big", "FLUSHALL"]:
            cluster.redis_cli("us-east", *command.split())
    with Pipeline(cluster.resp_port("us-east")) as client:
        client.run([["MSET", *range(100_000)], ["MGET", *range(100_000)], ["DEL", *range(100_000)]])
    cluster.wait_converged()
