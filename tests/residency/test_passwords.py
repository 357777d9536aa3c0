"""A password protects every port, guessing it is slow and noticed, and no file keeps it."""

import base64
import hashlib
import json
import socket
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
import redis
from harness import Cluster, Node, wait_until

SQL_OFFSET = 150
FAILED = "lightcone_sign_ins_failed_total"
QUERY = json.dumps({"database": "postgres", "sql": "SELECT 'a row'"})


def with_sql(node: Node, password: str | None = None) -> Node:
    if password:
        node.write_secret("password", password)
        node.config.write_text(node.config.read_text().replace("[resp]", '[resp]\npassword_file = "password"'))
    node.configure(f'[sql]\nlisten = "127.0.0.1:{node.port + SQL_OFFSET}"')
    return node


def sql(node: Node, password: str | None = None, user: str = "default") -> psycopg.Connection:
    return psycopg.connect(host="127.0.0.1", port=node.port + SQL_OFFSET, dbname="postgres", user=user, password=password, autocommit=True)


def headers(password: str | None, user: str = "default") -> dict[str, str]:
    pair = base64.b64encode(f"{user}:{password}".encode()).decode()
    return {"Content-Type": "application/json"} | ({"Authorization": f"Basic {pair}"} if password else {})


def open_ports(node: Node, password: str | None = None, user: str = "default") -> set[str]:
    """The protocols in which a client with this password reads data."""
    found = set()
    try:
        node.redis(username=user if password else None, password=password).get("a")
        found.add("redis")
    except (redis.AuthenticationError, redis.exceptions.NoPermissionError):
        pass
    try:
        sql(node, password, user).close()
        found.add("sql")
    except psycopg.OperationalError as error:
        assert "password" in str(error) or "permission denied" in str(error)
    status, answer = node.http("POST", "/v1/sql/queries", headers(password, user), QUERY)
    assert status in (200, 401), answer
    return found | ({"http"} if status == 200 else set())


ALL = {"redis", "sql", "http"}


@pytest.mark.parametrize("how", [pytest.param("sql", marks=pytest.mark.short), "redis", "cli", "file"])
def test_a_password_protects_every_port_however_it_was_set(node: Node, how: str) -> None:
    with_sql(node, "example" if how == "file" else None).start()
    if how != "file":
        assert open_ports(node) == ALL
    if how == "sql":
        sql(node).execute("""ALTER USER "default" PASSWORD 'example'""")
    elif how == "redis":
        node.redis().execute_command("ACL", "SETUSER", "default", ">example")
    elif how == "cli":
        node.cli("user", "set", "default", ">example")
    for _ in range(2):
        assert (open_ports(node), open_ports(node, "another"), open_ports(node, "example")) == (set(), set(), ALL)
        assert "operator.token" in node.run("status").stderr
        node.cli("status", "--token-file", str(node.data / "operator.token"))
        node.stop()
        node.start()
    listed = json.loads(node.cli("user", "list", "--json", "--token-file", str(node.data / "operator.token")))
    assert [(it["nopass"], it["passwords"]) for it in listed["users"]] == [(False, 1)]
    assert (node.data / "operator.token").stat().st_mode & 0o077 == 0


def test_http_gives_a_stranger_no_more_than_the_default_user_has(node: Node) -> None:
    with_sql(node).start()
    node.cli("user", "set", "default", "resetkeys ~public:*")
    assert open_ports(node) == set()


def test_a_node_without_a_password_demands_that_of_the_others(new_node: Callable[..., Node]) -> None:
    first = with_sql(new_node())
    first.start()
    second = with_sql(new_node("eu-west", first))
    second.start()
    third = new_node("ap-northeast", first)
    third.start()
    subscriber = second.redis().pubsub()
    subscriber.subscribe("news")
    first.stop()
    first.write_secret("password", "one")
    first.config.write_text(first.config.read_text().replace("[resp]", '[resp]\npassword_file = "password"'))
    first.start()
    wait_until(lambda: second.http("GET", "/status")[0] == 401, "the second node demands a password")
    assert (open_ports(second), open_ports(second, "one")) == (set(), ALL)
    with pytest.raises(redis.ConnectionError):
        while subscriber.get_message(timeout=30):
            pass

    first.write_secret("password", "two")
    wait_until(lambda: second.http("GET", "/status", headers("two"))[0] == 200, "the second node has the new password")
    assert open_ports(second, "one") == set()
    sql(second, "two").execute("""ALTER USER "default" PASSWORD 'three'""")
    for node in (first, second):
        assert (open_ports(node, "two"), open_ports(node, "three")) == (set(), ALL)
    first.write_secret("password", "four")
    wait_until(lambda: first.http("GET", "/status", headers("four"))[0] == 200, "a changed file counts again")


