"""Edges with users of their own, named clients, and erasures."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from edges import Edge, Link, Raw
from harness import Cluster, running_cluster, wait_until

US = "us-east"
EDGE_RULES = "+acl|edge +info +client|tracking +client|caching +@read +set"


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("c"), options=("--rtt-scale", "0.1")) as cluster:
        set_user(cluster, "watcher", "+ping")
        wait_until(lambda: cluster.redis(US).info("routing")["format_level"] >= 14, "the cluster has its level")
        yield cluster


@pytest.fixture
def port(shared: Cluster) -> int:
    return shared.resp_port(US)


def set_user(cluster: Cluster, name: str, rules: str) -> None:
    """The password is the name. The node in us-east has the change when this returns."""
    cluster.cli("user", "set", name, f"reset on >{name} {rules}", node=US)


def own_user(cluster: Cluster, directory: Path, rules: str = f"{EDGE_RULES} ~*") -> tuple[str, ...]:
    set_user(cluster, "sydney", rules)
    (directory / "password").write_text("sydney")
    return ("--user", "sydney", "--password-file", str(directory / "password"))


def start(port: int, *options: str) -> Edge:
    return Edge([port], *options, username="watcher", password="watcher")


def sign_in(edge: Edge, name: str) -> Raw:
    client = Raw(edge.port, protocol=2)
    assert client(f"HELLO 3 AUTH {name} {name}")["proto"] == 3
    return client


def source(client: Raw, line: str) -> tuple[Any, str | None]:
    """A reply, and `hit`, `miss` or `queue`; `None` if the edge forwarded the command."""
    return client(line), client("RECEIPT LAST").get("cache")


def wait_cached(client: Raw, key: str) -> None:
    wait_until(lambda: source(client, f"GET {key}")[1] == "hit", f"the edge caches {key}")


def is_cut_off(client: Raw) -> bool:
    return "upstream_connected:0" in client("INFO edge")


def is_closed(client: Raw, line: str) -> bool:
    try:
        client(line)
    except ConnectionError:
        return True
    return False


@pytest.mark.short
def test_users_share_the_cache_within_their_rights_and_lose_it_with_them(shared: Cluster, port: int, tmp_path: Path) -> None:
    shared.redis(US).mset({"open:1": "lamp", "open:2": "desk", "secret:1": "salary", "far:1": "x"})
    set_user(shared, "ann", "+@read ~open:* ~secret:* ~far:*")
    set_user(shared, "bob", "+get ~open:* ~db1:*")
    options = own_user(shared, tmp_path, f"{EDGE_RULES} ~open:* ~secret:* ~db1:*")
    with start(port, *options, "--ttl", "1h") as edge:
        ann, bob, stranger = sign_in(edge, "ann"), sign_in(edge, "bob"), Raw(edge.port, protocol=2)
        for client, key in ((ann, "open:1"), (ann, "secret:1"), (bob, "open:2"), (bob, "db1:a")):
            wait_cached(client, key)
        assert source(bob, "GET open:1") == ("lamp", "hit")
        assert ann("STRLEN open:1") == 4 and ann("MGET open:1 secret:1") == ["lamp", "salary"]
        for line in ("GET secret:1", "STRLEN open:1", "MGET open:1 secret:1"):
            assert bob(line).startswith("-NOPERM User bob"), line
        assert [source(ann, "GET far:1") for _ in range(2)] == [("x", None)] * 2, "the edge's user may not read it"
        assert stranger("GET open:1").startswith("-NOAUTH")
        for line in ("AUTH sydney", "AUTH default sydney", "AUTH ann wrong"):
            assert stranger(line).startswith("-WRONGPASS"), line
        assert bob("SELECT 1").startswith("-NOPERM") and bob("GET open:1") == "lamp"
        set_user(shared, "cy", "+select +get ~open:* ~db1:*")
        cy = sign_in(edge, "cy")
        assert [cy(line) for line in ("SELECT 1", "GET open:1", "SELECT 0", "GET open:1")] == ["OK", None, "OK", "lamp"]

        set_user(shared, "ann", "+@read ~open:*")
        wait_until(lambda: ann("GET secret:1").startswith("-NOPERM"), "the narrowed user loses the cached key")
        wait_cached(ann, "open:1")
        shared.cli("user", "set", "ann", "off", node=US)
        wait_until(lambda: is_closed(ann, "GET open:1"), "the disabled user loses its connection")


def test_a_cut_off_edge_stops_serving_users_and_does_not_mistake_a_new_user_for_an_old_one(
    shared: Cluster, port: int, tmp_path: Path
) -> None:
    shared.redis(US).set("cut:1", "kept")
    set_user(shared, "cy", "+get ~cut:*")
    options = (*own_user(shared, tmp_path), "--serve-stale")
    with (
        Link(port) as link,
        start(link.port, *options) as edge,
        start(link.port, *options, "--permissions-max-age", "1h") as patient,
    ):
        client, patient_client = clients = [sign_in(edge, "cy"), sign_in(patient, "cy")]
        for each in clients:
            wait_cached(each, "cut:1")
        link.cut()
        wait_until(lambda: all(map(is_cut_off, clients)), "the edges give up")
        wait_until(lambda: client("GET cut:1").startswith("-UNAVAILABLE"), "the permissions are too old")
        assert source(patient_client, "GET cut:1") == ("kept", "hit")
        assert Raw(edge.port, protocol=2)("AUTH cy cy").startswith("-UNAVAILABLE")
        shared.redis(US).acl_deluser("cy")
        shared.cli("user", "set", "cy", "on >another +get ~cut:*", node=US)
        link.heal()
        wait_until(lambda: not is_cut_off(patient_client), "the edge reconnects")
        assert is_closed(patient_client, "GET cut:1")


def test_queued_writes_keep_their_users_rights_and_names(shared: Cluster, port: int, tmp_path: Path) -> None:
    region = shared.redis(US)
    shared.cli("audit", "enable", "--keys", "on")
    shared.create_table("visits", "--placement", "us-east,eu-west")
    for name in ("dan", "eve"):
        set_user(shared, name, f"+get +set ~visits:{name}*")
    options = ("--counts-as", US, "--write-behind", "visits:*", "--data", str(tmp_path / "queue"))
    with Link(port) as link, start(link.port, *own_user(shared, tmp_path), *options) as edge:
        dan, eve = sign_in(edge, "dan"), sign_in(edge, "eve")
        for client, name in ((dan, "dan"), (eve, "eve")):
            wait_until(lambda it=client, name=name: source(it, f"SET visits:{name} 1") == ("OK", "queue"), "it queues")
        assert dan("SET visits:eve 2").startswith("-NOPERM")
        assert [source(dan, "GET visits:dan") for _ in range(2)] == [("1", None)] * 2, "audited reads are forwarded"
        wait_until(lambda: edge.info()["write_behind_writes"] == 0, "the queue is sent")
        link.cut()
        wait_until(lambda: is_cut_off(dan) and is_cut_off(eve), "the edge gives up")
        assert [eve("SET visits:eve:late 3"), dan("SET visits:dan:late 3")] == ["OK", "OK"]
        assert dan("GET visits:eve:late").startswith("-UNAVAILABLE")
        edge.kill()
        set_user(shared, "eve", "+get ~visits:*")
        edge.start()
        link.heal()
        wait_until(lambda: region.get("visits:dan:late") == "3", "the allowed write arrives")
        wait_until(lambda: edge.info()["write_behind_dropped"] == 1, "the revoked user's write is dropped")
        assert region.get("visits:eve:late") is None

    def users_of(key: str) -> set[str]:
        return {json.loads(line)["user"] for line in shared.cli("audit", "log", "--key", key, node=US).splitlines()}

    # This test has read the keys as the default user.
    wait_until(lambda: users_of("visits:dan:late") - {"default"} == {"dan"}, "the audit log names the writer", 90)
    wait_until(lambda: users_of("visits:eve:late") - {"default"} == {"eve"}, "the audit log names the refused user", 90)


def test_only_an_edge_may_write_in_other_users_names(shared: Cluster, port: int, tmp_path: Path) -> None:
    set_user(shared, "fay", "+@all ~mine:*")
    client = Raw(port)
    assert client("AUTH fay fay") == "OK"
    for line in ("WITH EDGE default 0 SET mine:1 x", "ACL EDGE default"):
        assert "+acl|edge" in client(line), line
    set_user(shared, "fay", "+@all ~mine:* +acl|edge")
    assert client("WITH EDGE default 0 SET other:1 x").startswith("-NOPERM User fay")
    assert client("WITH EDGE default 0 SET mine:1 x") == "OK" and client("ACL WHOAMI") == "fay"

    for missing in ("+acl|edge", "+info", "+client|tracking"):
        options = own_user(shared, tmp_path, EDGE_RULES.replace(f"{missing} ", ""))
        command = [os.environ["LIGHTCONE"], "edge", "--of", f"redis://127.0.0.1:{port}", "--listen", "127.0.0.1:0"]
        done = subprocess.run([*command, *options], capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 1 and f"'{missing[1:]}'" in done.stderr, done.stderr


def test_an_edge_works_without_the_default_user_and_a_refused_edge_serves_nothing(
    shared: Cluster, port: int, tmp_path: Path
) -> None:
    shared.redis(US).set("last:1", "x")
    set_user(shared, "gil", "+get ~last:*")
    with Edge([port], "--serve-stale") as plain:
        client = Raw(plain.port)
        wait_cached(client, "last:1")
        edge_user = own_user(shared, tmp_path)
        shared.cli("user", "set", "default", "off", node=US)
        try:
            wait_until(lambda: client("GET last:1").startswith("-UNAVAILABLE"), "the disabled default user loses the cache")
            with start(port, *edge_user) as edge:
                wait_cached(sign_in(edge, "gil"), "last:1")
        finally:
            shared.cli("user", "set", "default", "on", "--token-file", str(shared.token_file(US)), node=US)


def test_an_erased_key_leaves_the_cache_the_queue_and_the_disk(shared: Cluster, port: int, tmp_path: Path) -> None:
    region, queue = shared.redis(US), tmp_path / "queue"
    region.set("person:cached", "Cnry1")

    def files_have_canary() -> bool:
        return any(b"Cnry" in file.read_bytes() for file in queue.iterdir())

    with Link(port) as link, Edge([link.port], "--ttl", "1h", "--write-behind", "person:*", "--data", str(queue)) as edge:
        client = Raw(edge.port)
        wait_cached(client, "person:cached")
        assert source(client, "SET person:sent Cnry2") == ("OK", "queue") and files_have_canary()
        wait_until(lambda: region.get("person:sent"), "the write arrives")
        shared.cli("erase", "person:cached", "person:sent")
        wait_until(lambda: client("GET person:cached") is None, "the edge drops the cached key")
        wait_until(lambda: not files_have_canary(), "the sent write leaves the disk")

        # The edge has not noticed the cut, so the link holds these writes until the erasure is over.
        link.cut()
        assert [client("SET person:queued Cnry3"), client("SET person:other kept")] == ["OK", "OK"]
        shared.cli("erase", "person:queued")
        link.heal()
        wait_until(lambda: edge.info()["write_behind_writes"] == 0, "the queue is sent")
        assert region.mget("person:queued", "person:other") == [None, "kept"]
        assert edge.info()["write_behind_erased"] == 1 and client("GET person:queued") is None
        wait_until(lambda: not files_have_canary(), "the dropped write leaves the disk")
        wait_until(lambda: client("SET person:queued new") and region.get("person:queued") == "new", "a later write counts")
