"""A server of PostgreSQL's protocol on loopback, and a real PostgreSQL to compare Lightcone with."""

import os
import shutil
import subprocess
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psycopg

# `cargo xtask check sql` installs PostgreSQL 15, and sets the variable.
PROGRAMS = Path(os.environ.get("LIGHTCONE_POSTGRESQL", "/usr/lib/postgresql/15/bin"))
# PostgreSQL refuses to run as root, and pytest's directories are closed to other users.
SERVER_USER = "nobody" if os.geteuid() == 0 else None
QUICK = ("fsync=off", "jit=off")


@dataclass(frozen=True)
class Database:
    port: int
    name: str = "postgres"
    user: str = "default"
    password: str = ""

    @property
    def url(self) -> str:
        return f"postgresql://{self.user}{self.password and ':'}{self.password}@127.0.0.1:{self.port}/{self.name}"

    def connect(self, **options: Any) -> psycopg.Connection:
        return psycopg.connect(self.url, **{"autocommit": True, "connect_timeout": 30, **options})

    def run(self, program: str, *arguments: str) -> str:
        """Runs psql or pgbench, which must succeed. Returns its output."""
        return self.run_client(PROGRAMS / program, *arguments, self.url)

    def run_client(self, *command: str | Path, cwd: Path | None = None, **variables: str) -> str:
        """Runs a program that finds this database in libpq's environment variables, and must succeed."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        environment |= {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGUSER": self.user, "PGDATABASE": self.name}
        environment |= {"PGPASSWORD": self.password} if self.password else {}
        done = subprocess.run(command, cwd=cwd, env=environment | variables, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def create(self, name: str) -> "Database":
        """Creates another database on this server."""
        with self.connect() as connection:
            connection.execute(f'CREATE DATABASE "{name}"')
        return replace(self, name=name)

    def alter(self, action: str) -> None:
        """Runs `ALTER DATABASE` on this database."""
        with self.connect() as connection:
            connection.execute(f'ALTER DATABASE "{self.name}" {action}')

    @contextmanager
    def temporary(self, name: str) -> Iterator["Database"]:
        database = self.create(name)
        try:
            yield database
        finally:
            with self.connect() as connection:
                connection.execute(f'DROP DATABASE "{name}" WITH (FORCE)')


def unique_name() -> str:
    return f"test_{uuid.uuid4().hex[:12]}"


@dataclass(frozen=True)
class Postgresql:
    """The files and the process of a PostgreSQL server."""

    directory: Path
    port: int
    programs: Path

    def run(self, program: str, *arguments: str) -> None:
        command = [self.programs / program, "-D", self.directory, *arguments]
        subprocess.run(command, user=SERVER_USER, cwd=self.directory, stdout=subprocess.DEVNULL, check=True)

    def create(self) -> None:
        """It gets Lightcone's locale and superuser."""
        self.run("initdb", "-E", "UTF8", "--locale=C", "--lc-ctype=C.UTF-8", "-A", "trust", "-U", "default", "--no-sync")

    def start(self, *settings: str) -> Database:
        options = "".join(f" -c {setting}" for setting in ("timezone=UTC", *settings))
        self.run("pg_ctl", "start", "-l", "log", "-o", f"-p {self.port} -h 127.0.0.1 -k {self.directory}{options}")
        return Database(self.port)

    def crash(self) -> None:
        if (self.directory / "postmaster.pid").exists():
            self.run("pg_ctl", "stop", "-m", "immediate")


@contextmanager
def postgresql_directory(port: int, programs: Path = PROGRAMS) -> Iterator[Postgresql]:
    """An empty directory for a server, which is stopped afterwards."""
    with tempfile.TemporaryDirectory(prefix="lightcone-postgresql-") as directory:
        if SERVER_USER:
            shutil.chown(directory, SERVER_USER)
        server = Postgresql(Path(directory), port, programs)
        try:
            yield server
        finally:
            server.crash()


@contextmanager
def running_postgresql(port: int, is_durable: bool = False) -> Iterator[Database]:
    """A new PostgreSQL with Lightcone's locale, time zone and superuser."""
    with postgresql_directory(port) as server:
        server.create()
        yield server.start(*(() if is_durable else QUICK))
