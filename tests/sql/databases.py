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


@dataclass(frozen=True)
class Database:
    port: int
    name: str = "postgres"
    user: str = "default"

    @property
    def url(self) -> str:
        return f"postgresql://{self.user}@127.0.0.1:{self.port}/{self.name}"

    def connect(self, **options: Any) -> psycopg.Connection:
        return psycopg.connect(self.url, **{"autocommit": True, "connect_timeout": 30, **options})

    def run(self, program: str, *arguments: str) -> str:
        """Runs psql or pgbench, which must succeed. Returns its output."""
        return self.run_client(PROGRAMS / program, *arguments, self.url)

    def run_client(self, *command: str | Path, cwd: Path | None = None, **variables: str) -> str:
        """Runs a program that finds this database in libpq's environment variables, and must succeed."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        environment |= {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGUSER": self.user, "PGDATABASE": self.name}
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


@contextmanager
def running_postgresql(port: int, is_durable: bool = False) -> Iterator[Database]:
    """A new PostgreSQL with Lightcone's locale, time zone and superuser."""
    # PostgreSQL refuses to run as root, and pytest's directories are closed to other users.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="lightcone-postgresql-") as directory:
        if user:
            shutil.chown(directory, user)

        def run(program: str, *arguments: str) -> None:
            command = [PROGRAMS / program, "-D", directory, *arguments]
            subprocess.run(command, user=user, cwd=directory, stdout=subprocess.DEVNULL, check=True)

        run("initdb", "-E", "UTF8", "--locale=C", "--lc-ctype=C.UTF-8", "-A", "trust", "-U", "default", "--no-sync")
        options = f"-p {port} -h 127.0.0.1 -k {directory} -c timezone=UTC"
        run("pg_ctl", "start", "-l", "log", "-o", options if is_durable else f"{options} -c fsync=off -c jit=off")
        try:
            yield Database(port)
        finally:
            run("pg_ctl", "stop", "-m", "immediate")
