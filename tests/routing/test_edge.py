"""`lightcone edge` in front of real regions."""

import itertools
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import redis
from edges import Edge, Link, Raw, free_port
from harness import Cluster, Node, running_cluster, wait_until


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c")) as cluster:
        yield cluster


@pytest.fixture
def port(shared: Cluster) -> int:
    return shared.resp_port("us-east")


def read(client: Raw, line: str) -> tuple[Any, str | None]:
    """A reply, and whether it was a hit or a miss; `None` if the edge forwarded the command."""
    return client(line), client("RECEIPT LAST").get("cache")


def is_cached(client: Raw, key: str) -> bool:
    client(f"GET {key}")
    return read(client, f"GET {key}")[1] == "hit"


@pytest.mark.parametrize("region", ["us-east", "ap-northeast"])
def test_an_edge_weakens_the_default_table_only_on_request(start_cluster: Callable[..., Cluster], tmp_path: Path, region: str) -> None:
    cluster = start_cluster(keys="consistent")
    home, ports = cluster.redis("us-east"), [cluster.resp_port(region)]
    with Edge(ports, "--cache", "*", "--write-behind", "*", "--data", str(tmp_path / "queue")) as edge:
        client = Raw(edge.port)
        for number in map(str, range(3)):
            home.set("session", number)
            assert read(client, "GET session") == (number, None)
            assert (client(f"SET seen {number}"), home.get("seen")) == ("OK", number)
        client.send("INCR n", "GET n", "MULTI", "INCR n", "EXEC", "RATELIMIT r 1 86400000", "RPUSH q x", "BLPOP q 1")
        replies = [client.reply() for _ in range(8)]
        assert replies[:5] + [replies[5][4], replies[7]] == [1, "1", "OK", "QUEUED", [2], "allowed", ["q", "x"]]
    with Edge(ports, "--cache", "catalog:*", "--cache-strong") as edge:
        client = Raw(edge.port)
        wait_until(lambda: is_cached(client, "catalog:1"), "the edge caches the key")
        assert not is_cached(client, "session")
        home.set("catalog:1", "lamp")
        wait_until(lambda: read(client, "GET catalog:1") == ("lamp", "hit"), "the edge has the new value")
        assert (client("SET catalog:1 desk"), client("GET catalog:1")) == ("OK", "desk")


READS = """GET s; GET none; GET h; MGET s none s; STRLEN s; GETRANGE s 1 2; EXISTS s none; TYPE z; HGET h a; HMGET h a c; HGETALL h
HGETALL none; HKEYS h; HVALS h; HLEN h; HEXISTS h a; HSTRLEN h a; LRANGE l 0 -1; LINDEX l 9; LLEN l; XLEN x; XRANGE x - +
XRANGE x - + COUNT 0; XREVRANGE x + - COUNT 1; XRANGE none - +; SMEMBERS t; SISMEMBER t a; SMISMEMBER t a c; SCARD t; SINTER t t
SUNION t none; SDIFF t none; ZSCORE z a; ZSCORE z c; ZMSCORE z a c; ZCARD z; ZCOUNT z 0 2; ZLEXCOUNT z - +; ZRANGE z 0 -1
ZRANGE z 0 -1 WITHSCORES; ZRANGE none 0 -1 WITHSCORES; ZREVRANGE z 0 0 withscores; ZRANGEBYSCORE z -inf +inf WITHSCORES LIMIT 0 1
ZRANGEBYLEX z - +; ZRANK z b; ZRANK z c; ZRANK z c WITHSCORE; GET; NOSUCH a; PING; PING x; TTL s; SELECT 99; ECHO x"""


