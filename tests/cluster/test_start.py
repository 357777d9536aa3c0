"""`lightcone start`: one durable server without a configuration, used through the commands that it prints."""

import json
import os
import shutil
import socket
import subprocess
import threading
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest
import redis
from harness import wait_until
from harness.ports import port_block

PROGRAM = Path(os.environ["LIGHTCONE"]).absolute()
PASSWORD = "hunter2 'ü$x:"
ENVIRONMENT = {"PATH": f"{PROGRAM.parent}:{os.environ['PATH']}", "LC_ALL": "C.UTF-8"}


class Machine:
    """Runs `lightcone` in a scratch directory, on a block of ports."""

    def __init__(self, directory: Path, base: int) -> None:
        self.directory, self.base = directory, base
        self.data = directory / "my db"
        self.ports = ["--sql-port", base, "--resp-port", base + 1, "--http-port", base + 2]
        self.processes: list[subprocess.Popen] = []

    def run(self, *words: object, **variables: str) -> subprocess.CompletedProcess[str]:
        command = [PROGRAM, *map(str, words)]
        return subprocess.run(command, env=ENVIRONMENT | variables, capture_output=True, text=True, timeout=60, check=False)

    def json(self, *words: object) -> dict:
        done = self.run(*words, "--json")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def start(self, *words: object, data: Path | None = None, **variables: str) -> str:
        """Returns what the server prints when it is ready."""
        output, log = (self.directory / f"{len(self.processes)}.{name}" for name in ("out", "log"))
        with output.open("w") as out, log.open("w") as err:
            command = [PROGRAM, "start", "--data", data or self.data, *map(str, words)]
            process = subprocess.Popen(command, env=ENVIRONMENT | variables, stdout=out, stderr=err)
        self.processes.append(process)
        wait_until(lambda: output.read_text().endswith("\n") or process.poll() is not None, "the server is ready")
        assert process.poll() is None, log.read_text()
        return output.read_text()

    def start_json(self, *words: object, data: Path | None = None, **variables: str) -> dict:
        return json.loads(self.start(*words, "--json", data=data, **variables))

    def stop(self) -> None:
        self.processes[-1].terminate()
        assert self.processes[-1].wait(timeout=60) == 0


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with port_block() as base:
        machine = Machine(tmp_path, base)
        yield machine
        for process in machine.processes:
            process.kill()
            process.wait()


def shell(command: str) -> str:
    done = subprocess.run(["sh", "-c", command], env=ENVIRONMENT, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout.strip()


def psql(said: dict, statement: str) -> str:
    return shell(f'{said["sql"]["command"]} -XAtqw -c "{statement}"')


def redis_cli(said: dict, command: str) -> str:
    return shell(f"{said['redis']['command']} {command}")


def write_both(said: dict) -> None:
    assert redis_cli(said, "SET greeting hello") == "OK"
    psql(said, "CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (7)")


def read_both(said: dict) -> tuple[str, str]:
    return redis_cli(said, "GET greeting"), psql(said, "SELECT id FROM notes")


def files(directory: Path) -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in directory.rglob("*")}


def test_the_printed_commands_work_and_a_restart_keeps_everything(machine: Machine) -> None:
    ports = {f"LIGHTCONE_{name}_PORT": str(machine.base + at) for at, name in enumerate(["SQL", "RESP", "HTTP"])}
    text = machine.start(LIGHTCONE_REGION="oslo", **ports)
    how = dict(line.split(maxsplit=1) for line in text.splitlines() if line.startswith("  "))
    write_both({"sql": {"command": how["SQL"]}, "redis": {"command": how["Redis"]}})
    with urllib.request.urlopen(urllib.request.Request(how["Console"], headers={"Accept": "text/html"})) as page:
        assert page.headers.get_content_type() == "text/html"
    before = json.loads(shell(how["CLI"] + " --json"))
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.2", machine.base + 1))
    assert machine.run("region", "invite", "rome", "--at", how["Console"]).returncode == 1
    machine.stop()

    said = machine.start_json()
    assert (said["region"], said["cluster"], said["console"]) == ("oslo", before["cluster"], how["Console"])
    assert read_both(said) == ("hello", "7")
    machine.stop()

    copy = Path(shutil.copytree(machine.data, machine.directory / "copy"))
    said = machine.start_json(data=copy)
    assert read_both(said) == ("hello", "7") and redis_cli(said, "INCR visits") == "1"


