"""The part of a golden directory that needs release 9eb22f9 or later: home tables, failovers, queues and functions."""

from collections.abc import Callable
from typing import Any

import redis
from cluster import Cluster, Node, Sizes
from harness import wait_until
from harness.waiting import TIMEOUT_S
from mixture import asked, url
from programs import Program

HOME = "eu-west"
TABLES = [
    # Fails over to us-east while the directory is made, and has stranded writes.
    ["orders", "--home", HOME, "--failover", "manual"],
    ["jobs", "--home", HOME, "--failover", "auto"],
    ["users", "--home", "segment(2)", "--failover", "manual"],
    ["db1", "--home", "us-east", "--failover", "manual"],
    # `{bull}:` keys belong to the default table in this release, and must stay readable in every region.
    ["bull", "--placement", "eu-west,us-east"],
]
# A table with automatic failover may get another home while the regions start one after the other.
MOVABLE = "jobs"
# The stream `moved:log` is read before its table gets a home.
STREAMS = ("log", "jobs:log", "moved:log")
LISTS = ("queue", "jobs:queue", "orders:queue", "{bull}:mail:wait")
REQUEST = ("WITH", "ID", "order-7", "INCR", "orders:number")
LIBRARY = "#!lua name=shop\nredis.register_function('add', function(keys, args) return redis.call('INCRBY', keys[1], args[1]) end)"


def client(node: Node, database: int = 0) -> redis.Redis:
    return redis.Redis(port=node.region.resp_port, db=database, decode_responses=True, socket_timeout=TIMEOUT_S)


def write(world: Cluster, settle: Callable[[], None]) -> None:
    """Writes one of everything. `settle` waits until all regions agree."""
    us = client(world.named("us-east"))
    wait_until(lambda: us.set("jobs:probe", 1) and us.set("orders:probe", 1), "home tables take writes")
    for key in LISTS:
        us.rpush(key, "one", "two", "three")
        us.lpop(key)
    for key in STREAMS:
        us.xgroup_create(key, "workers", "0", mkstream=True)
        ids = [us.xadd(key, {"job": number}) for number in range(5)]
        us.xreadgroup("workers", "ann", {key: ">"}, count=4)
        us.xack(key, "workers", *ids[:2])
    for node in world.nodes:
        us.set(f"users:{node.name}:1", node.name)
    us.hset("{bull}:mail:1", "to", "ann")
    client(world.named("us-east"), 1).rpush("celery", "task")
    client(world.named("us-east"), 2).set("greeting", "in database 2")
    us.function_load(LIBRARY)
    us.execute_command(*REQUEST)
    # A stored reply expires after an hour, and this directory is opened for years.
    # From level 14 on, only RAWKEYS reaches it.
    reply = "orders:number\0id\0order-7"
    assert us.persist(reply) or us.execute_command("WITH", "RAWKEYS", "PERSIST", reply)
    settle()
    operate(world, "table", "create", "moved", "--home", HOME, "--failover", "manual")
    fail_over(world)
    settle()


def fail_over(world: Cluster) -> None:
    """The home takes three writes alone, and both other regions continue without them."""
    home, us = world.named(HOME), world.named("us-east")
    home.stop()
    world.start(home, Sizes(1, 1, 1), alone=True)
    wait_until(lambda: client(home).incr("orders:stranded"), "the isolated home takes writes")
    client(home).rpush("orders:queue", "stranded")
    client(home).xadd("orders:log", {"job": "stranded"})
    wait_until(lambda: client(us).set("jobs:probe", 2), "the automatic failover completes")
    operate(world, "home", "take", "orders", "--to", "us-east", "--accept-loss")
    home.hear_others()
    wait_until(lambda: all(len(stranded(node)) == 3 for node in world.nodes), "the stranded writes are listed")
    operate(world, "home", "move", "jobs", "--to", HOME)


def seen(node: Node) -> dict[str, Any]:
    """The state that every later release must show."""
    here = client(node)
    pending = {key: here.xpending_range(key, "workers", "-", "+", 10) for key in STREAMS}
    return {
        "lists": {key: here.lrange(key, 0, -1) for key in LISTS},
        "streams": {key: here.xrange(key) for key in STREAMS},
        "groups": {key: here.xinfo_groups(key) for key in STREAMS},
        "pending": {key: [[each["message_id"], each["consumer"]] for each in pending[key]] for key in STREAMS},
        "databases": [client(node, 1).lrange("celery", 0, -1), client(node, 2).get("greeting")],
        "functions": here.function_list(withcode=True),
        "stranded": [[write["id"], write["table"], write["operations"]] for write in stranded(node)],
    }


def continues(world: Cluster) -> None:
    """Uses the old state with the new program."""
    us, ap = client(world.named("us-east")), client(world.named("ap-northeast"))
    tables = ("orders", "jobs", "moved", "users:eu-west")
    wait_until(lambda: all(ap.set(f"{table}:probe", 3) for table in tables), "home tables take writes")
    assert ap.execute_command(*REQUEST) == 1 and ap.get("orders:number") == "1", "a stored reply answers a retry"
    for key in STREAMS:
        jobs = [fields["job"] for _, fields in us.xreadgroup("workers", "bob", {key: ">"})[0][1]]
        assert jobs == ["4"], f"the group of {key} delivers only the entry that it had not delivered"
    assert len(ap.xautoclaim("jobs:log", "workers", "eve", 0)[1]) == 3
    assert ap.fcall("add", 1, "jobs:sum", 5) == 5
    assert ap.lpop("{bull}:mail:wait") == "two", "keys with braces stay in their table"
    assert client(world.named("ap-northeast"), 1).lpop("celery") == "task"
    operate(world, "stranded", "replay")
    assert (us.get("orders:stranded"), us.lrange("orders:queue", -1, -1), us.xlen("orders:log")) == ("1", ["stranded"], 1)


def stranded(node: Node) -> list[Any]:
    return asked(f"{url(node)}/v1/stranded-writes")["writes"]


def operate(world: Cluster, *words: str) -> None:
    """Runs a command of the cluster's program at us-east until it succeeds."""
    Program("new", world.binary).commit(*words, "--at", url(world.named("us-east")))
