"""What the console and the planner learn about routing from any one node."""

import itertools
from collections.abc import Callable, Iterator

from harness import Cluster, wait_until
from route_map import AP, EU, US, endpoint


def test_gateways_edges_and_the_dns_ttl_are_known(start_cluster: Callable[..., Cluster], ports: Iterator[int]) -> None:
    dns_port, _, _, gateway_port, edge_port = itertools.islice(ports, 5)
    with endpoint() as app:
        options = ["--dns", "--dns-base", dns_port, "--gateway-port", gateway_port, "--app", ",".join([app.address] * 3)]
        cluster = start_cluster(options=[*map(str, [*options, "--edge", "sa-east", "--edge-port", edge_port])])

        def listed() -> tuple[list[str], list[str], list[str]]:
            body = cluster.http("GET", "/v1/proxies", node=EU)[1]
            gateways, edges, silent = (body.get(name, []) for name in ("gateways", "edges", "silent_nodes"))
            edge_ports = [edge["listen"].rpartition(":")[2] for edge in edges]
            return sorted(it["region"] for it in gateways), edge_ports, [it["region"] for it in silent]

        wait_until(lambda: listed() == ([AP, EU, US], [str(edge_port)], []), "eu-west lists each of them once")

        cluster.cli("route", "create", "slow", "--name", "slow.lightcone.test", "--ttl", "45s")
        figures = cluster.json("plan", "--from-cluster", "--sample-s", "1")["figures"]
        assert [it["value"] for it in figures if it["setting"] == "dns_ttl_s"] == ["45"]

        cluster.fault("kill", AP)
        wait_until(lambda: listed() == ([EU, US], [str(edge_port)], [AP]), "eu-west names the silent node")