@pytest.mark.parametrize(("protocol", "database"), [(2, 0), (3, 0), (2, 5)])
def test_misses_and_hits_are_the_bytes_that_the_region_sends(port: int, protocol: int, database: int) -> None:
    def transcript(port: int) -> bytes:
        client = Raw(port, protocol)
        # In a pipeline, the reads behind a forwarded command are forwarded too, up to the next PING.
        client.send(f"SELECT {database}", *READS.replace("\n", "; ").replace("; ", "; PING; ").split("; "), "QUIT")
        return client.file.read()

    with Edge([port]) as edge:
        writer = Raw(edge.port)
        writer.send(f"SELECT {database}", "DEL l x", "SET s text", "HSET h a 1 b 2", "RPUSH l a b", "SADD t a b")
        writer.send("ZADD z 1.5 a inf b", "XADD x 1-1 f v")
        assert [writer.reply() for _ in range(8)][-1] == "1-1"
        expected = transcript(port)
        assert transcript(edge.port) == expected
        assert transcript(edge.port) == expected
        assert edge.info()["hits"] >= 40


def test_a_write_in_another_region_invalidates_and_the_age_is_reported(shared: Cluster, port: int) -> None:
    with Edge([port], "--cache", "catalog:*") as edge:
        client = Raw(edge.port)
        assert [read(client, "GET catalog:1") for _ in range(2)] == [(None, "miss"), (None, "hit")]
        receipt = client("RECEIPT ON")[1] and client("GET catalog:1")[1]
        assert receipt["read"] == "edge" and receipt["regions"] == ["us-east"] and 0 <= receipt["staleness-ms"] <= 5000
        client("RECEIPT OFF")
        shared.redis("ap-northeast").set("catalog:1", "new")
        wait_until(lambda: client("GET catalog:1") == "new", "the write arrives")
        shared.redis("ap-northeast").pexpire("catalog:1", 3000)
        wait_until(lambda: client("GET catalog:1") is None, "the key expires")
        assert not is_cached(client, "other:1")


def test_concurrent_misses_share_one_fill(port: int) -> None:
    with Link(port) as link, Edge([link.port]) as edge:
        clients = [Raw(edge.port) for _ in range(20)]
        link.cut()
        for client in clients:
            client.send("GET popular")
        wait_until(lambda: edge.info()["misses"] == 20, "all clients wait")
        link.heal()
        assert [client.reply() for client in clients] == [None] * 20 and edge.info()["fills"] == 1


def test_with_a_ttl_only_writes_through_the_edge_evict(shared: Cluster, port: int) -> None:
    with Edge([port], "--ttl", "1h") as edge, Edge([port], "--ttl", "300ms") as brief:
        client, other, region = Raw(edge.port), Raw(brief.port), shared.redis("us-east")
        assert is_cached(client, "ttl") and other("GET ttl") is None and region.info()["tracking_total_keys"] == 0
        region.set("ttl", "unseen")
        wait_until(lambda: other("GET ttl") == "unseen", "the reply expires")
        assert client("GET ttl") is None
        writes = [
            "SET ttl 1",
            "WITH ACK all SET ttl 2",
            "MULTI|INCR ttl|EXEC",
            "EVAL \"redis.call('INCR',KEYS[1])\" 1 ttl",
        ]
        for number, lines in enumerate(writes, 1):
            for line in lines.split("|"):
                client(line)
            assert read(client, "GET ttl") == (str(number), "miss")
        client.send("GET ttl", "SET ttl 5", "GET ttl", "PING", "FLUSHDB", "GET ttl")
        assert [client.reply() for _ in range(6)] == ["4", "OK", "5", "PONG", "OK", None]
        assert client("GET ttl") is None


@pytest.mark.parametrize("first", ["CLIENT TRACKING ON", "CLIENT REPLY ON"])
def test_writes_of_a_connection_that_is_passed_through_evict_too(port: int, first: str) -> None:
    with Edge([port], "--ttl", "1h") as edge:
        reader, writer = Raw(edge.port), Raw(edge.port)
        assert [writer(first), reader("SELECT 4"), writer("SELECT 4")] == ["OK"] * 3
        for number, lines in enumerate(["SET passed 1", "MULTI|INCR passed|EXEC", "GET passed|INCR passed"], 1):
            for line in lines.split("|"):
                assert is_cached(reader, "passed")
                writer(line)
            assert reader("GET passed") == str(number)


