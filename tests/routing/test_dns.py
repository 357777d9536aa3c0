"""GeoDNS on real nodes, queried with dig and through Unbound."""

import socket
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from dig import BERLIN, NEW_YORK, TOKYO, dig
from harness import Cluster, Node, running_cluster, wait_until
from harness.ports import port_block
from servers import Server, declare_service, wait_healthy

SHOP = "shop.lightcone.test"
US, EU, AP = "127.0.2.1", "127.0.2.2", "127.0.2.3"
ENDPOINTS = {"us-east": [f"{US}:443"], "eu-west": [f"{EU}:443", "[::1]:443"], "ap-northeast": [f"{AP}:443"]}


@pytest.fixture(scope="module")
def dns() -> Iterator[int]:
    """The port of the first region's name server."""
    with port_block() as port:
        yield port


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, dns: int) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("dns"), options=["--dns", "--dns-base", str(dns)]) as cluster:
        declare_service(cluster, "shop", dns_name=SHOP, endpoints=ENDPOINTS)
        wait_healthy(cluster, "shop")
        yield cluster


def test_every_name_server_gives_the_nearest_region(cluster: Cluster, dns: int) -> None:
    for port in range(dns, dns + 3):
        for transport in ("+notcp", "+tcp"):
            answers = [dig(port, SHOP, transport, subnet=city).answers for city in (NEW_YORK, BERLIN, TOKYO)]
            assert answers == [[US], [EU], [AP]]
    response = dig(dns, SHOP, subnet="2001:db8:3::/56")
    assert (response.answers, response.ttl_s, response.flags) == ([AP], 10, ["qr", "aa", "rd"])
    assert "CLIENT-SUBNET: 2001:db8:3::/56/56" in response.text
    assert [dig(dns, SHOP, "AAAA", subnet=city).answers for city in (BERLIN, TOKYO)] == [["::1"], []]
    assert dig(dns, f"eu-west.{SHOP}", subnet=TOKYO).answers == [EU]
    assert dig(dns, "lightcone.test", "+noedns").answers == ["127.0.0.1"]
    explained = cluster.json("route", "explain", "shop", "--from", "203.0.113.9")
    assert explained["choices"][0]["region"] == "ap-northeast"


def test_unknown_clients_are_spread_in_the_same_way_by_all_servers(cluster: Cluster, dns: int) -> None:
    first, second = (
        [dig(port, SHOP, subnet=f"10.0.{n}.0/24").answers[0] for n in range(24)] for port in (dns, dns + 2)
    )
    assert first == second and set(first) == {US, EU, AP}
    assert cluster.metric("lightcone_dns_unlocated_total", "us-east") >= 24


def test_the_server_is_only_an_authority(cluster: Cluster, dns: int) -> None:
    foreign = dig(dns, "other.test", "+recurse")
    assert (foreign.status, foreign.flags, foreign.answers) == ("REFUSED", ["qr", "rd"], [])
    assert dig(dns, "nothing.lightcone.test").status == "NXDOMAIN"
    assert dig(dns, "lightcone.test", "+opcode=update").status == "NOTIMP"
    assert "Transfer failed" in dig(dns, "lightcone.test", "AXFR").text
    assert dig(dns, "lightcone.test", "NS").answers == [f"{it}.lightcone.test." for it in sorted(cluster.regions)]


def test_a_service_at_the_apex_leaves_the_name_servers_their_addresses(cluster: Cluster, dns: int) -> None:
    declare_service(cluster, "site", dns_name="lightcone.test", endpoints={"us-east": [f"{US}:443"]})
    try:
        assert dig(dns, "lightcone.test").answers == [US]
        assert [dig(dns, name).answers for name in dig(dns, "lightcone.test", "NS").answers] == [["127.0.0.1"]] * 3
    finally:
        cluster.cli("route", "delete", "site")