@pytest.mark.short
def test_a_stranger_creates_no_user_through_a_node_that_has_not_heard_of_the_password(new_node: Callable[..., Node]) -> None:
    first = new_node()
    first.start()
    second = new_node("eu-west", first)
    first.cli("user", "set", "default", ">example")
    first.kill()
    second.start(healthy=False)
    for command in (("ACL", "SETUSER", "stranger", "on", ">mine", "+@all"), ("AUTH", "default", "any")):
        with pytest.raises(redis.RedisError, match="cluster's users|invalid username"):
            second.redis().execute_command(*command)
    status, answer = second.http("PUT", "/v1/users/stranger", headers(None), json.dumps({"rules": ["on", ">mine", "right:admin"]}))
    assert status == 503 and "cluster's users" in str(answer)


def test_a_restored_server_demands_the_password_of_the_old_file(new_node: Callable[..., Node], tmp_path) -> None:
    old = with_sql(new_node(), "example")
    old.start()
    token = ("--token-file", str(old.data / "operator.token"))
    wait_until(lambda: old.run("backup", "--region", "us-east", "--to", str(tmp_path / "backup"), *token).returncode == 0, "a backup")
    old.stop()
    new = with_sql(new_node())
    new.create_files("restore", "--config", str(new.config), "--from", str(tmp_path / "backup"))
    for _ in range(2):
        new.start()
        wait_until(lambda: new.http("POST", "/v1/sql/queries", headers("example"), QUERY)[0] == 200, "the database is back")
        assert (open_ports(new), open_ports(new, "example")) == (set(), ALL)
        new.stop()


def test_guessing_is_slow_and_noticed_and_locks_nobody_out(node: Node) -> None:
    with_sql(node).start()
    node.cli("user", "set", "ann", "on >right +@all ~* &*")
    with socket.create_connection(("127.0.0.1", node.port)) as guesser:
        began = time.monotonic()
        guesser.sendall(b"AUTH ann hunter2\r\n" * 2000)
        replies = guesser.makefile("rb")
        assert all(replies.readline().startswith(b"-WRONGPASS") for _ in range(10))
        assert time.monotonic() - began > 2.5
        assert open_ports(node, "right", "ann") == ALL and node.metric(FAILED) < 2000
    with ThreadPoolExecutor() as pool:
        for attempt in (lambda: sql(node, "hunter2", "ann"), lambda: node.http("GET", "/status", headers("x", "hunter2"))):
            began, before = time.monotonic(), node.metric(FAILED)
            pool.submit(attempt).exception()
            assert time.monotonic() - began > 0.5 and node.metric(FAILED) > before
    wait_until(lambda: "sign-ins" in node.alarms(), "an alarm")
    log = node.log.read_text()
    assert log.count("a sign-in has failed") <= 2 and "127.0.0.1" in log.split("a sign-in has failed")[1] and "hunter2" not in log


def test_a_transaction_cannot_try_many_passwords(node: Node) -> None:
    node.start()
    node.cli("user", "set", "ann", "on >right +@all ~* &*")
    client = node.redis(single_connection_client=True)
    with client.pipeline() as transaction:
        for guess in ("wrong", "right"):
            transaction.execute_command("AUTH", "ann", guess)
        with pytest.raises(redis.RedisError):
            transaction.execute()
    assert "ann" not in [line["user"] for line in client.client_list()]


def test_no_file_keeps_a_password_or_its_unsalted_hash(start_cluster: Callable[..., Cluster]) -> None:
    cluster, secret = start_cluster(options=["--rtt-scale", "0"]), "q7zk2canary9xw4"
    cluster.cli("audit", "enable")
    client = cluster.redis("eu-west")
    client.config_set("slowlog-log-slower-than", 0)
    for rules in ([secret], ["on", f"<{secret}"], [f">{secret}", "bad"], [f"(+get {secret})"], [f"role:{secret}"], [f"#{secret}"]):
        with pytest.raises(redis.ResponseError):
            client.execute_command("ACL", "SETUSER", "ann", *rules)
    for command in (("user", "set", "ann", f"on {secret}"), ("role", "set", "ops", f">{secret}")):
        assert cluster.run(*command).returncode == 1
    with psycopg.connect(host="127.0.0.1", port=cluster.sql_port("eu-west"), dbname="postgres", user="default", autocommit=True) as db:
        db.execute(f"CREATE USER bob PASSWORD '{secret}'")
        for statement in (f"CREATE USER eva PASSWORD {secret}", f"CREATE USER bob PASSWORD '{secret}'", f"ALTER USER bob '{secret}'"):
            with pytest.raises(psycopg.Error):
                db.execute(statement)
        assert secret not in str(db.execute("SELECT query FROM pg_stat_statements").fetchall())
    assert secret not in str(client.slowlog_get(100)) + str(client.acl_log())
    cluster.stop()
    forms = (secret, secret.encode().hex(), hashlib.sha256(secret.encode()).hexdigest())
    files = [path for path in cluster.data.rglob("*") if path.is_file()]
    assert any(b"scram." in path.read_bytes() for path in files)
    assert not [path for path in files for form in forms if form.encode() in path.read_bytes()]