def test_a_late_write_without_a_reply_reaches_an_edge_with_a_ttl(shared: Cluster, port: int) -> None:
    with Edge([port], "--ttl", "1h") as edge:
        reader, writer, region = Raw(edge.port), Raw(edge.port), shared.redis("us-east")
        writer.send("CLIENT REPLY OFF", "BLMOVE silent:from silent:to LEFT LEFT 0")
        wait_until(lambda: region.info()["blocked_clients"] == 1, "the writer is blocked")
        assert [read(reader, "LLEN silent:to") for _ in range(2)] == [(0, "miss"), (0, "hit")]
        region.rpush("silent:from", "x")
        wait_until(lambda: reader("LLEN silent:to") == 1, "the node invalidates the key")


def test_transactions_sessions_subscriptions_and_blocking_commands_pass_through(shared: Cluster, port: int) -> None:
    with Edge([port]) as edge:
        client, region = Raw(edge.port), shared.redis("us-east")
        assert [client("WATCH w"), read(client, "GET w")] == ["OK", (None, None)]
        region.set("w", 1)
        assert [client(line) for line in ("MULTI", "GET w", "PING", "EXEC")] == ["OK", "QUEUED", "QUEUED", None]
        assert is_cached(client, "w")
        far = Raw(shared.resp_port("ap-northeast"))
        far("SET w far")
        assert [client(f"SESSION RESUME {far('SESSION TOKEN')}"), read(client, "GET w")[1]] == ["OK", None]

        subscriber = Raw(edge.port, protocol=2)
        assert subscriber("SUBSCRIBE news") == ["subscribe", "news", 1]
        edge.redis().publish("news", "hello")
        assert subscriber.read() == ["message", "news", "hello"]

        leaves, stays = Raw(edge.port), Raw(edge.port)
        for count, blocked in enumerate((leaves, stays), 1):
            blocked.send("BLPOP jobs 0", "PING")
            wait_until(lambda count=count: region.info()["blocked_clients"] == count, "the client is blocked")
        leaves.close()
        wait_until(lambda: region.info()["blocked_clients"] == 1, "the region notices the disconnect")
        region.rpush("jobs", "one")
        assert [stays.reply(), stays.reply()] == [["jobs", "one"], "PONG"]


def test_the_cache_stays_within_its_size(port: int) -> None:
    with Edge([port], "--cache-bytes", "200000") as edge:
        client = edge.redis()
        client.mset({f"many:{number}": number for number in range(3000)} | {"large": "x" * 3_000_000})
        pipeline = client.pipeline(transaction=False)
        for number in range(3000):
            pipeline.get(f"many:{number}")
        assert pipeline.get("large").execute() == [*map(str, range(3000)), "x" * 3_000_000]
        assert edge.info()["cache_bytes"] <= 200_000 and edge.info()["evictions"] > 2000


def test_restricted_and_strict_tables_are_not_cached(shared: Cluster, port: int, tmp_path: Path) -> None:
    shared.create_table("us", "--placement", "us-east,eu-west")
    shared.create_table("strict", "--read", "quorum(2)")
    shared.create_table("later")
    shared.redis("us-east").set("us:1", "private")
    refused = run_edge("--of", f"redis://127.0.0.1:{port}", "--listen", "127.0.0.1:0", "--counts-as", "eu")
    assert refused.returncode == 1 and "regions are ap-northeast, eu-west, us-east" in refused.stderr
    queue = ("--write-behind", "*", "--data", str(tmp_path))
    with Edge([port], *queue) as plain, Edge([port], "--counts-as", "eu-west", "--ttl", "1h") as inside:
        anywhere, within = Raw(plain.port), Raw(inside.port)
        assert [read(anywhere, line) for line in ("GET us:1", "MGET a us:1", "SET us:2 x")] == [
            ("private", None),
            ([None, "private"], None),
            ("OK", None),
        ]
        assert plain.info()["cache_entries"] == 0
        assert is_cached(within, "us:1") and not is_cached(within, "strict:1")
        assert is_cached(anywhere, "later:1") and is_cached(within, "later:1")
        shared.cli("table", "alter", "later", "--placement", "us-east")
        for edge, client in ((plain, anywhere), (inside, within)):
            wait_until(lambda edge=edge: edge.info()["cache_entries"] == 0, "the edge drops the table")
            assert not is_cached(client, "later:1")


