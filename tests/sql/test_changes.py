"""The change feed of a database, read by the rules of docs/guides/sql-changes.md."""

import json
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest
from changes.consumers import Event, Follower, lines, server_sent
from databases import Database
from harness import Cluster, wait_until
from sessions import AP, EU, NEARBY, US, at, create_shop, value


class Feed:
    def __init__(self, cluster: Cluster, database: Database, node: str = US) -> None:
        self.cluster, self.database, self.node, self.table = cluster, database, node, f"sql@{database.name}"
        self.sql, self.cursor = database.connect(), None
        self.first = self.read()

    def since(self, cursor: str | None, node: str | None = None) -> list[Event]:
        """The events after a cursor, or from a snapshot on."""
        url = f"{self.cluster.url(node or self.node)}/v1/tables/{self.table}/changes?follow=false"
        *events, self.last = server_sent(url + (f"&cursor={cursor}" if cursor else "&snapshot"))
        assert self.last["event"] == "caught_up", self.last
        return [event for event in events if event["event"] != "checkpoint"]

    def read(self, *statements: str) -> list[Event]:
        """Runs statements, and only then resumes the feed."""
        for statement in statements:
            self.sql.execute(statement)
        events, self.cursor = self.since(self.cursor), self.last["cursor"]
        return events

    def refusal(self, *options: str, node: str = US) -> str:
        return self.cluster.run("changes", self.table, *options, node=node).stderr


@pytest.fixture
def feed(regional_cluster, database_name):
    with at(regional_cluster, US, "postgres").temporary(database_name) as database:
        yield Feed(regional_cluster, database)


def brief(events: Iterable[Event]) -> list[tuple[Any, ...]]:
    """Each event's op or name, its table, and its row or else its key."""
    parts = ((it.get("op", it["event"]), it.get("table"), it.get("row", it.get("key"))) for it in events)
    return [tuple(filter(None, it)) for it in parts]


def without_cursors(events: Iterable[Event]) -> list[Event]:
    return [{**event, "cursor": None} for event in events]


def copy_of(events: Iterable[Event], table: str = "t") -> list[Any]:
    rows = {}
    for event in (event for event in events if event.get("table", table) == table):
        if event["event"] in ("snapshot_begin", "table_dropped"):
            rows.clear()
        elif "key" in event:
            rows[json.dumps(event["key"])] = event.get("row")
    return sorted(filter(None, rows.values()), key=lambda row: row["id"])


def rows_of(connection: psycopg.Connection) -> list[Any]:
    return value(connection, "SELECT json_agg(t ORDER BY id) FROM t")


def test_each_committed_change_of_a_row_has_one_event_with_its_key(feed):
    feed.read("CREATE TABLE t (a int, b text, n serial UNIQUE, PRIMARY KEY (b, a)); CREATE TABLE bag (n int)")
    events = feed.read(
        "INSERT INTO t VALUES (1, 'x'); UPDATE t SET n = 5",
        "BEGIN; DELETE FROM t; ROLLBACK",
        "BEGIN; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; INSERT INTO t VALUES (9, 'y'); DELETE FROM t WHERE a = 9; COMMIT",
        "CREATE INDEX ON t (n, a); CREATE TEMP TABLE scratch AS SELECT 1",
        "UPDATE t SET n = 6; UPDATE t SET a = 2; UPDATE t SET a = 3",
        "DELETE FROM t",
    )
    assert brief(events) == [
        ("set", "t", {"a": 1, "b": "x", "n": 5}),
        ("delete", "t", {"a": 1, "b": "x"}),
        ("set", "t", {"a": 3, "b": "x", "n": 6}),
        ("delete", "t", {"a": 3, "b": "x"}),
    ]
    assert (events[0]["schema"], events[0]["key"], events[0]["region"]) == ("public", {"a": 1, "b": "x"}, US)
    assert len({event["id"] for event in events}) == 4
    one, other, deleted = feed.read("INSERT INTO bag VALUES (1), (2)", "DELETE FROM bag WHERE n = 2")
    assert one["key"] != other["key"] == deleted["key"]


