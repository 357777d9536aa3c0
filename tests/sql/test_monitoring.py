"""Statements in statistics, metrics, traces and the audit log."""

import os
import socket
from dataclasses import replace

import pytest
from harness import wait_until
from receivers import Receiver
from sessions import EU, NEARBY, US, at, create_shop, failure, serve_sql, value
from test_protocol import SYNC, parse, run

SECRET = "Zq7-private"


def counts(cluster, database: str, node: str = US) -> tuple[int, int]:
    tables = cluster.http("GET", "/v1/availability", node=node)[1]["tables"]
    return next(((it["succeeded"], it["failed"]) for it in tables if it["table"] == f"sql@{database}"), (0, 0))


def test_each_statement_counts_once_and_without_its_values(regional_cluster):
    near, far = create_shop(at(regional_cluster, US, "postgres")), at(regional_cluster, EU).connect()
    for client in (near, far):
        client.execute(f"SELECT n FROM t /* {SECRET} */ WHERE id IN (1,2, -3) AND $${SECRET}$$ <> E'';  SELECT true")
        client.execute("SELECT n FROM t WHERE id IN (%s, %s) AND %s <> ''", [1, 2, SECRET])
        client.execute("UPDATE t SET n = 1 / 1")
        assert (failure(client, "UPDATE t SET n = 1 / 0"), failure(client, f'SELECT "{SECRET}"')) == ("22012", "42703")
    wait_until(lambda: counts(regional_cluster, "shop") == (10, 0), "availability has the statements")
    near.execute(f"CREATE USER ann PASSWORD '{SECRET}'")
    near.execute("GRANT SELECT ON t TO ann")
    near.execute(f"SELECT '{SECRET * 5000}'")
    near.execute(f'SET app.customer = "{SECRET}"')
    near.execute("INSERT INTO t VALUES (2, 0), (3, 0), (4, 0)")
    rows = far.execute("SELECT query, region, calls, errors, round_trips FROM pg_stat_statements WHERE datname = 'shop'")
    found = {row[:2]: row[2:] for row in rows}
    read, write = "SELECT n FROM t WHERE id IN (?, ...) AND ? <> ?", "UPDATE t SET n = ? / ?"
    assert (found[read, US], found[read, EU], found[write, US], found[write, EU]) == ((2, 0, 0), (2, 0, 2), (2, 1, 0), (2, 1, 2))
    assert ("INSERT INTO t VALUES (?, ...), ...", US) in found and SECRET not in str(found)
    ann = at(regional_cluster, EU, user="ann").connect(password=SECRET)
    ann.execute("TABLE t")
    assert ann.execute("SELECT query FROM pg_stat_statements").fetchall() == [("TABLE t",)]


def test_no_session_sees_a_password(database):
    client, observer = database.connect(), database.connect()
    shown = "SELECT array(SELECT query FROM pg_stat_activity UNION SELECT query FROM pg_stat_statements)"
    client.execute(f"CREATE USER eve PASSWORD '{SECRET}'", prepare=True)
    assert ("CREATE USER eve PASSWORD ?",) in observer.execute("SELECT query FROM pg_stat_activity").fetchall()
    assert ("CREATE USER eve PASSWORD ?",) in client.execute("SELECT statement FROM pg_prepared_statements").fetchall()
    for statement, state in {
        f"ALTER USER nobody ENCRYPTED PASSWORD $${SECRET}$$": "42704",
        f"SELECT 1 / (random() * 0); ALTER ROLE eve PASSWORD E'{SECRET}'": "22012",
        f'ALTER USER eve PASSWORD "{SECRET}"': "42601",
        f"ALTER USER eve PASSWORD '{SECRET}": "42601",
    }.items():
        assert failure(client, statement) == state and SECRET not in str(value(observer, shown))


