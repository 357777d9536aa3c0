"""Measures the gateway's throughput beside nginx as a reverse proxy, and how soon it writes again after its region is
killed. No check runs this file; name it on a quiet machine that has Debian's nginx-light and wrk:

    LIGHTCONE=target/release/lightcone pytest -s tests/routing/measure_gateway.py

Both proxies have one thread, and keep their connections to the same nginx upstream open. Only failed requests fail.
"""

import re
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

from harness import Cluster
from servers import Browser, Server, wait_healthy
from test_gateway import EU, KEYS, US, Site

SECONDS, ROUNDS, CONNECTIONS = 4, 5, 64


def nginx(directory: Path, port: int, location: str, upstream: str = "") -> Server:
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    (config := directory / f"nginx-{port}.conf").write_text(f"""
        daemon off;
        master_process off;
        pid {directory}/nginx-{port}.pid;
        events {{ worker_connections 4096; }}
        http {{
            {" ".join(f"{kind}_temp_path {directory};" for kind in kinds)}
            access_log off;
            keepalive_requests 100000000;
            {upstream}
            server {{ listen 127.0.0.1:{port}; location / {{ {location} }} }}
        }}
    """)
    return Server(["nginx", "-e", "stderr", "-c", config], ("127.0.0.1", port), directory / f"nginx-{port}.log")


def cpu_s(server: Server) -> float:
    return (
        sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{server.process.pid}/task").glob("*/schedstat")) / 1e9
    )


def load(server: Server, cookie: str) -> tuple[float, float]:
    """Requests a second, and the server's processor time for each in microseconds."""
    command = ["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{SECONDS}s", "-H", f"Cookie: {cookie}", f"http://{server}/"]
    before, report = cpu_s(server), subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    requests = int(re.search(r"(\d+) requests in", report)[1])
    return requests / SECONDS, (cpu_s(server) - before) / requests * 1e6


def test_throughput(
    start_cluster: Callable[..., Cluster], stack: ExitStack, ports: Iterator[int], tmp_path: Path
) -> None:
    site = Site(start_cluster(regions=[US]), stack, ports, tmp_path)
    app = stack.enter_context(nginx(tmp_path, next(ports), f'return 200 "{"x" * 1000}";'))
    location = 'proxy_pass http://app; proxy_http_version 1.1; proxy_set_header Connection "";'
    location += "proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;"
    upstream = f"upstream app {{ server {app}; keepalive 256; keepalive_requests 100000000; }}"
    peer = stack.enter_context(nginx(tmp_path, next(ports), location, upstream))
    gateway = Server(site.command(US, app), site.at[US], tmp_path / "gateway.log", TOKIO_WORKER_THREADS="1")
    stack.enter_context(gateway)
    # A returning user who has written, so that the gateway verifies both cookies.
    browser = Browser()
    assert browser.send(site.at[US], "POST", "/").status == 200
    cookie, ratios = "; ".join(f"{name}={value}" for name, value in browser.cookies.items()), []
    for _ in range(ROUNDS):
        (ours, our_us), (theirs, their_us) = load(gateway, cookie), load(peer, cookie)
        ratios.append(ours / theirs)
        print(f"gateway {ours:6.0f}/s, {our_us:.1f} us each; nginx {theirs:6.0f}/s, {their_us:.1f} us each")
    print(f"median ratio {statistics.median(ratios):.2f}")


def test_failover(cluster: Cluster, stack: ExitStack, ports: Iterator[int], tmp_path: Path) -> None:
    cluster.create_table("orders", "--home", US, "--ack", "majority")
    site = Site(cluster, stack, ports, tmp_path)
    site.start(*KEYS, regions=tuple(cluster.regions), is_flask=True)
    wait_healthy(cluster, "shop")
    assert Browser().send(site.at[EU], "POST", "/orders").status == 200
    start = time.monotonic()
    cluster.fault("kill", US)
    for table, method, path in [
        ("any region writes", "PUT", "/carts/ann"),
        ("its primary was killed", "POST", "/orders"),
    ]:
        errors = 0
        while Browser().send(site.at[US], method, path, b"1").status != 200:
            errors += 1
            assert time.monotonic() < start + 30
        print(
            f"{table}: written through the killed region's gateway after {time.monotonic() - start:.2f} s, {errors} errors"
        )