def test_an_edge_without_its_region_answers_stale_unless_told_otherwise(shared: Cluster, port: int) -> None:
    region = shared.redis("us-east")
    region.set("aging", "old")
    with (
        Link(port) as link,
        Edge([link.port], "--max-age", "2s") as edge,
        Edge([link.port], "--max-age", "2s", "--serve-stale") as lax,
        Edge([link.port], "--max-age", "1h") as patient,
    ):
        client, lax_client, patient_client = clients = [Raw(it.port) for it in (edge, lax, patient)]
        wait_until(lambda: all(is_cached(it, "aging") for it in clients), "the edges cache the key")
        link.cut()
        region.set("aging", "new")
        assert patient_client("GET aging") == "old"
        wait_until(lambda: client("GET aging").startswith("-STALE"), "the answer is too old")
        wait_until(
            lambda: not edge.info()["upstream_connected"] and not lax.info()["upstream_connected"], "the edges give up"
        )
        assert lax_client("GET aging") == "old"
        receipt = lax_client("RECEIPT LAST")
        assert receipt["staleness-ms"] > 2000 and "max-age" in receipt["fallback"]
        assert client("GET uncached").startswith("-UNAVAILABLE") and "not executed" in client("INCR n")
        client.send("MULTI", "INCR n")
        assert client.file.read().count(b"-UNAVAILABLE") == 2, "a transaction that did not begin ends its connection"
        link.heal()
        wait_until(lambda: Raw(edge.port)("GET aging") == lax_client("GET aging") == "new", "the edges reconnect")


def test_the_age_grows_while_the_region_is_isolated_but_not_while_another_one_is(shared: Cluster, port: int) -> None:
    with (
        Edge([port], "--max-age", "4s") as edge,
        Edge([shared.resp_port("ap-northeast")], "--max-age", "4s") as isolated,
    ):
        client, other = Raw(edge.port), Raw(isolated.port)
        shared.fault("cut", "ap-northeast")
        try:
            wait_until(lambda: isolated.info()["age_ms"] > 6000, "the isolated region's edge ages")
            assert other("GET nothing").startswith("-STALE")
            wait_until(lambda: client("GET nothing") is None, "the other edge is still fresh")
        finally:
            shared.fault("heal")


@pytest.mark.short
def test_write_behind_survives_a_crash_and_refuses_when_full(shared: Cluster, port: int, tmp_path: Path) -> None:
    region = shared.redis("us-east")
    shared.create_table("homed", "--home", "us-east")
    options = (
        "--write-behind",
        "seen:*",
        "--write-behind",
        "homed:*",
        "--data",
        str(tmp_path),
        "--write-behind-bytes",
        "30000",
    )
    with Link(port) as link, Edge([link.port], *options) as edge:
        client = Raw(edge.port)
        wait_until(lambda: read(client, "SET homed:1 x") == ("OK", None), "a table with a primary is written through")
        assert read(client, "SET seen:ttl x EX 100") == ("OK", None)
        client.send("GET seen:n", "SET seen:n 1", "GET seen:n", "INCR seen:n", "GET seen:n")
        assert [client.reply() for _ in range(5)] == [None, "OK", "1", 2, "2"]
        link.cut()
        wait_until(lambda: not edge.info()["upstream_connected"], "the edge gives up")
        assert client("SET seen:0 first") == "OK" and client("RECEIPT LAST")["ack"] == "edge"
        replies = [client(f"SET seen:{number % 50} {number}") for number in range(200)]
        accepted = replies.count("OK")
        assert 50 < accepted < 200 and all(
            reply.startswith("-UNAVAILABLE") and "is full" in reply for reply in replies[accepted:]
        )
        expected = {f"seen:{number % 50}": str(number) for number in range(accepted)}
        assert read(client, "GET seen:0") == (expected["seen:0"], "queue") and region.get("seen:0") is None
        assert "write-behind queue" in client("DEL seen:0")
        second = subprocess.run(
            [*edge.command[:5], f"127.0.0.1:{free_port()}", *options], capture_output=True, timeout=30, check=False
        )
        assert second.returncode == 1 and b"cannot open the write-behind queue" in second.stderr
        edge.kill()
        edge.start()
        link.heal()
        wait_until(lambda: edge.info()["write_behind_writes"] == 0, "the queue is replayed")
        assert region.mget(list(expected)) == list(expected.values()) and region.get("seen:n") == "2"