def test_no_receipt_or_log_has_a_password(regional_cluster, database_name):
    def is_stored(text: str) -> bool:
        return any(text.encode() in it.read_bytes() for it in regional_cluster.data.parent.rglob("*") if it.is_file())

    create_shop(at(regional_cluster, US, "postgres"), database_name)
    password, harmless, write = os.urandom(12).hex(), os.urandom(12).hex(), run(b"UPDATE t SET n = n + 1")
    with at(regional_cluster, EU, database_name).connect() as far, socket.socket(fileno=os.dup(far.fileno())) as raw:
        assert failure(far, f"ALTER USER eve '{password}'") == "42601"
        raw.settimeout(30)
        for text in (f"ALTER USER eve PASSWORD '{password}'", f"SELECT '{harmless}'"):
            raw.sendall(write + parse(text.encode(), text[:5].encode()) + SYNC)
            replies = b""
            while not replies.endswith(b"Z\0\0\0\5I"):
                replies += raw.recv(4096) or pytest.fail("the connection was closed")
    wait_until(lambda: is_stored(harmless), "the second receipt is stored")
    assert not is_stored(password)


def test_statistics_are_bounded_and_keep_the_costly_statements(database):
    client = database.connect()
    client.execute("SELECT pg_sleep(0.2)")
    client.execute(";".join(f"SELECT 1 AS c{number}" for number in range(3000)))
    assert 500 < value(client, "SELECT count(*) FROM pg_stat_statements") <= 1000
    assert value(client, "SELECT max(max_exec_time) FROM pg_stat_statements WHERE query = 'SELECT pg_sleep(?)'") >= 200


def test_statements_are_traced(nodes):
    with Receiver() as collector:
        server = serve_sql(node := nodes.init(US), f'[traces]\nurl = "{collector.url}"\none_in = 1')
        node.start()
        client = server.connect()
        client.execute(f"SELECT '{SECRET}'")
        client.execute(f"CREATE USER ann PASSWORD '{SECRET}'")
        assert failure(client, f'ALTER USER ann PASSWORD "{SECRET}"') == "42601"
        assert failure(client, f'SELECT "{SECRET}"') == "42703"
        wait_until(lambda: "'42703'" in str(collector.accepted), "the last span arrives")
        assert "SELECT ?" in str(collector.accepted) and SECRET not in str(collector.accepted)


def test_a_statement_on_a_restricted_partition_is_one_access(regional_cluster, regional):
    regional_cluster.cli("audit", "enable", "--keys", "on")
    admin = regional[EU].connect()
    regional[US].alter(f'ADD SUPER REGION europe VALUES "{EU}"')
    admin.execute("CREATE TABLE people (name text) LOCALITY REGIONAL BY ROW; CREATE TABLE open (id int)")
    admin.execute("CREATE VIEW names AS SELECT name FROM people")
    admin.execute(f"CREATE USER bob PASSWORD '{SECRET}'")
    admin.execute("GRANT SELECT, INSERT ON people, open, names TO bob")
    inside, outside = (replace(regional[region], user="bob").connect(password=SECRET) for region in (EU, US))
    inside.execute(f"INSERT INTO people SELECT '{SECRET}' FROM generate_series(1, 50)")
    with inside.cursor().copy("COPY people (name) FROM STDIN") as copy:
        copy.write_row([SECRET])
    inside.execute("TABLE names; SELECT 1 FROM people a, people b; TABLE open")
    inside.execute("SELECT 1 FROM people WHERE name = %s", [SECRET])
    outside.execute(f"INSERT INTO people VALUES ('x'); SELECT 1 FROM people WHERE crdb_region = '{US}'")
    assert failure(inside, "DELETE FROM people") == failure(outside, "TABLE people") == "42501"
    report = regional_cluster.json("audit", "report")
    access = [it for it in report["access"] if it["user"] == "bob"]
    [table] = {it["table"] for it in access}
    assert table.startswith(f"sql@{regional[EU].name}:") and table.endswith("/public.people")
    assert [sum(it[kind] for it in access) for kind in ("reads", "writes", "refused")] == [3, 2, 2]
    assert sum(it["count"] for it in report["refusals"] if it["user"] == "bob") == 2
    assert "create user bob" in str(report["changes"]) and SECRET not in str(report)


def test_a_statement_without_a_primary_counts_as_failed(start_cluster):
    cluster = start_cluster(regions=[US, EU], options=NEARBY)
    create_shop(at(cluster, US, "postgres"))
    client = at(cluster, EU).connect()
    cluster.fault("kill", US)
    assert failure(client, "UPDATE t SET n = 1") in ("57P03", "08007")
    wait_until(lambda: counts(cluster, "shop", EU) == (0, 1), "availability has the failure")
    assert cluster.http("GET", "/v1/sql/databases/shop/statements", node=EU)[1]["silent_nodes"] == 1
