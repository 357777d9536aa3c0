"""A fourth region joins and is removed. A server that claims to be another node takes no writes."""

import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis
from harness import Cluster, Node, wait_converged, wait_until
from harness.clients import Session, call, wait_reply
from harness.ports import port_block
from latencies import TABLES
from operations import EU, REGIONS, US, show

FOURTH = "sa-east"


@pytest.fixture
def port() -> Iterator[int]:
    with port_block() as first:
        yield first


@dataclass
class Invitation:
    """Stands in for the inviting node, so that a test chooses the token."""

    url: str
    token: str

    def invite(self, _region: str) -> str:
        return self.token


class Joining(Node):
    def create_files(self, *arguments: str) -> None:
        self.joined = subprocess.run([self.program, *arguments], capture_output=True, text=True, timeout=60, check=False)


def test_a_region_joins_with_a_token_that_works_once_and_is_removed(cluster: Cluster, tmp_path: Path, port: int) -> None:
    def join(name: str, token: str) -> Joining:
        return Joining(cluster.program, tmp_path / name, port, FOURTH, Invitation(cluster.url(US), token))

    for table in "geode", "orders", "sure":
        cluster.create_table(table, *TABLES[table])
        call(cluster, US, "SET", f"{table}:early", "1")
    cluster.create_table("narrow", "--placement", f"{US},{EU}")
    token = cluster.json("region", "invite", FOURTH)["token"]
    fourth = join("fourth", token)
    assert fourth.joined.returncode == 0, fourth.joined.stderr
    again, forged = join("again", token), join("forged", token[:-1] + ("0" if token[-1] != "0" else "1"))
    assert "used" in again.joined.stderr
    for refused in again, forged:
        assert refused.joined.returncode != 0 and not refused.directory.exists()
    with ExitStack() as stack:
        stack.callback(fourth.stop)
        fourth.start()
        assert_takes_part(cluster, fourth)
        cluster.cli("region", "remove", FOURTH, node=EU)
        wait_members(cluster, REGIONS)
        wait_until(lambda: refusal(fourth, "SET", "geode:removed", "1").startswith("UNAVAILABLE "), "it refuses writes")
        assert copies_of_a_write(cluster) == 3
        for region in REGIONS:
            call(cluster, region, "SET", f"orders:{region}", "after")


def assert_takes_part(cluster: Cluster, fourth: Node) -> None:
    def state() -> dict:
        return fourth.http("GET", "/status")[1]

    wait_members(cluster, [*REGIONS, FOURTH])
    wait_until(lambda: FOURTH in fourth.run("region", "list", "--json").stdout, "it lists itself")
    wait_until(lambda: FOURTH in state()["control_plane"]["voters"], "it knows of its vote")
    wait_converged(cluster)
    wait_until(lambda: state()["applied"] == cluster.status(US)["applied"], "it has all writes")
    wait_until(lambda: fourth.redis().mget("geode:early", "orders:early", "sure:early") == ["1"] * 3, "it has all records")
    listings = [fourth.http("GET", "/v1/tables"), *(cluster.http("GET", "/v1/tables", node=region) for region in REGIONS)]
    versions = [{table["name"]: table["version"] for table in body["tables"]} for _, body in listings]
    assert versions == [versions[0]] * 4
    assert refusal(fourth, "GET", "narrow:x").startswith("ELSEWHERE ")
    # Its tables and its vote arrive a moment before the confirmation that its id is its own.
    wait_until(lambda: fourth.redis().set("geode:fourth", "1"), "it takes writes")
    wait_reply(cluster, REGIONS, "1", "GET", "geode:fourth")
    assert copies_of_a_write(cluster) == 4
    shown = show(cluster, US, "orders")["explanation"]
    assert shown["regions"] == 4 and shown["overlap"] == (shown["write_acks"] + shown["read_answers"] > 4)
    assert shown["overlap"] or shown["warnings"]


def wait_members(cluster: Cluster, members: list[str]) -> None:
    def agrees(region: str) -> bool:
        listed = [each["name"] for each in cluster.json("region", "list", node=region)["regions"]]
        return sorted(listed) == sorted(cluster.status(region)["control_plane"]["voters"]) == sorted(members)

    wait_until(lambda: all(map(agrees, REGIONS)), f"{members} are the regions and the voters")


def copies_of_a_write(cluster: Cluster) -> int:
    with Session(cluster, US) as session:
        session.call("SET", "sure:joined", "1")
        return session.receipt()["held-by"]


def refusal(node: Node, *words: str) -> str:
    """The command's error, or nothing if it succeeds."""
    with node.redis() as client:
        try:
            client.execute_command(*words)
        except redis.ResponseError as error:
            return str(error)
    return ""


class Copy(Node):
    """A node with the configuration of EU, other ports, no data, and the certificate of any region."""

    def __init__(self, cluster: Cluster, directory: Path, port: int, certificate_of: str) -> None:
        super().__init__(cluster.program, directory, port, EU)
        text = re.sub(r"\[sql\]\nlisten = .*\n", "", (cluster.directory(EU) / "node.toml").read_text())
        for offset, section in enumerate(("resp", "http", "link")):
            text = re.sub(rf'(\[{section}\]\nlisten = "127\.0\.0\.1:)\d+', rf"\g<1>{port + offset}", text)
        for file in "node.pem", "node.key":
            text = text.replace(f'"{file}"', f'"{cluster.directory(certificate_of) / file}"')
        self.config.write_text(text.replace('"../', f'"{cluster.data}/'))

    def create_files(self, *_: str) -> None:
        self.directory.mkdir()


def test_a_server_with_the_certificate_of_another_region_does_not_start(cluster: Cluster, tmp_path: Path, port: int) -> None:
    command = [cluster.program, "server", "--config", Copy(cluster, tmp_path / "copy", port, certificate_of=US).config]
    done = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    last_line = done.stderr.strip().splitlines()[-1]
    assert done.returncode != 0 and "certificate" in last_line and US in last_line


def test_a_second_process_with_the_id_of_a_running_node_takes_no_writes(cluster: Cluster, tmp_path: Path, port: int) -> None:
    cluster.create_table("geode", *TABLES["geode"])
    call(cluster, EU, "SET", "geode:true", "1")
    wait_converged(cluster)
    second = Copy(cluster, tmp_path / "copy", port, certificate_of=EU)
    with ExitStack() as stack:
        stack.callback(second.stop)
        second.start(healthy=False)
        # Long enough for the second process to reach the other regions.
        deadline = time.monotonic() + 4
        while time.monotonic() < deadline:
            assert refusal(second, "SET", "geode:usurped", "1")
            time.sleep(0.01)
        call(cluster, EU, "SET", "geode:true", "2")
    call(cluster, EU, "SET", "geode:true", "3")
    wait_reply(cluster, REGIONS, "3", "GET", "geode:true")
    wait_converged(cluster)