@pytest.mark.short
def test_a_killed_server_loses_no_acknowledged_write(machine: Machine) -> None:
    said = machine.start_json(*machine.ports)
    client, session = redis.Redis.from_url(said["redis"]["url"]), psycopg.connect(said["sql"]["url"], autocommit=True)
    session.execute("CREATE TABLE numbers (n int PRIMARY KEY)")
    keys: list[int] = []
    rows: list[int] = []

    def write(acknowledged: list[int], one: Callable[[int], object]) -> None:
        with suppress(redis.ConnectionError, psycopg.OperationalError):
            for n in range(100_000):
                one(n)
                acknowledged.append(n)

    writers = [
        threading.Thread(target=write, args=(keys, lambda n: client.set(f"key{n}", n))),
        threading.Thread(target=write, args=(rows, lambda n: session.execute("INSERT INTO numbers VALUES (%s)", [n]))),
    ]
    for writer in writers:
        writer.start()
    wait_until(lambda: min(len(keys), len(rows)) >= 50, "both clients have written")
    machine.processes[-1].kill()
    for writer in writers:
        writer.join()
    machine.processes[-1].wait()

    said = machine.start_json()
    assert client.mget([f"key{n}" for n in keys]) == [b"%d" % n for n in keys]
    assert psql(said, f"SELECT count(*) FROM numbers WHERE n < {len(rows)}") == str(len(rows))


@pytest.mark.short
def test_bad_input_gives_one_error_and_changes_nothing(machine: Machine) -> None:
    def refused(data: Path, why: str, *words: object) -> None:
        before = files(machine.directory)
        done = machine.run("start", "--data", data, *machine.ports, *words)
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1) and why in done.stderr, done.stderr
        assert files(machine.directory) == before

    absent, foreign = machine.directory / "absent/db", machine.directory / "foreign"
    foreign.mkdir()
    (foreign / "PG_VERSION").write_text("15\n")
    refused(foreign, "the directory is not empty")
    refused(foreign / "PG_VERSION", "the path is a file")
    refused(absent, "the server needs a password", "--listen", "0.0.0.0")
    refused(absent, "--password-file", "--password-file", absent)
    for option, port in zip(machine.ports[::2], machine.ports[1::2], strict=True):
        with socket.create_server(("127.0.0.1", port)):
            refused(absent, f"port {port} on 127.0.0.1 is in use; stop the process that uses it, or pass another {option}")

    said = machine.start_json(*machine.ports)
    settings = (machine.data / "node.toml").read_text()
    link = ["--region", "local", "--link-address", f"127.0.0.1:{machine.base + 3}"]
    for words in (["start", "--resp-port", machine.base + 4], ["cluster", "init", *link]):
        done = machine.run(*words, "--data", machine.data)
        assert done.returncode == 2 and "a running node uses this directory" in done.stderr, done.stderr
    assert (machine.data / "node.toml").read_text() == settings and redis_cli(said, "SET a b") == "OK"
    machine.stop()
    refused(machine.data, "belongs to the region local", "--region", "oslo")
    refused(machine.data, "the server needs a password", "--listen", "0.0.0.0")


def test_the_directory_of_a_running_lightcone_server_is_refused(machine: Machine) -> None:
    said = machine.start_json(*machine.ports)
    machine.stop()
    machine.processes.append(subprocess.Popen([PROGRAM, "server", "--config", machine.data / "node.toml"], env=ENVIRONMENT))
    wait_until(redis.Redis.from_url(said["redis"]["url"]).ping, "the server runs")
    assert "a running node uses this directory" in machine.run("start", "--data", machine.data).stderr


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a directory away")
def test_the_directory_of_another_user_is_refused(machine: Machine) -> None:
    machine.data.mkdir()
    os.chown(machine.data, 54321, 54321)
    done = machine.run("start", "--data", machine.data, *machine.ports)
    assert done.returncode == 2 and "belongs to the user 54321" in done.stderr, done.stderr
    assert files(machine.directory) == {machine.data: None}


