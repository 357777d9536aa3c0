"""Node ids above 63, and ten regions as real processes."""

import os
from contextlib import ExitStack
from pathlib import Path

from harness import Node, running_cluster, wait_until
from harness.ports import port_block
from splitting import wait_for_shards

TEN_REGIONS = (
    *("us-east", "eu-west", "ap-northeast", "us-west", "sa-east"),
    *("eu-north", "af-south", "in-central", "ap-southeast", "au-east"),
)


def test_a_cluster_outlives_its_first_63_node_ids(tmp_path: Path) -> None:
    program = Path(os.environ["LIGHTCONE"]).resolve()
    with port_block() as base_port, ExitStack() as stack:
        ports = iter(range(base_port, base_port + 300, 3))

        def start(region: str, inviter: Node | None) -> Node:
            port = next(ports)
            node = Node(program, tmp_path / f"node-{port}", port, region, inviter, keys="active-active")
            stack.callback(node.stop)
            node.start()
            wait_until(lambda: node.redis().incr("machines"), "the node accepts writes")
            return node

        def must(node: Node, *arguments: str) -> None:
            wait_until(lambda: node.run(*arguments).returncode == 0, " ".join(arguments))

        first = start("us-east", None)
        # Open invitations reserve ids, as 62 replaced machines would.
        for _ in range(62):
            must(first, "region", "invite", "us-east")
        # Node 65 equals node 1 modulo 64.
        nodes = [first, start("eu-west", first), start("ap-northeast", first)]
        statuses = [lambda node=node: node.http("GET", "/status")[1] for node in nodes]
        wait_for_shards(statuses, [(1, 64, 65)])
        must(first, "table", "create", "orders", "--writers", "consensus(ap-northeast)")
        assert wait_until(lambda: first.redis().incr("orders:n"), "the table exists") == 1
        assert nodes[2].process is not None
        nodes[2].process.kill()
        assert wait_until(lambda: first.redis().set("orders:failed-over", 1), "a failover replaces node 65")
        nodes[2].stop()
        must(first, "region", "renew-node", "65")
        nodes[2].start()
        wait_until(
            lambda: nodes[2].redis().set("renewed", 1) and "r32801" in statuses[2]()["applied"],
            "the node writes as its next incarnation",
        )
        wait_for_shards(statuses, [(1, 64, 65)])
        assert {"r1", "r32768", "r32800", "r32801"} == set(statuses[0]()["applied"])
        assert [node.redis().mget("machines", "orders:failed-over") for node in nodes] == [["3", "1"]] * 3
        start("eu-west", first)
        must(first, "region", "remove-node", "64")


def test_ten_regions_converge_and_fail_over(tmp_path: Path) -> None:
    with running_cluster(tmp_path, regions=TEN_REGIONS) as cluster:
        cluster.create_table("orders", "--writers", "consensus(eu-west)")
        for region in TEN_REGIONS:
            cluster.redis(region).incr("orders:n")
        cluster.fault("cut", "au-east")
        cluster.fault("kill", "eu-west")
        for region in set(TEN_REGIONS) - {"eu-west"}:
            cluster.redis(region).incr("visits")
        wait_until(lambda: cluster.redis("us-east").set("orders:failed-over", 1), "a failover", timeout_s=60)
        cluster.fault("start", "eu-west")
        cluster.fault("heal", "--no-wait")
        cluster.wait_converged()
        for region in TEN_REGIONS:
            wait_until(lambda region=region: cluster.redis(region).get("orders:n") == "10", f"{region} reads")
            assert cluster.redis(region).get("visits") == "9"
