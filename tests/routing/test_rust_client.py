"""`lightcone-client` against real regions. Relays with delays put the client near us-east and far from ap-northeast."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from edges import Link
from harness import Cluster, wait_until
from rust_client import Shell, program

Links = dict[str, Link]


@pytest.fixture
def links(cluster: Cluster) -> Iterator[Links]:
    with ExitStack() as stack:
        delays = {"ap-northeast": 90, "eu-west": 30, "us-east": 0}
        yield {region: stack.enter_context(Link(cluster.resp_port(region), ms)) for region, ms in delays.items()}


def connect(links: Links, *options: str) -> Shell:
    client = Shell([link.port for link in links.values()], *options)
    wait_until(lambda: client.uses("us-east"), "the client uses the nearest region")
    return client


def test_commands_pipelines_and_transactions_run_where_their_table_is(cluster: Cluster, links: Links) -> None:
    cluster.create_table("eu", "--placement", "eu-west")
    with connect(links) as client:
        assert [client("SET a 1"), client("INCR a ; GET a"), client("INCR a & INCR a")] == ["OK", "2,2", "3,4"]
        assert client("LPOP a").startswith("error WRONGTYPE") and client("INCR a & NOSUCH").startswith("error")
        assert all("shared connection" in client(line) for line in ("WATCH a", "SELECT 1", "SUBSCRIBE news"))
        assert [client("SET eu:1 x"), client("GET eu:1"), client("GET a")] == ["OK", "x", "4"]
        assert (client.region, client.sessions_lost, cluster.redis("eu-west").get("eu:1")) == ("us-east", 0, "x")
        # The server closes the client's connections.
        cluster.redis("us-east").client_kill_filter(_type="normal")
        assert client("GET a") == "4"


def test_the_session_follows_a_failover_and_a_failback(cluster: Cluster, links: Links) -> None:
    # Without the token, the first read in eu-west would come well before the write.
    cluster.cli("table", "alter", "default", "--wait-ms", "5000")
    cluster.fault("slow", "us-east", "eu-west", "--rtt-ms", "3000")
    cluster.fault("slow", "us-east", "ap-northeast", "--rtt-ms", "3000")
    with Shell([links["eu-west"].port, links["us-east"].port], "--strict") as client:
        wait_until(lambda: client.uses("us-east"), "the client uses the nearest region")
        assert client("SET cart book") == "OK"
        links["us-east"].cut()
        assert (client("GET cart"), client.region, client.sessions_lost) == ("book", "eu-west", 0)
        cluster.fault("heal")
        links["us-east"].heal()

        def has_returned() -> bool:
            count = client("INCR n")
            assert client("GET n") == count
            return client.region == "us-east"

        wait_until(has_returned, "the client returns", timeout_s=60)
        assert client.sessions_lost == 0


@pytest.mark.short
def test_a_write_in_doubt_is_repeated_only_with_an_id(cluster: Cluster, links: Links) -> None:
    cluster.create_table("orders", "--home", "eu-west")
    with connect(links) as client, connect(links) as other:
        wait_until(lambda: client("INCR orders:n") == "1", "the table takes writes")
        assert other("INCR plain") == "1"
        links["us-east"].cut()
        client.send("INCR orders:n")
        other.send("INCR plain")
        assert (client.reply(), client.region) == ("2", "eu-west")
        assert other.reply().startswith("error UNKNOWN")
        # The first copies of both writes arrive only now.
        links["us-east"].heal()
        wait_until(lambda: client.uses("us-east"), "the client returns")
        cluster.wait_converged()
        assert cluster.redis("eu-west").mget("orders:n", "plain") == ["2", "2"]


def test_writes_that_died_with_their_region_are_reported(cluster: Cluster, links: Links) -> None:
    with connect(links) as client, connect(links, "--strict") as strict:
        # The clients reach no other region, so they cannot leave the isolated one before they have written.
        others = [links["eu-west"], links["ap-northeast"]]
        for link in others:
            link.cut()
        cluster.fault("cut", "us-east")
        assert client("SET lost 1") == strict("SET lost 2") == "OK" and client.region == strict.region == "us-east"
        cluster.fault("kill", "us-east")
        others[0].heal()
        assert (client("GET lost"), client("INCR n"), client.region, client.sessions_lost) == ("nil", "1", "eu-west", 1)
        assert strict("GET lost").startswith("error BEHIND") and strict("INCR n").startswith("error BEHIND")


def test_the_client_leaves_a_drained_and_an_isolated_region_without_an_error(cluster: Cluster, links: Links) -> None:
    with connect(links) as client:
        count = 0
        drain = subprocess.Popen([cluster.program, "region", "drain", "us-east", "--at", cluster.url("eu-west")])
        while drain.poll() is None:
            count += 1
            assert client("INCR n") == str(count)
        assert (drain.returncode, client.region, client.sessions_lost) == (0, "eu-west", 0)
        cluster.fault("cut", "eu-west")
        wait_until(lambda: client.uses("ap-northeast"), "the client leaves the isolated region")


def test_connecting_fails_if_no_node_answers() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for urls, message in (([f"redis://127.0.0.1:{closed.getsockname()[1]}"], "refused"), ([], "no node is given")):
            done = subprocess.run([program(), *urls], capture_output=True, text=True, timeout=30, check=False)
            assert done.returncode == 1 and message in done.stderr