def test_keys_that_change_while_the_primary_key_is_dropped_leave_no_old_row(feed):
    events = feed.read("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    events += feed.read("ALTER TABLE t DROP CONSTRAINT t_pkey; UPDATE t SET id = 2; ALTER TABLE t ADD PRIMARY KEY (id)")
    assert copy_of(events) == [{"id": 2}]


def test_values_are_those_of_to_json(feed):
    feed.read(
        "CREATE TYPE mood AS ENUM ('ok')",
        r"""CREATE TABLE t AS SELECT 123456789012345678901234567890 AS id, E'{\n"a":\r1}'::json AS "a""b", '{ok}'::mood[],
            E'é\n' AS text, 'NaN'::float8, now(), '\x00'::bytea, gen_random_uuid(), NULL::int, '1 day'::interval""",
    )
    assert copy_of(lines(feed.cluster.run("changes", feed.table, "--snapshot"))) == rows_of(feed.sql)


def test_a_late_consumer_gets_each_change_with_the_schema_of_its_time(feed):
    feed.read("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id int PRIMARY KEY, old mood)")
    events = feed.read(
        "INSERT INTO t VALUES (1, 'ok')",
        "ALTER TABLE t DROP old, ADD new varchar(5) DEFAULT 'x'; ALTER TABLE t RENAME TO u; DROP TYPE mood",
        "INSERT INTO u VALUES (2)",
        "TRUNCATE u",
        "DROP TABLE u",
    )
    assert brief(events) == [
        ("set", "t", {"id": 1, "old": "ok"}),
        ("table", "u"),
        ("set", "u", {"id": 2, "new": "x"}),
        ("snapshot_begin", "u"),
        ("snapshot_end", "u"),
        ("table_dropped", "u"),
    ]
    assert events[1]["columns"][1] == {
        "id": 3,
        "name": "new",
        "type": "character varying(5)",
        "key": False,
        "initial": "x",
    }


def test_loads_and_rewrites_appear_once_they_are_committed(feed):
    def load(before: str) -> list[dict]:
        with feed.sql.transaction():
            with feed.sql.execute(before).copy("COPY t FROM STDIN") as copy:
                copy.write("".join(f"{n}\t{n:01000}\n" for n in range(5000)))
            assert feed.read() == []
        return feed.read()

    feed.read("CREATE TABLE t (id int PRIMARY KEY, n text)")
    assert [it["event"] for it in load("SELECT")] == ["change"] * 5000
    events = load("TRUNCATE t")
    assert [it["event"] for it in events] == ["snapshot_begin", *["record"] * 5000, "snapshot_end"]
    for statements in (
        ["DELETE FROM t WHERE id > 2500"],
        ["ALTER TABLE t ALTER n TYPE int USING id", "UPDATE t SET n = -1 WHERE id = 7"],
    ):
        events += feed.read(*statements)
        assert copy_of(events) == rows_of(feed.sql)


def test_each_cursor_resumes_after_its_event_in_another_region(feed):
    changes = feed.read(
        "CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, n int); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (4, 4)",
        "UPDATE t SET id = 3 - id WHERE id < 3; CREATE TABLE u AS TABLE t",
        "ALTER TABLE u ADD PRIMARY KEY (id)",
    )
    feed.cluster.wait_converged(has_restricted_data=True)
    for events in (changes, feed.since(None)):
        assert copy_of(events) == copy_of(events, "u") == rows_of(feed.sql)
        for number, event in enumerate(events, 1):
            assert without_cursors(feed.since(event["cursor"], EU)) == without_cursors(events[number:])


def test_a_feed_needs_the_whole_database_and_ends_with_it(feed, tmp_path):
    for user, keys, is_refused in (("whole", "*", False), ("part", "public.t", True)):
        feed.cluster.cli("user", "set", user, f"on >password-of-{user} +@read ~{feed.table}:{keys}")
        (token := tmp_path / user).touch(0o600)
        token.write_text(f"{user}:password-of-{user}\n")
        message = feed.refusal("--token-file", str(token))
        assert "forbidden" in message if is_refused else not message
    feed.read("CREATE TABLE t ()")
    server = at(feed.cluster, US, "postgres")
    server.run("psql", "-c", f"DROP DATABASE {feed.database.name} WITH (FORCE)")
    server.create(feed.database.name)
    assert "the database was dropped" in feed.refusal("--cursor", feed.cursor)


def test_a_feed_has_the_partitions_that_its_region_stores(regional_cluster, regional):
    regional[US].alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    regional[US].connect().execute(
        "CREATE TABLE g (id int PRIMARY KEY) LOCALITY GLOBAL;"
        "CREATE TABLE t (id int, r crdb_internal_region NOT NULL, PRIMARY KEY (r, id)) LOCALITY REGIONAL BY ROW AS r"
    )
    inside, outside = Feed(regional_cluster, regional[EU], EU), Feed(regional_cluster, regional[US])
    inside.sql.execute(f"INSERT INTO t VALUES (1, '{EU}'), (2, '{US}'); INSERT INTO g VALUES (3)")
    outside.sql.execute(f"UPDATE t SET r = '{AP}' WHERE r = '{US}'")
    inside.sql.execute("UPDATE t SET id = 4 WHERE id = 1")
    regional_cluster.wait_converged(has_restricted_data=True)
    whole, (notice, *partial) = inside.read(), outside.read()
    assert copy_of(whole) == copy_of(inside.since(None)) == [{"id": 2, "r": AP}, {"id": 4, "r": EU}]
    assert copy_of(outside.since(None)) == [{"id": 2, "r": AP}] and copy_of(partial, "g") == [{"id": 3}]
    assert without_cursors(partial) == without_cursors(it for it in whole if it["key"].get("r") != EU)
    assert "is a partition" in regional_cluster.run("changes", *notice["elsewhere"]).stderr
    assert "cursor_expired" in outside.refusal("--cursor", inside.cursor)


def test_a_write_that_a_failover_discards_is_never_shown(feed, tmp_path):
    feed.read("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    cluster = feed.cluster
    follower = Follower(tmp_path, [cluster.url(US), cluster.url(EU)], [feed.table, "--snapshot"])
    try:
        follower.wait_for(event="caught_up")
        feed.sql.execute("BEGIN; DELETE FROM t; INSERT INTO t VALUES (2); ALTER TABLE t ADD lost int")
        cluster.fault("cut", US)
        with ThreadPoolExecutor(1) as pool:
            commit = pool.submit(feed.sql.execute, "COMMIT")
            at(cluster, EU, feed.database.name).connect().execute("INSERT INTO t VALUES (3)")
            cluster.fault("heal")
        assert commit.exception()
        follower.wait_for(row={"id": 3})
        assert brief(follower.events(table="t")) == [
            ("table", "t"),
            ("record", "t", {"id": 1}),
            ("set", "t", {"id": 3}),
        ]
        assert brief(feed.since(feed.cursor, EU)) == [("set", "t", {"id": 3})]
    finally:
        follower.stop()
        cluster.fault("heal")


def test_a_new_snapshot_follows_the_loss_of_an_acknowledged_commit(start_cluster):
    cluster = start_cluster(options=NEARBY)
    create_shop(at(cluster, US, "postgres")).close()
    cluster.cli("table", "alter", "sql@shop", "--writers", "home", "--ack", "local", "--failover", "manual")
    feed = Feed(cluster, at(cluster, US))
    cluster.wait_converged()
    feed.sql.execute("BEGIN; DELETE FROM t")
    cluster.fault("cut", US)
    events = feed.first + feed.read("COMMIT")
    assert copy_of(events) == []
    cluster.fault("kill", US)
    wait_until(
        lambda: cluster.run("home", "failover", "sql@shop", "--to", EU, "--accept-loss", node=EU).returncode == 0,
        "the failover",
    )
    later = feed.since(feed.cursor, EU)
    assert later[0]["event"] == "discarded" and copy_of(events + later) == [{"id": 1, "n": 0}]


def test_events_name_the_partition_of_a_row(feed):
    feed.read(
        "CREATE TABLE t (id int PRIMARY KEY, span int4range, words tsvector) PARTITION BY RANGE (id)",
        "CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10); CREATE TABLE high PARTITION OF t DEFAULT",
        "CREATE INDEX ON t USING gin (words)",
    )
    row = {"span": "[1,3)", "words": "'cat':1"}
    assert brief(feed.read("INSERT INTO t VALUES (1, '[1,2]', to_tsvector('english', 'cats'))")) == [("set", "low", {"id": 1, **row})]
    assert brief(feed.read("UPDATE t SET id = 11")) == [("delete", "low", {"id": 1}), ("set", "high", {"id": 11, **row})]
    assert copy_of(feed.since(None), "high") == [{"id": 11, **row}]
