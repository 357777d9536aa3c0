"""Sources for `lightcone import`, and the running command."""

import json
import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, Self

import pytest
from databases import PROGRAMS, Database, Postgresql, postgresql_directory
from harness import wait_until
from harness.ports import port_block

# It owns the source's database, but is no superuser, and signs in with SCRAM.
OWNER, PASSWORD = "shopkeeper", "sesame-4711"
LOGICAL = ("wal_level=logical", "jit=off")
LEFTOVERS = "SELECT slot_name::text FROM pg_replication_slots WHERE database = current_database() UNION SELECT pubname FROM pg_publication"
SMALL = "CREATE TABLE t (id serial PRIMARY KEY, n int); CREATE TABLE log (n int); INSERT INTO t (n) VALUES (1), (2)"


def programs_of(version: str) -> Path:
    """`cargo xtask sql` installs the newest PostgreSQL of conda-forge, and sets the variable."""
    return PROGRAMS if version == "15" else Path(os.environ["POSTGRESQL_NEWEST"])


@contextmanager
def source_server(programs: Path = PROGRAMS, *settings: str) -> Iterator[Postgresql]:
    with port_block() as port, postgresql_directory(port, programs) as server:
        server.create()
        rules = server.directory / "pg_hba.conf"
        rules.write_text(f"host all {OWNER} all scram-sha-256\n{rules.read_text()}")
        with server.start(*LOGICAL, *settings).connect() as connection:
            connection.execute(f"CREATE USER {OWNER} REPLICATION PASSWORD '{PASSWORD}'")
        yield server


def create_source(server: Postgresql, name: str, options: str = "") -> Database:
    """An empty database, to which its owner connects."""
    with Database(server.port).connect() as connection:
        connection.execute(f'CREATE DATABASE "{name}" OWNER {OWNER} TEMPLATE template0 {options}')
    return Database(server.port, name, OWNER, PASSWORD)


@pytest.fixture(scope="module")
def servers() -> Iterator:
    """Starts each version once."""
    with ExitStack() as stack:
        yield cache(lambda version: stack.enter_context(source_server(programs_of(version), "fsync=off", "max_replication_slots=40")))


@pytest.fixture
def server(servers, request) -> Postgresql:
    return servers(getattr(request, "param", "15"))


@pytest.fixture
def source(server, database_name) -> Database:
    return create_source(server, database_name)


@pytest.fixture
def target(lightcone, database_name) -> Database:
    """A database that does not exist yet."""
    return replace(lightcone, name=database_name)


def leftovers(source: Database) -> list:
    with source.connect() as connection:
        return connection.execute(LEFTOVERS).fetchall()


def url_of(*databases: Database) -> str:
    """A URL with the hosts of all."""
    return databases[0].url.replace(f"127.0.0.1:{databases[0].port}", ",".join(f"127.0.0.1:{it.port}" for it in databases))


class Import:
    """`lightcone import --json`, which is killed at the end of a `with` block."""

    def __init__(self, source: Database | str, target: Database | str | None, *options: str, program: Path | None = None) -> None:
        urls = [(flag, getattr(it, "url", it)) for flag, it in (("--from", source), ("--to", target)) if it]
        command = [program or os.environ["LIGHTCONE"], "import", "--json", *(word for pair in urls for word in pair), *options]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.output: list[str] = []
        self.reader = threading.Thread(target=lambda: [self.output.append(line) for line in self.process.stdout])
        self.reader.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()
        assert PASSWORD not in self.text

    @property
    def text(self) -> str:
        return "".join(self.output)

    @property
    def lines(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.output if line.startswith("{")]

    def wait_for(self, what: str, condition, timeout_s: float = 300) -> dict[str, Any]:
        """Waits for a new line of progress."""
        known = len(self.lines)

        def found() -> dict[str, Any] | None:
            is_running = self.reader.is_alive()
            line = next((line for line in self.lines[known:] if "ready" in line and condition(line)), None)
            assert line or is_running, self.text
            return line

        try:
            return wait_until(found, what, timeout_s)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.text[-3000:]}") from None

    def wait_ready(self) -> None:
        self.wait_for("the import is ready for the cut-over", lambda line: line["ready"])

    def result(self, status: int = 0) -> dict[str, Any]:
        """Waits for the end, and returns the last line."""
        with self:
            self.reader.join(600)
            assert self.process.wait(10) == status, self.text[-6000:]
            return self.lines[-1]

    def error(self) -> str:
        return self.result(1)["errors"][0]

    def cut_over(self, status: int = 0) -> dict[str, Any]:
        self.wait_ready()
        self.process.send_signal(signal.SIGTERM)
        return self.result(status)