def test_the_operators_records_are_served_and_conflicts_are_refused(cluster: Cluster, dns: int) -> None:
    records = [
        (SHOP, "CAA", '0 issue "ca.test"', '0 issue "ca.test"'),
        ("lightcone.test", "MX", "10 Mail.other.test", "10 mail.other.test."),
        ("k._domainkey.lightcone.test", "TXT", "k" * 300, f'"{"k" * 255}" "{"k" * 45}"'),
        ("www.lightcone.test", "CNAME", SHOP, f"{SHOP}."),
    ]
    for name, kind, value, served in records:
        cluster.cli("route", "record", "add", name, kind, value, "--ttl", "1m", node="eu-west")
        wait_until(lambda name=name, kind=kind: dig(dns + 2, name, kind).answers, f"{name} is served")
        response = dig(dns + 2, name, kind)
        assert (response.answers, response.ttl_s) == ([served], 60)
    assert "www.lightcone.test" in cluster.cli("route", "record", "list", node="eu-west")
    for name, why in [
        (SHOP, "name of service"),
        (f"eu-west.{SHOP}", "reserved"),
        ("lightcone.test", "zone's own name"),
        ("www", "outside the zone"),
    ]:
        assert why in cluster.run("route", "record", "add", name, "CNAME", "other.test").stderr
    assert "has a CNAME" in cluster.run("route", "create", "www", "--name", "www.lightcone.test").stderr
    for name, kind, value, _ in records:
        cluster.cli("route", "record", "remove", name, kind, value, node="eu-west")
    wait_until(lambda: dig(dns, "www.lightcone.test").status == "NXDOMAIN", "the records are gone")


def test_a_gateways_user_can_publish_challenges_and_little_else(cluster: Cluster, dns: int) -> None:
    assert cluster.http("PUT", "/v1/users/gate", {"rules": ["on", ">a-long-password-1", "right:gateway"]})[0] < 300
    user, path = {"Authorization": "Bearer gate:a-long-password-1"}, f"/v1/dns/challenges/{SHOP}"
    assert [cluster.http("PUT", f"{path}/{value}", headers=user)[0] for value in ("one", "two", "one")] == [200] * 3
    wait_until(lambda: len(cluster.http("GET", f"{path}/two", headers=user)[1]["serving"]) == 3, "all serve the value")
    assert cluster.http("GET", f"{path}/two")[1]["served"] and not cluster.http("GET", f"{path}/absent")[1]["served"]
    for port in range(dns, dns + 3):
        assert dig(port, f"_acme-challenge.{SHOP}", "TXT").answers == ['"one"', '"two"']
    assert [cluster.http("DELETE", f"{path}/one", headers=user)[0] for _ in range(2)] == [200, 200]
    assert dig(dns, f"_acme-challenge.{SHOP}", "TXT").answers == ['"two"']
    assert cluster.http("PUT", "/v1/dns/challenges/mail.lightcone.test/x", headers=user)[0] == 400
    assert cluster.http("GET", "/v1/routes", headers=user)[0] == 200
    record = {"name": SHOP, "type": "CAA", "value": "0 issue other.test"}
    assert cluster.http("POST", "/v1/dns/records", record, headers=user)[0] == 403
    assert cluster.http("GET", "/status", headers=user)[0] == 403


def test_different_ports_for_one_name_cause_a_warning(cluster: Cluster) -> None:
    endpoints = [f"--endpoint=us-east={US}:443", f"--endpoint=eu-west={EU}:8443"]
    done = cluster.run("route", "create", "ports", "--name", "ports.lightcone.test", *endpoints)
    assert done.returncode == 0 and "DNS answers have no port" in done.stderr


def test_idle_and_malformed_tcp_clients_do_not_lock_resolvers_out(cluster: Cluster, dns: int, stack: ExitStack) -> None:
    for count in range(100):
        stack.enter_context(socket.create_connection(("127.0.0.1", dns))).sendall(b"\xff\xff\x00"[: count % 4])
    assert dig(dns, SHOP, "+tcp", subnet=TOKYO).answers == [AP]


