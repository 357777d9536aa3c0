"""Gateways while nodes, regions and applications fail or are drained. Each test has its own cluster."""

import os
import signal
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from harness import Cluster, freeze, wait_until
from servers import Browser, wait_healthy
from test_gateway import AP, EU, SESSION, US, Site

NewSite = Callable[..., Site]


@pytest.fixture
def new_site(start_cluster: Callable[..., Cluster], stack: ExitStack, ports: Iterator[int], tmp_path: Path) -> NewSite:
    def start(**options: Any) -> Site:
        site = Site(start_cluster(**options), stack, ports, tmp_path)
        wait_healthy(site.cluster, "shop")
        return site

    return start


def test_a_session_does_not_wait_for_a_node_that_is_down(new_site: NewSite) -> None:
    site = new_site(nodes_per_region=2)
    site.start("--session-wait", "30s", regions=(EU,))
    browser = Browser()
    wait_until(lambda: browser.send(site.at[EU], "POST", "/") and browser.cookies[SESSION].split(".")[1], "a token")
    site.cluster.fault("kill", f"{EU}/2")

    def is_down() -> bool:
        nodes = site.cluster.http("GET", "/v1/routes", node=f"{EU}/1")[1]["regions"][EU]["nodes"]
        return not all(node["up"] for node in nodes)

    wait_until(is_down, "the neighbour notices")
    start = time.monotonic()
    replies = [browser.send(site.at[EU], "GET", "/") for _ in range(4)]
    assert time.monotonic() - start < 30, "a request has waited for its whole limit"
    assert [(it.status, it.is_session_lost) for it in replies] == [(200, True), *[(200, False)] * 3]


def test_a_strict_user_is_served_after_their_writes_were_removed_with_a_region(new_site: NewSite) -> None:
    site = new_site()
    site.start("--strict", "--session-wait", "200ms", regions=(US, AP))
    site.gateways[US].kill()
    site.cluster.fault("cut", AP)
    site.cluster.redis(AP).set("cart", "lost")
    browser = Browser()
    assert browser.send(site.at[AP], "POST", "/").region == AP and browser.cookies[SESSION].split(".")[1]
    site.gateways[AP].kill()
    site.cluster.fault("kill", AP)
    site.gateways[US].start()
    assert browser.send(site.at[US], "GET", "/").error == "session_behind"
    wait_until(lambda: site.cluster.run("region", "remove", AP).returncode == 0, "the region is removed", 120)
    wait_until(lambda: browser.send(site.at[US], "GET", "/").is_session_lost, "the loss is announced")
    reply = browser.send(site.at[US], "GET", "/")
    assert (reply.status, reply.is_session_lost) == (200, False)


@pytest.mark.parametrize("entry", [EU, US])
def test_a_waiting_read_leaves_a_hung_application(new_site: NewSite, entry: str) -> None:
    site = new_site()
    site.start("--response-timeout", "10m", regions=(US, EU, AP))
    site.declare(probe="/healthz")
    wait_healthy(site.cluster, "shop")
    browser = Browser()
    wait_until(lambda: Browser().send(site.at[EU], "GET", "/").region == EU, "eu-west serves its users")
    assert [browser.send(site.at[at], "GET", "/").region for at in (EU, entry)] == [EU, EU]
    freeze(site.apps[EU].process.pid)
    try:
        assert browser.send(site.at[entry], "GET", "/").region in (US, AP)
    finally:
        os.kill(site.apps[EU].process.pid, signal.SIGCONT)


def test_a_drain_waits_for_a_running_upload(new_site: NewSite) -> None:
    site = new_site()
    site.start("--response-timeout", "10m")
    upload = site.stack.enter_context(socket.create_connection(site.at[EU], timeout=60))
    upload.sendall(b"POST /video HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 200001\r\n\r\n" + bytes(200_000))
    wait_until(lambda: site.seen(EU, "/video"), "the upload has begun")
    with ThreadPoolExecutor() as pool:
        drain = pool.submit(site.cluster.run, "region", "drain", EU, "--timeout", "100s")
        # Without the upload, the drain takes about 10 s.
        with pytest.raises(TimeoutError):
            drain.result(timeout=25)
        assert site.cluster.http("GET", f"/v1/regions/{EU}/drain", node=EU)[1]["in_use"]
        upload.sendall(b"x")
        assert upload.recv(100).startswith(b"HTTP/1.1 200")
        assert "safe to stop" in drain.result().stdout