@pytest.mark.parametrize("listen", ["127.0.0.1", "0.0.0.0"])
def test_a_password_protects_every_listener_and_stays_secret(machine: Machine, listen: str) -> None:
    said = machine.start_json(*machine.ports, "--listen", listen, LIGHTCONE_PASSWORD=PASSWORD)
    write_both(said)
    psql(said, "CREATE DATABASE shop")
    psql(said, "CREATE USER app PASSWORD 'example'")
    assert said["redis"]["url"].startswith("rediss:") == said["console"].startswith("https:") == (listen == "0.0.0.0")
    assert "local" in shell(f". '{machine.data}/operator.sh' && lightcone status")
    machine.stop()

    said = machine.start_json("--listen", "127.0.0.1")
    assert read_both(said) == ("hello", "7")
    assert redis.Redis.from_url(said["redis"]["url"], password=PASSWORD).ping()
    with pytest.raises(redis.AuthenticationError):
        redis.Redis.from_url(said["redis"]["url"]).get("greeting")
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(said["sql"]["url"], password="wrong")
    with pytest.raises(urllib.error.HTTPError, match="401"):
        urllib.request.urlopen(said["console"] + "/status")
    machine.stop()
    holders = [path for path, content in files(machine.directory).items() if b"hunter2" in (content or b"")]
    assert holders == [machine.data / "resp.password"] and holders[0].stat().st_mode & 0o077 == 0


def test_a_server_becomes_the_first_node_of_a_cluster(machine: Machine) -> None:
    def address(offset: int) -> str:
        return f"127.0.0.1:{machine.base + offset}"

    single = machine.start_json(*machine.ports, "--region", "oslo", LIGHTCONE_PASSWORD=PASSWORD)
    write_both(single)
    machine.stop()
    init = ["cluster", "init", "--data", machine.data, "--link-address", f"localhost:{machine.base + 3}"]
    before = files(machine.data)
    assert "belongs to the region oslo" in machine.run(*init, "--region", "rome").stderr and files(machine.data) == before
    created = machine.json(*init, "--region", "oslo", "--link-listen", address(3))
    assert (created["cluster"], created["sql"]) == (single["cluster"], address(0))
    assert created["console"] == f"https://localhost:{machine.base + 2}"
    assert "the directory is not empty" in machine.run(*init, "--region", "oslo").stderr
    first = machine.start_json()
    assert read_both(first) == ("hello", "7")

    operator = ["--at", created["at"], "--authority", created["authority"], "--token-file", created["token_file"]]
    token = machine.json("region", "invite", "rome", *operator)["token"]
    listeners = ["--sql", address(10), "--resp", address(11), "--http", address(12), "--link-address", address(13)]
    joined = machine.run("join", "--to", created["at"], "--token", token, "--data", machine.directory / "rome", *listeners)
    assert f"Console: http://{address(12)}\nSQL: postgresql://default@{address(10)}/" in joined.stdout, joined.stderr
    second = machine.start_json(data=machine.directory / "rome")
    assert second["redis"]["command"].endswith("--askpass") and second["password_file"] is None
    with pytest.raises(redis.AuthenticationError):
        redis.Redis.from_url(second["redis"]["url"]).get("greeting")
    with pytest.raises(psycopg.OperationalError, match="password"):
        psycopg.connect(second["sql"]["url"])
    with pytest.raises(urllib.error.HTTPError, match="401"):
        urllib.request.urlopen(second["console"] + "/v1/tables/default/records/greeting")
    assert "rome" in shell(f". '{machine.directory}/rome/operator.sh' && lightcone status")
    in_rome = redis.Redis.from_url(second["redis"]["url"], password=PASSWORD, decode_responses=True)
    wait_until(lambda: in_rome.get("greeting") == "hello", "the new region has the old key")
    with psycopg.connect(second["sql"]["url"], password=PASSWORD, require_auth="scram-sha-256") as connection:
        connection.execute("INSERT INTO notes VALUES (8)")
    assert psql(first, "SELECT sum(id) FROM notes") == "15"
    assert in_rome.set("reply", "hi")
    wait_until(lambda: redis_cli(first, "GET reply") == "hi", "the first node gets the new region's writes")


def test_cluster_init_sets_up_sql(machine: Machine) -> None:
    sql, resp, http, link = (f"127.0.0.1:{machine.base + at}" for at in range(4))
    listeners = ["--sql", f"0.0.0.0:{machine.base}", "--resp", resp, "--http", http, "--link-address", link]
    done = machine.run("cluster", "init", "--region", "oslo", "--data", machine.data, *listeners)
    assert f"Console: http://{http}\nSQL: postgresql://default@{sql}/postgres\n" in done.stdout, done.stderr
    said = machine.start_json()
    write_both(said)
    assert said["password_file"] and said["authority"]
