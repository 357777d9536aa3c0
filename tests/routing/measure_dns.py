"""Measures the latency of DNS answers at 5,000 queries a second, beside Unbound serving a fixed record. No check runs
this file; name it on a quiet machine that has Debian's dnsperf:

    LIGHTCONE=target/release/lightcone pytest -s tests/routing/measure_dns.py

`GEO_DATABASE` names a file to use instead of the sample database. A lost query counts as infinitely slow.
"""

import math
import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

from dig import dig
from harness import Cluster, wait_until
from servers import Server, declare_service

NAME, RATE, SECONDS, ROUNDS = "shop.lightcone.test", 5000, 5, 3
# The client subnet 203.0.113.0/24, as an EDNS option.
SUBNET = "8:00011800cb0071"


def latencies_ms(port: int, queries: Path, round_number: int) -> list[float]:
    """Several senders in different networks share the rate, as resolvers do, and stay below the limit for one."""
    senders = []
    for network in range(10):
        command = ["dnsperf", "-v", "-s", "127.0.0.1", "-p", port, "-a", f"127.{round_number + 1}.{network}.1"]
        command += ["-d", queries, "-Q", RATE // 10, "-l", SECONDS, "-E", SUBNET, "-t", 1]
        with (output := queries.with_name(f"{network}.out")).open("w") as file:
            senders.append((subprocess.Popen([*map(str, command)], stdout=file), output))
    assert [sender.wait(timeout=SECONDS + 30) for sender, _ in senders] == [0] * len(senders)
    lines = [line.split() for _, output in senders for line in output.read_text().splitlines() if line.startswith(">")]
    assert {line[1] for line in lines} <= {"NOERROR", "T"}
    return sorted(math.inf if line[1] == "T" else float(line[-1]) * 1000 for line in lines)


def test_dns_latency(
    start_cluster: Callable[..., Cluster], stack: ExitStack, ports: Iterator[int], tmp_path: Path
) -> None:
    unbound, dns = next(ports), next(ports)
    geo = ["--geo-database", os.environ["GEO_DATABASE"]] if "GEO_DATABASE" in os.environ else []
    cluster = start_cluster(options=["--dns", "--dns-base", str(dns), *geo])
    endpoints = {region: [f"127.0.2.{n + 1}:443"] for n, region in enumerate(cluster.regions)}
    declare_service(cluster, "shop", dns_name=NAME, endpoints=endpoints)
    wait_until(lambda: dig(dns, NAME).answers, "the name resolves")
    (config := tmp_path / "unbound.conf").write_text(f"""
        server:
            interface: 127.0.0.1@{unbound}
            username: ""
            chroot: ""
            pidfile: ""
            directory: "{tmp_path}"
            use-syslog: no
            module-config: "iterator"
            local-zone: "." refuse
            local-data: "{NAME}. 10 A 127.0.2.1"
    """)
    stack.enter_context(Server(["unbound", "-d", "-c", config], ("127.0.0.1", unbound), tmp_path / "unbound.log"))
    (queries := tmp_path / "queries").write_text(f"{NAME} A\n")
    for round_number in range(ROUNDS):
        for server, port in [("Lightcone", dns), ("Unbound", unbound)]:
            ms = latencies_ms(port, queries, round_number)
            p50, p99 = ms[len(ms) // 2], ms[len(ms) * 99 // 100]
            print(f"{server:<9} {len(ms) / SECONDS:5.0f} queries/s, p50 {p50:.3f} ms, p99 {p99:.3f} ms, {ms.count(math.inf)} lost")