def test_replayed_writes_leave_the_disk(shared: Cluster, port: int, tmp_path: Path) -> None:
    with Edge([port], "--write-behind", "*", "--data", str(tmp_path)) as edge:
        client = edge.redis()
        for number in range(60):
            client.set("churn", f"{number:0500000}")
        wait_until(
            lambda: sum(file.stat().st_size for file in tmp_path.iterdir()) < 10 << 20, "the journal is truncated"
        )
        wait_until(lambda: shared.redis("us-east").getrange("churn", -2, -1) == "59", "the last write arrives")


def test_the_edge_moves_to_the_next_node_and_back(cluster: Cluster) -> None:
    with Edge([cluster.resp_port("us-east"), cluster.resp_port("eu-west")]) as edge:
        client = edge.redis()
        client.execute_command("WITH", "ACK", "all", "SET", "k", "1")
        assert client.get("k") == "1"
        cluster.fault("kill", "us-east")
        cluster.redis("eu-west").set("k", "2")
        wait_until(lambda: client.get("k") == "2", "the edge follows the second region")
        assert client.incr("k") == 3 and edge.info()["upstream_region"] == "eu-west"
        cluster.fault("start", "us-east")
        wait_until(lambda: client.get("k") == "3" and edge.info()["upstream_region"] == "us-east", "the edge returns")