def test_unbound_caches_each_subnet_separately(cluster: Cluster, dns: int, stack: ExitStack, tmp_path: Path) -> None:
    port, config = dns + 10, tmp_path / "unbound.conf"
    config.write_text(f"""
        server:
            interface: 127.0.0.1@{port}
            username: ""
            chroot: ""
            pidfile: ""
            directory: "{tmp_path}"
            use-syslog: no
            module-config: "subnetcache iterator"
            send-client-subnet: 127.0.0.1
            do-not-query-localhost: no
            use-caps-for-id: yes
            local-zone: "." refuse
            local-zone: "test." nodefault
            local-zone: "lightcone.test." transparent
        stub-zone:
            name: "lightcone.test"
            stub-addr: 127.0.0.1@{dns}
    """)
    stack.enter_context(Server(["unbound", "-d", "-c", config], ("127.0.0.1", port), tmp_path / "unbound.log"))
    assert [dig(port, SHOP, subnet=city).answers for city in (BERLIN, TOKYO) * 2] == [[EU], [AP]] * 2


def test_a_damaged_geo_database_is_not_loaded_by_a_running_node(cluster: Cluster, dns: int) -> None:
    file = cluster.data / "sample.mmdb"
    whole = file.read_bytes()
    file.write_bytes(whole[:100])
    try:
        wait_until(lambda: cluster.metric("lightcone_file_not_taken", "us-east") == 1, "the damage is reported")
        assert dig(dns, SHOP, subnet=TOKYO).answers == [AP]
    finally:
        file.write_bytes(whole)
    wait_until(lambda: cluster.metric("lightcone_file_not_taken", "us-east") == 0, "the file is loaded")


@pytest.mark.short
def test_failures_change_the_answers_and_never_break_a_restriction(cluster: Cluster, dns: int) -> None:
    declare_service(cluster, "bank", dns_name="bank.lightcone.test", endpoints=ENDPOINTS, within=["ap-northeast"])
    cluster.fault("kill", "ap-northeast")
    for port in (dns, dns + 1):
        wait_until(lambda port=port: dig(port, SHOP, subnet=TOKYO).answers == [EU], "Tokyo goes to Europe")
        wait_until(lambda port=port: dig(port, SHOP, subnet=NEW_YORK).answers == [US], "the survivors stay healthy")
        assert dig(port, "bank.lightcone.test", subnet=BERLIN).answers == [AP]
    cluster.fault("cut", "us-east")
    wait_until(lambda: dig(dns, SHOP, subnet=BERLIN).answers == [US], "an isolated server names its own region")


def test_invalid_settings_are_refused(node: Node) -> None:
    (node.directory / "damaged.mmdb").write_bytes(b"not a database")
    original, listen = node.config.read_text(), f'listen = "127.0.0.1:{node.port + 100}"'
    for settings, problem in [
        (listen, "requires zone"),
        ('zone = "geo.test"', "requires listen"),
        (f'{listen}\nzone = "geo test"', "not a valid host name"),
        (f'{listen}\nzone = "geo.test"\ngeo_database = "missing.mmdb"', "cannot load the geo database"),
        (f'{listen}\nzone = "geo.test"\ngeo_database = "damaged.mmdb"', "cannot load the geo database"),
    ]:
        node.config.write_text(f"{original}\n[dns]\n{settings}\n")
        for command in (["config", "check"], ["server", "--config"]):
            command = [node.program, *command, node.config]
            done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
            assert done.returncode == 2 and problem in done.stderr, done.stderr


def test_udp_responses_to_one_network_are_limited(node: Node) -> None:
    port = node.port + 100
    node.configure(f'[dns]\nlisten = "127.0.0.1:{port}"\nzone = "geo.test"\nudp_per_second_max = 5')
    node.start()
    wait_until(lambda: dig(port, "geo.test", "+tcp").answers == ["127.0.0.1"], "the node answers for itself")
    truncated = []
    with socket.socket(type=socket.SOCK_DGRAM) as client, suppress(TimeoutError):
        client.settimeout(60)
        for number in range(100):
            query = struct.pack(">6H", number, 0, 1, 0, 0, 0) + b"\x03geo\x04test\x00\x00\x01\x00\x01"
            client.sendto(query, ("127.0.0.1", port))
        while True:
            truncated.append(bool(client.recv(512)[2] & 2))
            if any(truncated):
                client.settimeout(1)
    assert not any(truncated[:5]) and any(truncated) and len(truncated) < 100
    assert dig(port, "geo.test", "+tcp").answers == ["127.0.0.1"]
