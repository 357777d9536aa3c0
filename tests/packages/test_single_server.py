"""The image without a configuration."""

import socket
from pathlib import Path

import pytest
import redis
from containers import Container, Mount, Runtime, sql, tls_client
from harness import wait_until

VOLUME = "/var/lib/lightcone"
PASSWORD = "hunter2"


def run(runtime: Runtime, environment: dict[str, str]) -> Container:
    return runtime.run("db", environment, [Mount(runtime.volume("db", VOLUME), VOLUME)])


def run_until_ready(runtime: Runtime, environment: dict[str, str]) -> Container:
    container = run(runtime, environment)
    wait_until(lambda: "Lightcone is ready" in container.log() or container.process.poll() is not None, "it starts")
    assert container.process.poll() is None, container.log()
    return container


def test_a_single_server_gets_a_password_and_then_creates_a_cluster(runtime: Runtime) -> None:
    node: Path = runtime.volume("db", VOLUME) / "node"
    container = run_until_ready(runtime, {})
    assert redis.Redis("127.0.0.1", 6379).set("greeting", "hello")
    sql(5432, PASSWORD, "CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (7)")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.2", 6379))
    assert container.stop() == 0

    container = run_until_ready(runtime, {"LIGHTCONE_PASSWORD": PASSWORD})
    socket.create_connection(("127.0.0.2", 6379)).close()
    assert tls_client(6379, node).get("greeting") == "hello" and sql(5432, PASSWORD, "TABLE notes") == [(7,)]
    assert container.stop() == 0 and PASSWORD not in container.log()

    runtime.resolve(["db1"])
    cluster = {"LIGHTCONE_REGION": "local", "LIGHTCONE_LINK_ADDRESS": "db1:7379", "LIGHTCONE_SQL_PORT": "5433"}
    container = run(runtime, {**cluster, "LIGHTCONE_AT": "https://db1:8379"})
    wait_until(lambda: container.exec("lightcone", "region", "invite", "oslo").returncode == 0, "it invites a node")
    assert tls_client(6379, node).get("greeting") == "hello" and sql(5433, PASSWORD, "TABLE notes") == [(7,)]


def test_an_incomplete_cluster_configuration_does_not_start_a_single_server(runtime: Runtime) -> None:
    container = run(runtime, {"LIGHTCONE_REGION": "oslo", "LIGHTCONE_JOIN": "https://localhost:8379"})
    assert container.process.wait(timeout=30) == 2
    assert "set LIGHTCONE_LINK_ADDRESS" in container.log()
    assert not list(runtime.volume("db", VOLUME).iterdir())