def test_under_churn_clients_read_their_writes_and_the_cache_converges(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(regions=["us-east", "eu-west"], nodes_per_region=2)
    cluster.create_table("homed", "--home", "eu-west")
    wait_until(lambda: cluster.redis("us-east").set("homed:0", 0), "the table takes writes")
    keys = [f"{table}:{number}" for table in ("plain", "homed") for number in range(3)]
    with Link(cluster.resp_port("us-east"), 2) as link, Edge([link.port]) as edge, ThreadPoolExecutor() as pool:

        def write(client: redis.Redis) -> None:
            for key in keys * 20:
                assert client.incr(key) <= int(client.get(key))

        clients = [edge.redis(), edge.redis(), cluster.redis("us-east/2"), cluster.redis("eu-west/2")]
        reader, totals = edge.redis(), itertools.count(80, 80)

        def churn() -> bool:
            writers, expected = [pool.submit(write, client) for client in clients], [str(next(totals))] * 6
            while not all(writer.done() for writer in writers):
                reader.mget(keys)
                for key in keys:
                    reader.get(key)
                time.sleep(0.002)
            for writer in writers:
                writer.result()
            wait_until(lambda: [reader.get(key) for key in keys] == reader.mget(keys) == expected, "the cache converges")
            return edge.info()["hits"] > 100 and edge.info()["invalidations"] > 100

        assert any(churn() for _ in range(10)), "the reads never hit the cache, or were never invalidated"


def test_a_drain_fails_no_request(cluster: Cluster) -> None:
    with Edge([cluster.resp_port("us-east"), cluster.resp_port("eu-west")]) as edge:
        client, count = edge.redis(), 0
        drain = subprocess.Popen([cluster.program, "region", "drain", "us-east", "--at", cluster.url("eu-west")])
        while drain.poll() is None:
            time.sleep(0.002)
            count += 1
            client.incr("drained")
            client.get(f"missing:{count}")
        assert drain.returncode == 0 and edge.info()["upstream_region"] == "eu-west"
        wait_until(lambda: client.get("drained") == str(count), "every increment counts once")


def run_edge(*options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [os.environ["LIGHTCONE"], "edge", *options], capture_output=True, text=True, timeout=30, check=False
    )


def test_the_password_guards_hits_and_tls_works_on_both_sides(new_node: Callable[..., Node], tmp_path: Path) -> None:
    certificate, key = str(tmp_path / "certificate.pem"), str(tmp_path / "key.pem")
    request = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=test",
    ]
    request += ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE"]
    subprocess.run([*request, "-keyout", key, "-out", certificate], capture_output=True, check=True)
    node = new_node()
    node.write_secret("password", "correct horse battery staple")
    password = str(node.directory / "password")
    settings = f'[resp]\npassword_file = "{password}"\ncertificate_file = "{certificate}"\nkey_file = "{key}"\n'
    node.config.write_text(node.config.read_text().replace("[resp]\n", settings))
    node.start()
    refused = run_edge("--of", f"rediss://127.0.0.1:{node.port}", "--authority", certificate, "--listen", "127.0.0.1:0")
    assert refused.returncode == 1 and "--password-file" in refused.stderr

    options = (
        "--authority",
        certificate,
        "--password-file",
        password,
        "--certificate-file",
        certificate,
        "--key-file",
        key,
    )
    tls: dict[str, Any] = {"ssl": True, "ssl_ca_certs": certificate}
    with Edge([node.port], *options, scheme="rediss", password="correct horse battery staple", **tls) as edge:
        client = edge.redis()
        assert [client.set("k", "v"), client.get("k"), client.get("k")] == [True, "v", "v"] and edge.info()["hits"] >= 1
        for wrong in (None, "wrong"):
            with pytest.raises(redis.AuthenticationError):
                edge.redis(password=wrong, protocol=2).get("k")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--of http://HELD", "redis://HOST:PORT"),
        ("--of redis://127.0.0.1", "a port"),
        ("--of redis://:secret@HELD", "--password-file"),
        ("--of rediss://HELD", "--authority"),
        ("--of redis://HELD --listen 0.0.0.0:PORT", "non-loopback"),
        ("--of redis://HELD --write-behind a", "--data"),
        ("--of redis://HELD --ttl 10s --max-age 5s", "at most --max-age"),
        ("--of redis://HELD --max-age 5", "a unit"),
        ("--of redis://HELD --user ann", "--password-file"),
        ("--of redis://HELD --permissions-max-age 100ms", "at least 500ms"),
    ],
)
def test_bad_options_are_refused(options: str, message: str) -> None:
    # Both addresses are this test's own socket, so that a missing check reaches nothing else.
    with socket.create_server(("127.0.0.1", 0)) as held:
        options += "" if "--listen" in options else " --listen HELD"
        done = run_edge(*options.replace("HELD", "127.0.0.1:PORT").replace("PORT", str(held.getsockname()[1])).split())
    assert done.returncode == 2 and message in done.stderr and "secret" not in done.stderr


def test_monitor_shows_the_commands_of_the_region_and_wait_is_refused(shared: Cluster, port: int) -> None:
    with Edge([port]) as edge:
        client, monitor = Raw(edge.port), Raw(edge.port, protocol=2)
        assert client("WAIT 1 10").startswith("-ERR") and client("PING") == "PONG"
        assert monitor("MONITOR") == "OK"
        shared.redis("us-east").set("monitored", "1")
        wait_until(lambda: monitor.read().endswith('"SET" "monitored" "1"'), "the command is shown")
