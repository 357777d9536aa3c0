"""A shard is split under load, also while nodes are killed or frozen."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from harness import Cluster, Node, freeze, running_cluster, wait_until
from harness.ports import port_block
from redis.crc import key_slot
from splitting import (
    Writer,
    enable_shards,
    read_all,
    statuses,
    wait_for_progress,
    wait_for_shards,
)

HALVES = [(1, 2, 3), (4, 5, 6)]
FAULTS = [("kill", ["us-east/1"]), ("freeze", ["ap-northeast/2"]), ("kill", ["us-east", "eu-west", "ap-northeast"])]
NODE_MODULES = Path(__file__).parents[2] / "target" / "node"


@pytest.fixture
def six_nodes(tmp_path: Path) -> Iterator[Cluster]:
    with running_cluster(tmp_path, nodes_per_region=2) as cluster:
        yield cluster


@pytest.fixture
def join(tmp_path: Path) -> Iterator[Callable[..., Node]]:
    """Starts a cluster's first node, or one that another node invites. Its fourth port serves cluster clients."""
    with port_block() as base_port, ExitStack() as stack:
        ports = iter(range(base_port, base_port + 300, 4))

        def start(region: str, inviter: Node | None = None) -> Node:
            port = next(ports)
            program = Path(os.environ["LIGHTCONE"]).resolve()
            node = Node(program, tmp_path / f"node-{port}", port, region, inviter, keys="active-active")
            listener = f'[resp]\ncluster_listen = "127.0.0.1:{port + 3}"\n'
            node.config.write_text(node.config.read_text().replace("[resp]\n", listener))
            stack.callback(node.stop)
            node.start()
            wait_until(lambda: node.redis().delete("absent") == 0, "the node accepts writes")
            return node

        yield start


