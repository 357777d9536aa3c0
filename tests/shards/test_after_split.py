"""Counters, scripts, certificates and listings work after a split as they did before it."""

import json
from collections.abc import Callable

import pytest
import redis
from harness import Node, wait_until

# The hash tag {b} is in the first quarter of the slots, {bar} in the second, and {foo} in the upper half.
TAGS = ("{bar}", "{foo}")


@pytest.fixture
def first(new_node: Callable[..., Node]) -> Node:
    node = new_node(keys="active-active")
    node.start()
    return node


@pytest.fixture
def join(new_node: Callable[..., Node]) -> Callable[[Node], Node]:
    def start(inviter: Node) -> Node:
        node = new_node("us-east", inviter)
        node.start()
        return node

    return start


def split(node: Node) -> None:
    assert node.run("shard", "enable").returncode == 0
    wait_until(lambda: node.run("shard", "split", "--dry-run").returncode == 0, "the shard can be split")
    done = node.run("shard", "split")
    assert done.returncode == 0, done.stdout + done.stderr
    wait_until(lambda: node.redis().exists(*TAGS) == 0, "both shards serve")


def sell_out(nodes: list[Node], key: str) -> int:
    """Reserves single units until the counter is sold out, and returns their number."""
    sold = 0

    def is_sold_out(client: redis.Redis) -> bool:
        nonlocal sold
        try:
            while True:
                client.execute_command("QUOTA.RESERVE", key)
                sold += 1
        except redis.ResponseError as error:
            if not str(error).startswith("SOLDOUT"):
                raise
        return True

    for node in nodes:
        wait_until(lambda node=node: is_sold_out(node.redis()), f"{key} is sold out")
    return sold


def test_a_pipeline_waits_for_units_in_another_shard(first: Node, join: Callable[[Node], Node]) -> None:
    second = join(first)
    split(first)
    join(first)
    client = second.redis()
    for tag in TAGS:
        client.execute_command("QUOTA.CREATE", tag, 2)
    wait_until(lambda: any("'reachable'" in str(client.execute_command("QUOTA.INFO", tag)) for tag in TAGS), "the new node is linked")
    keys = [f"{tag}{number}" for tag in TAGS for number in range(3)]
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.execute_command("RATELIMIT", key, 10, 60_000, 10, "WAIT", 25_000)
    assert [verdict[4] for verdict in pipeline.execute()] == ["allowed"] * len(keys)


def test_bounded_counters_are_sold_exactly_over_two_splits(first: Node, join: Callable[[Node], Node]) -> None:
    client = first.redis()
    early = [f"early:{tag}" for tag in (*TAGS, "{b}")]
    assert all(client.execute_command("QUOTA.CREATE", key, 40) for key in early)
    nodes = [first, *(join(first) for _ in range(3))]
    late = [f"late:{tag}" for tag in (*TAGS, "{b}")]
    assert all(client.execute_command("QUOTA.CREATE", key, 44) for key in late)
    for node in nodes:
        for key in late:
            wait_until(lambda node=node, key=key: node.redis().execute_command("QUOTA.RESERVE", key), "a unit is sold")
    split(first)
    split(first)
    nodes[1].stop()
    nodes[1].start()
    assert {key: sell_out(nodes, key) for key in early + late} == dict.fromkeys(early + late, 40)


def test_a_script_that_the_node_has_runs_in_every_shard(first: Node, join: Callable[[Node], Node]) -> None:
    join(first)
    client = first.redis()
    loaded = client.script_load("return redis.call('INCR', KEYS[1])")
    assert client.execute_command("ACL SETUSER runner on >secret ~* +@all -eval -script")
    split(first)
    runner = redis.Redis(port=first.port, username="runner", password="secret", retry=None)
    assert client.script_exists(loaded) == [True]
    assert runner.pipeline().evalsha(loaded, 1, "{foo}:hits").get("{foo}:hits").execute() == [1, b"1"]
    for number, (here, there) in enumerate([TAGS, TAGS[::-1]]):
        script = redis.commands.core.Script(client, f"return {number}")
        assert client.eval(script.script, 1, here) == number and client.script_exists(script.sha) == [True]
        assert client.evalsha(script.sha, 1, there) == number
    assert client.script_flush()
    with pytest.raises(redis.exceptions.NoScriptError):
        client.evalsha(loaded, 1, "{foo}:hits")


def test_each_shard_lists_its_own_nodes_and_renews_certificates(first: Node, join: Callable[[Node], Node]) -> None:
    second = join(first)
    first.redis().mset({f"key:{number}": number for number in range(100)})
    assert json.loads(first.run("shard", "enable", "--json").stdout)["shards"][0]["keys"] == 100
    split(first)
    for node_id, node in enumerate((first, second), 1):
        regions = json.loads(node.run("region", "list", "--json").stdout)["regions"]
        assert [listed["node_id"] for listed in regions[0]["nodes"]] == [node_id]
    before = (second.directory / "node.pem").read_text()
    done = first.run("certificate", "renew", "--config", str(second.config), "--new-key")
    assert done.returncode == 0 and (second.directory / "node.pem").read_text() != before, done.stderr
    second.stop()
    second.start()
    wait_until(lambda: first.redis().set("{foo}:key", 1), "the shards trust each other")
