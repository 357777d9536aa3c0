"""Runs the README's examples on three containers. `lightcone fault` belongs to the dev cluster, so this causes the faults itself."""

import json
import os
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

from containers import Container, password_in, tls_client
from harness import wait_until
from manual import readme_examples
from network import Links


@dataclass(frozen=True)
class Node:
    container: Container
    sql_port: int
    resp_port: int


def has_majority_commits(container: Container, table: str) -> bool:
    tables = json.loads(container.exec("lightcone", "table", "list", "--json").stdout)["tables"]
    return any(it["name"] == table and "consensus" in str(it) and not it.get("target") for it in tables)


def has_table(container: Container, table: str) -> bool:
    tables = json.loads(container.exec("lightcone", "table", "list", "--json").stdout)["tables"]
    return any(it["name"] == table for it in tables)


def takes_writes(container: Container) -> bool:
    return '"takes_writes":true' in container.exec("lightcone", "status", "--json").stdout


def wait_for_automatic_failover(nodes: list[Node]) -> None:
    """The dev cluster starts with three regions. Here the last one has only just joined."""
    wait_until(lambda: any("voters={1, 2, 3}" in it.container.log() for it in nodes), "the last node has a vote")
    wait_until(lambda: has_majority_commits(nodes[1].container, "sql@postgres"), "the database fails over by itself")


def wait_for_replication(nodes: list[Node], secrets: Path) -> None:
    clients = {f"visits:written-in-{it.container.name}": tls_client(it.resp_port, secrets) for it in nodes}
    for key, client in clients.items():
        client.set(key, 1)
    wait_until(lambda: all(it.exists(*clients) == len(nodes) for it in clients.values()), "all writes arrive", timeout_s=60)


def client_output(words: list[str], nodes: list[Node], secrets: Path) -> list[str]:
    """Runs `psql` or `redis-cli` with the container's port and credentials."""
    ports = {}
    for number, node in enumerate(nodes, 1):
        ports |= {f"900{number}": str(node.sql_port), f"700{number}": str(node.resp_port)}
    program, *arguments = (ports.get(word, word) for word in words)
    tls = ["--tls", "--cacert", str(secrets / "authority.pem")] if program == "redis-cli" else []
    environment = os.environ | dict.fromkeys(("PGPASSWORD", "REDISCLI_AUTH"), password_in(secrets))
    done = subprocess.run([program, *tls, *arguments], env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, f"{shlex.join(words)}\n{done.stdout}{done.stderr}"
    return done.stdout.splitlines()


def run_readme_examples(nodes: list[Node], secrets: Path) -> None:
    """`nodes` are us-east, eu-west and ap-northeast. `secrets` has the CA certificate and the password."""
    containers = {it.container.name: it.container for it in nodes}

    def run(words: list[str]) -> list[str]:
        match words:
            case ["export", _]:
                pass
            case ["lightcone", "table", "create", table, *_]:
                done = nodes[0].container.exec(*words)
                assert done.returncode == 0, done.stderr
                wait_until(lambda: all(has_table(it.container, table) for it in nodes), "every region has the table")
            case ["lightcone", "fault", "kill", region]:
                wait_for_automatic_failover(nodes)
                containers[region].kill()
            case ["lightcone", "fault", "start", region]:
                containers[region].start()
                wait_until(lambda: takes_writes(containers[region]), f"{region} takes writes", timeout_s=60)
            case ["lightcone", "fault", "cut", *_]:
                # The example's cuts add up to all links.
                links.cut()
            case ["lightcone", "fault", "heal"]:
                links.heal()
                wait_for_replication(nodes, secrets)
            case _:
                return client_output(words, nodes, secrets)
        return []

    with Links() as links:
        for commands, expected in readme_examples():
            printed = [line for command in commands.splitlines() for line in run(shlex.split(command))]
            assert printed[-len(expected) :] == expected, printed