def split(node: Node) -> dict:
    wait_until(lambda: node.run("shard", "split", "--dry-run").returncode == 0, "the shard can be split")
    done = node.run("shard", "split", "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def status_of(nodes: list[Node]) -> list[Callable[[], dict]]:
    return [lambda node=node: node.http("GET", "/status")[1] for node in nodes]


def test_redis_py_and_ioredis_keep_writing_through_a_split_and_a_kill(join: Callable[..., Node]) -> None:
    first = join("us-east")
    nodes = [first, *(join(region, first) for region in ("eu-west", "us-east", "eu-west"))]
    assert first.run("shard", "enable").returncode == 0
    script = Path(__file__).with_name("split_client.mjs")
    with ExitStack() as stack:
        programs, writers = {}, {}
        for mode, port in (("plain", first.port), ("cluster", first.port + 3)):
            command = ["node", script, NODE_MODULES, mode, f"js-{mode}", str(port)]
            programs[f"js-{mode}"] = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            stack.callback(programs[f"js-{mode}"].kill)
            client = (redis.RedisCluster if mode == "cluster" else redis.Redis)("127.0.0.1", port)
            name = f"py-{mode}"
            writers[name] = Writer(lambda n, client=client, name=name: client.set(f"{name}:{n}", f"{name}:{n}"), 0.005)
            stack.callback(writers[name].stop)

        def wait_for_all_clients() -> None:
            wait_for_progress(list(writers.values()))
            for name in programs:
                count = lambda name=name: len(list(first.redis().scan_iter(f"{name}:*", 10_000)))
                goal = wait_until(count, f"{name} has written") + 10
                wait_until(lambda count=count, goal=goal: count() >= goal, f"{name} writes")

        wait_for_all_clients()
        result = split(first)
        assert (result["kept"], result["new"]) == (
            {"number": 0, "slots": "0-8191", "nodes": [1, 2]},
            {"number": 1, "slots": "8192-16383", "nodes": [3, 4]},
        )
        wait_for_all_clients()
        assert [writer.errors for writer in writers.values()] == [[], []]
        for victim in (nodes[2], first):
            assert victim.process is not None
            victim.process.kill()
            victim.process.wait()
            victim.start()
            wait_for_all_clients()
        keys = [key for it in programs.values() for key in json.loads(it.communicate(timeout=60)[0])["acknowledged"]]
    keys += [f"{name}:{number}" for name, writer in writers.items() for number in writer.acknowledged]
    wait_for_shards(status_of(nodes), [(1, 2), (3, 4)])
    for node in nodes:
        assert read_all(node.redis(), keys) == keys


def test_both_halves_reach_each_other_when_a_split_returns(join: Callable[..., Node]) -> None:
    first = join("us-east")
    second = join("us-east", first)
    wait_until(lambda: first.run("shard", "enable").returncode == 0, "shards are enabled")
    split(first)
    for node in (first, second):
        listed = node.http("GET", "/v1/shards")[1]
        assert len(listed["shards"]) == 2 and listed["problems"] == []
    assert first.run("erase", "ann", "--no-wait").returncode == 0


def test_a_half_takes_new_nodes_and_is_split_again(join: Callable[..., Node]) -> None:
    first = join("us-east")
    keys = [f"key:{number}" for number in range(3000)]
    first.redis().mset({key: key for key in keys})
    refused = first.run("shard", "split")
    assert refused.returncode != 0 and "shard enable" in refused.stderr
    assert first.run("shard", "enable").returncode == 0
    refused = first.run("shard", "split")
    assert refused.returncode != 0 and "us-east has only one" in refused.stderr
    second = join("us-east", first)
    assert "has no node 9" in first.run("shard", "split", "--nodes", "9").stderr
    split(first)
    # The new shard needs the CA key to invite nodes.
    setting = next(line for line in first.config.read_text().splitlines() if line.startswith("authority_key_file"))
    name = setting.split('"')[1]
    second.write_secret(name, (first.directory / name).read_text())
    second.config.write_text(second.config.read_text().replace("[link]\n", f"[link]\n{setting}\n"))
    second.stop()
    second.start()
    wait_until(lambda: second.http("GET", "/status")[1]["control_plane"]["leader"], "the new shard has a leader")
    third = join("us-east", second)
    assert split(second)["new"] == {"number": 3, "slots": "12288-16383", "nodes": [3]}
    counts = wait_for_shards(status_of([first, second, third]), [(1,), (2,), (3,)])
    slots = [key_slot(key.encode()) for key in keys]
    ranges = {(1,): range(8192), (2,): range(8192, 12288), (3,): range(12288, 16384)}
    assert counts == {shard: sum(slot in owned for slot in slots) for shard, owned in ranges.items()}
    for node in (first, second, third):
        node.stop()
        node.start()
    for node in (first, second, third):
        wait_until(lambda node=node: read_all(node.redis(), keys) == keys, "every node finds every key")
    assert sorted(first.redis().scan_iter(count=1000)) == sorted(keys)


def test_every_kind_of_table_counts_each_write_once_through_a_split(six_nodes: Cluster) -> None:
    cluster = six_nodes
    tables = {
        "any": [],
        "home": ["--home", "eu-west"],
        "safe": ["--writers", "consensus(us-east)"],
        "quorum": ["--ack", "regions(2)", "--read", "quorum(2)"],
        "placed": ["--placement", "us-east,eu-west"],
    }
    for name, options in tables.items():
        cluster.create_table(name, *options)
    enable_shards(cluster)
    # The tags `a` and `b` are in different halves.
    keys = [f"{table}:{{{tag}}}:{node}" for table in tables for tag in "ab" for node in ("us-east/1", "eu-west/2")]
    clients = {key: cluster.redis(key.rpartition(":")[2]) for key in keys}
    writers = {key: Writer(lambda _, key=key: (clients[key].incr(key), clients[key].get(key)), 0.2) for key in keys}
    queues = [f"{table}:{{{tag}}}:queue" for table in ("any", "home") for tag in "ab"]
    with ThreadPoolExecutor(len(queues)) as pool:
        blocked = [pool.submit(cluster.redis("us-east/1", socket_timeout=60).blpop, queue, 50) for queue in queues]
        wait_for_progress(list(writers.values()), 3)
        # On a busy machine a node may lag, and the split is then refused or called off.
        print(wait_until(lambda: cluster.run("shard", "split").stdout, "the split succeeds", timeout_s=60))
        wait_for_progress(list(writers.values()), 3)
        for queue in queues:
            cluster.redis("us-east/2").rpush(queue, "job")
        assert [it.result() for it in blocked] == [(queue, "job") for queue in queues]
    for writer in writers.values():
        writer.stop()
    assert {key: writer.errors for key, writer in writers.items() if writer.errors} == {}
    counts = [str(len(writer.acknowledged)) for writer in writers.values()]
    for node in ("us-east/2", "eu-west/1"):
        wait_until(lambda node=node: read_all(cluster.redis(node), keys) == counts, "the counters are exact")
    # Each half has its own control plane, and can fail over.
    cluster.fault("kill", "us-east/2")
    wait_until(lambda: cluster.redis("eu-west/2").incr("safe:{a}:later"), "the new shard fails over")
    for node in ("us-east/1", "eu-west/2"):
        assert not [it for it in cluster.http("GET", "/v1/alarms", node=node)[1]["alarms"] if "diverge" in it["id"]]


def test_a_flush_that_succeeds_during_a_split_leaves_no_key_in_either_half(six_nodes: Cluster) -> None:
    six_nodes.create_table("far", "--home", "ap-northeast", "--ack", "all")
    enable_shards(six_nodes)
    fill = "for n = 1, 10000 do redis.call('SET', KEYS[1] .. n, 1) end"
    for tag in range(12):
        six_nodes.redis("ap-northeast/1").eval(fill, 1, f"far:{{{tag}}}")
    wait_until(lambda: six_nodes.run("shard", "split", "--dry-run").returncode == 0, "the shard can be split")
    client = six_nodes.redis("eu-west/1", socket_timeout=60, single_connection_client=True)
    with ThreadPoolExecutor(1) as pool:
        # Fifteen steps of two round trips each outlast the start of the split.
        flush = pool.submit(client.flushall)
        wait_until(lambda: six_nodes.run("shard", "split").stdout, "the split succeeds", timeout_s=60)
        if error := flush.exception():
            assert "may have deleted only some keys" in str(error)
            wait_until(client.flushall, "the repeated flush succeeds")
    wait_until(lambda: client.dbsize() == 0, "both halves are empty")
    assert client.set("db1:kept", 1) and client.flushdb() and client.get("db1:kept") == "1"


def test_a_split_is_refused_while_a_node_is_down(six_nodes: Cluster) -> None:
    enable_shards(six_nodes)
    six_nodes.fault("kill", "eu-west/2")
    wait_until(lambda: six_nodes.run("shard", "split", "--dry-run").returncode != 0, "the node is missed")
    refused = six_nodes.run("shard", "split")
    assert refused.returncode != 0 and "node 5 in eu-west is unreachable" in refused.stderr


# A split of six nodes takes 13 versions of the catalogue: its beginning, six stops and six confirmations.
@pytest.mark.parametrize(
    ("step", "fault", "victims"),
    [
        pytest.param(step, *fault, marks=[pytest.mark.short] if (step, fault) == (9, FAULTS[0]) else [])
        for step in (1, 7, 9, 13)
        for fault in FAULTS
    ],
)
def test_a_fault_at_any_step_leaves_each_slot_with_one_owner(
    six_nodes: Cluster, step: int, fault: str, victims: list[str]
) -> None:
    cluster = six_nodes
    enable_shards(cluster)
    clients = {node: cluster.redis(node) for node in cluster.nodes}
    writers = {node: Writer(lambda n, node=node: clients[node].set(f"{node}:{n}", f"{node}:{n}")) for node in clients}
    wait_for_progress(list(writers.values()))

    def version() -> int:
        return cluster.http("GET", "/status")[1]["control_plane"]["catalogue_version"]

    goal, pid = version() + step, cluster.pid("ap-northeast/2")
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(cluster.run, "shard", "split")
        while version() < goal and not command.done():
            time.sleep(0.005)
        if fault == "freeze":
            # Long enough for the other nodes to end the attempt, and for the links to time out.
            freeze(pid)
            time.sleep(8)
            os.kill(pid, signal.SIGCONT)
        else:
            for victim in victims:
                cluster.fault(fault, victim)
    if fault == "kill":
        with ThreadPoolExecutor(len(victims)) as pool:
            list(pool.map(lambda victim: cluster.fault("start", victim), victims))
    wait_for_progress(list(writers.values()), 20)
    for writer in writers.values():
        writer.stop()
    shards = wait_for_shards(statuses(cluster))
    assert sorted(shards) in (HALVES, [(1, 2, 3, 4, 5, 6)])
    assert len(shards) == 2 or command.result().returncode != 0
    print(f"split at the first attempt: {len(shards) == 2}; {command.result().stderr}")
    if len(shards) == 1:
        wait_until(lambda: cluster.run("shard", "split").returncode == 0, "a later attempt succeeds", timeout_s=60)
    counts = wait_for_shards(statuses(cluster), HALVES)
    keys = [f"{node}:{number}" for node, writer in writers.items() for number in writer.acknowledged]
    for node in ("us-east/1", "ap-northeast/2"):
        wait_until(lambda node=node: read_all(clients[node], keys) == keys, "no acknowledged write is lost")
    # A key that both shards stored would be counted twice.
    assert sum(counts.values()) == len(set(clients["eu-west/1"].scan_iter(count=1000)))
