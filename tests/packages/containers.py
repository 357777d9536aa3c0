"""Runs the image without a container engine: in a read-only chroot, as the image's user. Containers share the loopback."""

import json
import shlex
import shutil
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import psycopg
import redis


@dataclass(frozen=True)
class Mount:
    source: Path
    target: str
    read_only: bool = False


@dataclass
class Container:
    runtime: "Runtime"
    name: str
    environment: dict[str, str]
    mounts: list[Mount]
    process: subprocess.Popen = field(init=False)

    def start(self) -> None:
        with (self.runtime.directory / f"{self.name}.log").open("w") as log:
            command = self.command(self.runtime.config["Cmd"])
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self) -> int:
        self.process.terminate()
        return self.process.wait(timeout=60)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def log(self) -> str:
        return (self.runtime.directory / f"{self.name}.log").read_text()

    def exec(self, *words: str) -> subprocess.CompletedProcess[str]:
        assert self.process.poll() is None, self.log()
        return subprocess.run(self.command(list(words)), capture_output=True, text=True, timeout=60, check=False)

    def command(self, words: list[str]) -> list[str]:
        root, config = self.runtime.root, self.runtime.config
        steps = [["mount", "--bind", "-o", "ro", root, root], ["mount", "--rbind", "/dev", root / "dev"]]
        steps.append(["mount", "-t", "proc", "proc", root / "proc"])
        for mount in self.mounts:
            steps.append(["mount", "--bind", "-o", "ro" if mount.read_only else "rw", mount.source, f"{root}{mount.target}"])
        variables = [*config["Env"], *(f"{name}={value}" for name, value in self.environment.items())]
        steps.append(["exec", "env", "-i", *variables, shutil.which("chroot"), f"--userspec={config['User']}", root, *words])
        return ["unshare", "-m", "sh", "-c", " && ".join(shlex.join(map(str, step)) for step in steps)]


class Runtime:
    def __init__(self, image: Path, directory: Path) -> None:
        def blob(descriptor: dict[str, str]) -> Path:
            return image / descriptor["digest"].removeprefix("sha256:")

        manifest = json.loads((image / "manifest.json").read_text())
        self.config = json.loads(blob(manifest["config"]).read_text())["config"]
        self.directory, self.root, self.containers = directory, directory / "root", []
        self.root.mkdir()
        for layer in manifest["layers"]:
            subprocess.run(["tar", "--numeric-owner", "-xf", blob(layer), "-C", self.root], check=True)

    def resolve(self, names: list[str]) -> None:
        (self.root / "etc/hosts").write_text("".join(f"127.0.0.1 {name}\n" for name in names))

    def volume(self, name: str, target: str) -> Path:
        """As in Docker, a new volume is a copy of the image's directory, with its owner."""
        path = self.directory / f"volume-{name}"
        if not path.exists():
            subprocess.run(["cp", "-a", f"{self.root}{target}", path], check=True)
        return path

    def run(self, name: str, environment: dict[str, str], mounts: list[Mount]) -> Container:
        container = Container(self, name, environment, mounts)
        container.start()
        self.containers.append(container)
        return container

    def stop_all(self) -> None:
        for container in self.containers:
            container.kill()


def password_in(secrets: Path) -> str:
    return (secrets / "resp.password").read_text().strip()


def tls_client(port: int, secrets: Path) -> redis.Redis:
    """A client with the CA certificate and the password from a directory."""
    tls = {"ssl": True, "ssl_ca_certs": str(secrets / "authority.pem"), "ssl_check_hostname": False}
    return redis.Redis("127.0.0.1", port, password=password_in(secrets), decode_responses=True, socket_timeout=30, **tls)


def sql(port: int, password: str, statement: str) -> list[tuple]:
    with psycopg.connect(host="127.0.0.1", port=port, user="default", password=password, dbname="postgres") as session:
        cursor = session.execute(statement)
        return cursor.fetchall() if cursor.description else []
