"""One node of the cluster under test."""

import json
import subprocess
import tomllib
from pathlib import Path
from typing import Any

from harness import Node
from shell import Shell


class Server(Node):
    def __init__(self, shell: Shell, program: Path, directory: Path, port: int, region: str, **options: Any) -> None:
        self.shell, self.name, self.region, self.shard = shell, directory.name, region, 0
        # The active fault, such as "killed". Clients avoid a node that has one.
        self.fault: str | None = None
        self.sql_port, self.address = port + 3, f"127.0.0.1:{port + 2}"
        super().__init__(program, directory, port, region, **options)
        self.id = tomllib.loads(self.config.read_text()).get("node_id")
        self.config.write_text(f"emulation_allowed = true\n{self.config.read_text()}")

    def __repr__(self) -> str:
        return self.name

    def serve_sql(self) -> None:
        """The previous release has no option `--sql`, and a former single server has the section already."""
        if "sql" not in tomllib.loads(self.config.read_text()):
            self.configure(f'[sql]\nlisten = "127.0.0.1:{self.sql_port}"')

    def create_files(self, *arguments: str) -> None:
        self.shell.must(self.program, *arguments)

    def invite(self, region: str, *options: str) -> str:
        return json.loads(self.cli("region", "invite", region, "--json", *options))["token"]

    def cli(self, *arguments: object, is_noted: bool = True) -> str:
        """Sends an operator's command to this node, until it succeeds."""
        return self.shell.must(self.program, *arguments, "--at", self.url, is_noted=is_noted)

    def local_cli(self, *arguments: object, is_noted: bool = True) -> str:
        """Like `cli`, for a command that works on this node's files."""
        return self.shell.must(self.program, *arguments, "--config", self.config, is_noted=is_noted)

    def get(self, path: str) -> Any:
        status, body = self.http("GET", path)
        if status != 200:
            raise OSError(f"{self} answers GET {path} with {status}: {body}")
        return body

    def tables(self) -> dict[str, Any]:
        return {table["name"]: table for table in self.get("/v1/tables")["tables"]}

    @property
    def has_ca_key(self) -> bool:
        return (self.directory / "authority.key").exists()

    def start(self, healthy: bool = False, options: tuple[str, ...] = ()) -> None:
        self.shell.note(" ".join([f"lightcone server --config {self.config}", *options, "&"]))
        super().start(healthy, options)

    def stand_by(self) -> None:
        """Starts a spare."""
        self.shell.note(f"lightcone server --config {self.config} &")
        with self.log.open("a") as log:
            self.process = subprocess.Popen([self.program, "server", "--config", self.config], stderr=log, env=self.environment)

    def restart(self, program: Path | None = None) -> None:
        self.shell.note(f"# SIGTERM to {self}" + (", and replace its program" if program else ""))
        self.stop()
        self.program = program or self.program
        self.start(healthy=True)

    def kill(self) -> None:
        if self.process:
            self.shell.note(f"# SIGKILL to {self}")
            self.process.kill()
            self.process.wait()
            self.process = None
