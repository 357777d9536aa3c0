"""The gateway in front of a public site: protocols, options, and clients that must not harm each other."""

import hashlib
import http.client
import json
import resource
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from harness import wait_until
from servers import Address, Browser, Reply
from test_gateway import AP, EU, SESSION, US, Site, cluster, site  # noqa: F401

# ruff: noqa: F811

UPLOAD = b"POST /photo HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 10000000\r\n\r\n"


def connect(site: Site, request: bytes, source: str = "127.0.0.1") -> socket.socket:
    """Sends bytes to the gateway of us-east. The connection stays open until the test ends."""
    client = site.stack.enter_context(socket.create_connection(site.at[US], 60, (source, 0)))
    client.sendall(request)
    return client


def reply_of(client: socket.socket) -> Reply:
    with http.client.HTTPResponse(client) as response:
        response.begin()
        return Reply(response.status, response.headers, response.read())


def curl(site: Site, path: str, *options: object) -> str:
    command = ["curl", "-sS", "--noproxy", "*", "--cacert", site.directory / "shop.pem", "-m", 60, *options]
    url = "https://{}:{}".format(*site.at[US]) + path
    return subprocess.run([*map(str, command), url], capture_output=True, text=True, check=True).stdout


def start_with_tls(site: Site, *options: object) -> None:
    certificate, key = site.directory / "shop.pem", site.directory / "shop.key"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=shop", "-out", certificate]
    command += ["-keyout", key, "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run(command, capture_output=True, check=True)
    site.start("--tls-certificate", certificate, "--tls-key", key, *options, regions=(US,))


def resident_bytes(site: Site) -> int:
    return int(Path(f"/proc/{site.gateways[US].process.pid}/statm").read_text().split()[1]) * resource.getpagesize()


def test_a_broken_page_harms_only_its_own_requests(site: Site) -> None:
    site.start(regions=(US, EU, AP))
    for _ in range(10):
        assert Browser().send(site.at[US], "GET", "/broken?break").error == "outcome_unknown"
    # The request is repeated in one other region.
    runs = sorted(site.seen(region, "/broken") for region in (US, EU, AP))
    assert runs == [0, 10, 10]
    for region in (US, EU, AP):
        assert site.metric(region, "breaker_open") == 0
        assert Browser().send(site.at[region], "GET", "/").region == region


def test_the_last_destination_is_tried_although_its_breaker_is_open(site: Site) -> None:
    site.start(regions=(US,))
    for _ in range(3):
        site.apps[US].kill()
        wait_until(lambda: all(Browser().send(site.at[US], "GET", "/").status == 503 for _ in range(3)), "it fails")
        assert site.metric(US, "breaker_open") > 0
        site.apps[US].start()
        assert Browser().send(site.at[US], "GET", "/").status == 200


@pytest.mark.parametrize("sent", [1000, 200_000])
def test_a_stalled_upload_is_the_fault_of_its_client(site: Site, sent: int) -> None:
    site.start("--response-timeout", "3s", regions=(US,))
    uploads = [connect(site, UPLOAD + bytes(sent)) for _ in range(6)]
    assert [reply_of(upload).error for upload in uploads] == ["bad_request"] * 6
    assert site.metric(US, "breaker_open") == 0
    assert site.seen(US, "/photo") == (6 if sent > 65_536 else 0)


def test_a_thousand_stalled_uploads_take_bounded_memory_and_harm_nobody(site: Site) -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    site.start("--response-timeout", "10m", "--uploads-max", "100", regions=(US,))
    before = resident_bytes(site)
    for number in range(1000):
        # A refused upload may find its connection closed.
        with suppress(ConnectionError):
            connect(site, UPLOAD + bytes(20_000 if number % 5 else 2_000_000), source="127.0.0.2")
    refused = 'errors_total{code="too_many_requests"}'
    wait_until(lambda: (site.seen(US, "/photo"), site.metric(US, refused)) == (50, 150), "the client has its share")
    assert site.metric(US, "connections ") >= 840
    # The client has sent over 400 MB.
    assert resident_bytes(site) - before < 200_000_000
    for body in [b"", b"small", bytes(1 << 20)] * 20:
        assert Browser().send(site.at[US], "POST", "/", body).json()["sha256"] == hashlib.sha256(body).hexdigest()


def test_a_client_that_reads_no_responses_gets_half_of_the_workers(site: Site) -> None:
    site.start("--workers", "4", "--response-timeout", "10m", "--idle-timeout", "10m", regions=(US,))
    request = b"GET /large?bytes=30000000 HTTP/1.1\r\nHost: shop.test\r\n\r\n"
    stalled = [connect(site, request, source="127.0.0.2") for _ in range(12)]
    wait_until(lambda: site.seen(US, "/large") == 2, "the client has its share")
    assert [Browser().send(site.at[US], "GET", "/").status for _ in range(20)] == [200] * 20
    assert site.seen(US, "/large") == 2
    with ThreadPoolExecutor(len(stalled)) as pool:
        assert list(pool.map(lambda client: len(reply_of(client).body), stalled)) == [30_000_000] * len(stalled)


def test_one_client_gets_half_of_the_connections(site: Site) -> None:
    site.start("--connections-max", "20", "--idle-timeout", "10m", regions=(US,))
    wait_until(lambda: site.metric(US, "connections ") == 0, "the check of the port has ended")
    for _ in range(30):
        connect(site, b"", source="127.0.0.2")
    wait_until(lambda: site.metric(US, "connections_refused") >= 20, "the other connections are refused")
    assert Browser().send(site.at[US], "GET", "/").status == 200


def test_a_slow_upload_has_no_total_time_limit(site: Site) -> None:
    site.start("--response-timeout", "4s", regions=(US,))
    client = connect(site, b"POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 60\r\n\r\n")
    for _ in range(60):
        time.sleep(0.1)
        client.sendall(b"x")
    assert reply_of(client).json()["sha256"] == hashlib.sha256(b"x" * 60).hexdigest()


def test_an_early_response_reaches_a_client_that_is_still_sending(site: Site) -> None:
    def refuse(listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                with listener.accept()[0] as connection:
                    connection.recv(1000)
                    connection.sendall(b"HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno")

    address: Address = ("127.0.0.1", next(site.ports))
    listener = site.stack.enter_context(socket.create_server(address))
    site.stack.callback(listener.shutdown, socket.SHUT_RDWR)
    threading.Thread(target=refuse, args=[listener], daemon=True).start()
    site.gateway(US, "{}:{}".format(*address))
    assert {Browser().send(site.at[US], "POST", "/", bytes(5 << 20)).status for _ in range(40)} == {413}


def test_host_and_framing_are_checked(site: Site) -> None:
    site.start(regions=(US,))
    chunks = b"\r\n\r\n%x\r\n%s\r\n0\r\n\r\n"
    for size in (3, 200_000):
        head = b"GET / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked"
        facts = reply_of(connect(site, head + chunks % (size, bytes(size)))).json()
        assert (facts["sha256"], facts["headers"]["via"]) == (hashlib.sha256(bytes(size)).hexdigest(), "1.1 lightcone")
    for request in [
        b"POST /bad HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked" + chunks % (1, b"x"),
        b"GET /bad HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
        b"GET /bad HTTP/1.1\r\n\r\n",
    ]:
        assert reply_of(connect(site, request)).error == "bad_request", request
    assert site.seen(US, "/bad") == 0
    assert reply_of(connect(site, b"GET / HTTP/1.0\r\n\r\n")).json()["headers"]["via"] == "1.0 lightcone"
    half_closed = connect(site, b"GET /?sleep=0.2 HTTP/1.1\r\nHost: a\r\n\r\n")
    half_closed.shutdown(socket.SHUT_WR)
    assert reply_of(half_closed).status == 200


def test_a_response_with_too_many_headers_is_not_repeated(site: Site) -> None:
    site.start()
    many = connect(site, b"GET /?cookies=180 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
    with many.makefile("rb") as response:
        assert response.read().lower().count(b"set-cookie: n") == 180
    assert Browser().send(site.at[US], "GET", "/many?cookies=300").error == "bad_response"
    assert (site.seen(US, "/many"), site.seen(EU, "/many")) == (1, 0)


@pytest.mark.parametrize("version", ["1.2", "1.3"])
def test_both_versions_of_http_work_with_both_versions_of_tls(site: Site, version: str) -> None:
    start_with_tls(site)
    (body := site.directory / "body").write_bytes(bytes(range(256)) * 20_000)
    for protocol in ("2", "1.1"):
        options = [f"--http{protocol}", f"--tlsv{version}", "--tls-max", version, "--data-binary", f"@{body}"]
        facts = json.loads(curl(site, "/a?b=c", *options))
        assert (facts["target"], facts["sha256"]) == ("/a?b=c", hashlib.sha256(body.read_bytes()).hexdigest())
        assert facts["headers"]["via"] == f"{protocol} lightcone"
        assert facts["headers"]["host"] == "{}:{}".format(*site.at[US])
    facts = json.loads(curl(site, "/", "--http2", "-H", "Cookie: a=1", "-H", "Cookie: b=2"))
    assert facts["headers"]["cookie"] == "a=1; b=2"


def test_connections_that_are_idle_or_do_not_read_are_closed(site: Site) -> None:
    site.start("--idle-timeout", "2s", "--response-timeout", "5s", regions=(US,))
    assert reply_of(connect(site, b"GET /?sleep=3 HTTP/1.1\r\nHost: a\r\n\r\n")).status == 200
    for request in (b"", b"GET / HT", b"GET /?bytes=50000000 HTTP/1.1\r\nHost: a\r\n\r\n"):
        connect(site, request)
    wait_until(lambda: site.metric(US, "connections ") > 0, "the connections are accepted")
    wait_until(lambda: site.metric(US, "connections ") == 0, "the connections are closed", timeout_s=50)


def test_the_access_log_has_a_line_for_each_request_and_can_be_rotated(site: Site) -> None:
    log = site.directory / "access.log"
    site.start("--access-log", log, regions=(US,))

    def last_line() -> dict[str, object]:
        text = wait_until(lambda: log.exists() and log.read_text("ascii").endswith("\n") and log.read_text(), "a line")
        log.rename(site.directory / "rotated.log")
        return json.loads(text)

    reply = Browser().send(site.at[US], "GET", "/a?b=c", headers={"User-Agent": '","status":1\t\x9b'})
    line = last_line()
    assert (line["client"], line["target"], line["status"], line["region"]) == ("127.0.0.1", "/a?b=c", 200, US)
    assert (line["bytes"], line["user_agent"]) == (len(reply.body), '","status":1%09%9B')
    connect(site, b"GET / HTTP/1.1\r\n\r\n")
    assert last_line()["error"] == "bad_request"
    command = site.command(US, "127.0.0.1:1", "--access-log", site.directory / "missing" / "log")
    assert "--access-log" in subprocess.run(command, capture_output=True, text=True, timeout=30, check=False).stderr


def test_the_cookies_follow_their_options(site: Site) -> None:
    options = ["--cookie-prefix", "x", "--cookie-path", "/shop", "--cookie-same-site", "none"]
    site.start(*options, "--session-lifetime", "2h", regions=(US,))
    lines = Browser().send(site.at[US], "POST", "/shop").headers.get_all("Set-Cookie")
    (line,) = [line for line in lines if line.startswith("x-session-shop=")]
    assert line.endswith("; Max-Age=7200; Path=/shop; HttpOnly; SameSite=None; Secure")


def test_a_get_that_writes_gets_a_session(site: Site) -> None:
    site.start("--affinity", "0s", "--session-wait", "20s")
    plain = Browser()
    assert plain.send(site.at[US], "GET", "/").status == 200 and SESSION not in plain.cookies
    site.cluster.fault("slow", US, EU, "--rtt-ms", "600")
    try:
        for query in ("header=Lightcone-Wrote:1", "status=302&header=Location:/home"):
            browser = Browser()
            site.cluster.redis(US).set("carts:login", query)
            assert "Lightcone-Wrote" not in browser.send(site.at[US], "GET", f"/callback?{query}").headers
            assert SESSION in browser.cookies
            assert browser.send(site.at[EU], "GET", "/").region == EU
            assert site.cluster.redis(EU).get("carts:login") == query
    finally:
        site.cluster.fault("heal")
