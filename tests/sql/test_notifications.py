"""`LISTEN` and `NOTIFY`, beside PostgreSQL and across regions."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from harness import wait_until
from sessions import AP, EU, NEARBY, US, at, failure, value


def listen(database, channel: str = "jobs") -> psycopg.Connection:
    connection = database.connect()
    connection.execute(f"LISTEN {channel}")
    return connection


def received(connection: psycopg.Connection, last: str = "end") -> list[str]:
    """The payloads before `last`."""
    payloads = []
    for it in connection.notifies(timeout=60):
        if it.payload == last:
            return payloads
        payloads.append(it.payload)
    pytest.fail(f"only {payloads} arrived")


@pytest.mark.short
def test_only_committed_notifications_arrive_once_and_in_order(either):
    sender = either.connect()
    sender.execute("NOTIFY jobs, 'early'")
    listener = listen(either)
    listener.execute("BEGIN; LISTEN other; UNLISTEN jobs; ROLLBACK; RESET ALL")
    assert listener.execute("SELECT pg_listening_channels()").fetchall() == [("jobs",)]
    sender.execute("BEGIN; NOTIFY jobs, 'undone'; ROLLBACK; NOTIFY other, 'unheard'")
    sender.execute("""BEGIN; NOTIFY jobs, 'b'; NOTIFY jobs, 'a'; NOTIFY jobs, 'b';
        SAVEPOINT s; NOTIFY jobs, 'undone'; ROLLBACK TO s; SELECT pg_notify('jobs', NULL); COMMIT""")
    sender.execute("DO $$ BEGIN NOTIFY jobs, 'caught'; RAISE 'x'; EXCEPTION WHEN OTHERS THEN NOTIFY jobs, 'ü'; END $$")
    assert failure(sender, "SELECT pg_notify('jobs', repeat('x', 8000))") == "22023"
    sender.execute("SELECT pg_notify('jobs', repeat('x', 7999)); NOTIFY jobs, 'end'")
    assert received(listener) == ["b", "a", "", "ü", "x" * 7999]
    listener.execute("DISCARD ALL")
    assert listener.execute("SELECT pg_listening_channels()").fetchall() == []


@pytest.mark.short
def test_a_listener_in_a_transaction_gets_the_backlog_afterwards(either):
    listener, sender = listen(either), either.connect()
    listener.execute("BEGIN")
    sender.execute("SELECT pg_notify('jobs', i::text) FROM generate_series(1, 1000) i; NOTIFY jobs, 'end'")
    listener.execute("SELECT")
    assert not list(listener.notifies(timeout=0.1))
    listener.execute("COMMIT")
    assert received(listener) == [str(i) for i in range(1, 1001)]


@pytest.mark.parametrize("isolation", ["READ COMMITTED", "SERIALIZABLE"])
def test_concurrent_senders_in_all_regions_reach_every_listener(regional, isolation):
    regional[US].connect().execute("""CREATE TABLE t (name text) LOCALITY REGIONAL BY ROW;
        CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_notify(''jobs'', NEW.name); RETURN NULL; END';
        CREATE TRIGGER tell AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION tell()""")
    listeners = [listen(database) for database in regional.values()]
    senders = [(region, number) for region in regional for number in range(3)]

    def send(sender: tuple[str, int]) -> None:
        connection = regional[sender[0]].connect()
        for n in range(20):
            connection.execute(f"BEGIN ISOLATION LEVEL {isolation}; INSERT INTO t VALUES ('{sender[0]} {sender[1]} {n:02}'); COMMIT")

    list(ThreadPoolExecutor(len(senders)).map(send, senders))
    for listener in listeners:
        payloads = [it.payload for it in listener.notifies(timeout=60, stop_after=20 * len(senders))]
        # A stable sort keeps the order of each sender.
        assert sorted(payloads, key=lambda it: it[:-2]) == [f"{r} {s} {n:02}" for r, s in sorted(senders) for n in range(20)]


def test_a_forwarded_request_hears_itself(regional_cluster, database_name):
    with at(regional_cluster, US, "postgres").temporary(database_name):
        connection = at(regional_cluster, EU, database_name).connect()
        connection.execute("LISTEN jobs; NOTIFY jobs, 'own'; NOTIFY jobs, 'end'")
        assert received(connection) == ["own"]


def test_a_payload_from_restricted_rows_stays_in_their_placement(regional):
    regional[US].alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    sender = regional[EU].connect()
    sender.execute("CREATE TABLE t (name text) LOCALITY REGIONAL BY ROW")
    sender.execute("INSERT INTO t VALUES ('private')")
    inside, outside = listen(regional[EU]), listen(regional[US])
    sender.execute(f"SELECT pg_notify('jobs', name) FROM t WHERE crdb_region = '{EU}'")
    assert received(inside, "private") == []
    regional[US].connect().execute("NOTIFY jobs, 'end'")
    assert received(outside) == [] == received(inside)


@pytest.mark.short
def test_a_listener_survives_a_failover(start_cluster):
    cluster = start_cluster(options=NEARBY)
    at(cluster, US, "postgres").create("shop")
    listener, sender = listen(at(cluster, AP)), at(cluster, EU).connect()
    sender.execute("NOTIFY jobs, 'before'")
    cluster.fault("kill", US)
    wait_until(lambda: value(sender, "SELECT txid_current() > 0"), "the database fails over")
    sender.execute("NOTIFY jobs, 'after'; NOTIFY jobs, 'end'")
    assert received(listener) == ["before", "after"]


def test_an_erasure_removes_the_stored_notifications(database):
    busy, unrelated, client = listen(database), listen(database, "mail"), database.connect()
    busy.execute("BEGIN")
    unrelated.execute("BEGIN")
    client.execute("CREATE TABLE t AS SELECT 'Ada' AS name; NOTIFY jobs, 'Ada'")
    prompt = listen(database)
    client.execute("ERASE FROM t")
    client.execute("NOTIFY jobs, 'end'; NOTIFY mail, 'end'")
    unrelated.execute("COMMIT")
    assert received(prompt) == received(unrelated) == []
    with pytest.raises(psycopg.OperationalError):
        busy.execute("COMMIT")
        received(busy)


def test_a_listener_gets_the_notifications_that_replace_discarded_ones(start_cluster):
    cluster = start_cluster(options=NEARBY)
    (old := at(cluster, US, "postgres").create("shop").connect()).execute("CREATE TABLE t ()")
    cluster.cli("table", "alter", "sql@shop", "--writers", "home", "--ack", "local", "--failover", "manual")
    listener = listen(at(cluster, US))
    cluster.wait_converged()
    old.execute("BEGIN; NOTIFY jobs, 'lost'; NOTIFY jobs, 'end'")
    cluster.fault("cut", US)
    old.execute("COMMIT")
    assert received(listener) == ["lost"]
    failover = ("home", "failover", "sql@shop", "--to", EU, "--accept-loss")
    wait_until(lambda: cluster.run(*failover, node=EU).returncode == 0, "the failover")
    at(cluster, EU).connect().execute("NOTIFY jobs, 'a'; NOTIFY jobs, 'b'; NOTIFY jobs, 'c'; NOTIFY jobs, 'end'")
    cluster.fault("heal")
    assert received(listener) == ["a", "b", "c"]


def test_a_transaction_notifies_more_than_one_entry_holds(either):
    listener, sender = listen(either), either.connect()
    sender.execute("BEGIN; SELECT count(pg_notify('jobs', repeat('same', 50))) FROM generate_series(1, 100000)")
    sender.execute("SAVEPOINT s; SELECT count(pg_notify('jobs', lpad(i::text, 7000, '-'))) FROM generate_series(1, 2000) i")
    sender.execute("ROLLBACK TO s; SELECT count(pg_notify('jobs', lpad(i::text, 7000))) FROM generate_series(1, 2500) i")
    sender.execute("NOTIFY jobs, 'end'; COMMIT")
    assert [it.lstrip() for it in received(listener)] == ["same" * 50, *map(str, range(1, 2501))]
