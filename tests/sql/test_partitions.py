"""Partitioned tables with plans, concurrency, regions and restores. cases/partitions.sql has the language."""

import random
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest
from differences import differences
from sessions import AP, EU, US, value, wait_running
from test_search import state

MONTHS = """
CREATE TABLE events (month int, id int, PRIMARY KEY (month, id)) PARTITION BY RANGE (month);
DO $$ BEGIN FOR m IN 1..12 LOOP
    EXECUTE format('CREATE TABLE events_%s PARTITION OF events FOR VALUES FROM (%s) TO (%s)', m, m, m + 1);
END LOOP; END $$;
INSERT INTO events SELECT m, i FROM generate_series(1, 12) m, generate_series(1, 300) i
"""
SPLIT = """
CREATE TABLE t (k int, n int) PARTITION BY LIST (k);
CREATE TABLE t_1 PARTITION OF t FOR VALUES IN (1); CREATE TABLE t_rest PARTITION OF t DEFAULT; CREATE TABLE t_2 (LIKE t)
"""
CUSTOMERS = f"""
CREATE TABLE customers (country text, id int, name text, PRIMARY KEY (country, id)) PARTITION BY LIST (country);
CREATE TABLE customers_us PARTITION OF customers FOR VALUES IN ('us');
CREATE TABLE customers_eu PARTITION OF customers FOR VALUES IN ('de', 'fr') LOCALITY REGIONAL IN "{EU}";
CREATE TABLE customers_ap PARTITION OF customers FOR VALUES IN ('jp') LOCALITY REGIONAL IN "{AP}"
"""


def rows_by_partition(client: psycopg.Connection, query: str) -> dict[str, int]:
    """The partitions that have returned or filtered rows."""

    def scans(node: dict):
        if rows := "Relation Name" in node and (node["Actual Rows"] + node.get("Rows Removed by Filter", 0)):
            yield node["Relation Name"], rows
        for child in node.get("Plans", []):
            yield from scans(child)

    return dict(scans(value(client, f"EXPLAIN (ANALYZE, FORMAT JSON) {query}")[0]["Plan"]))


@pytest.mark.short
def test_a_query_reads_only_the_partitions_that_may_match(database):
    client = database.connect()
    client.execute(MONTHS)
    client.execute("PREPARE some_months (int) AS SELECT * FROM events WHERE month + 0 > 0 AND month BETWEEN $1 AND $1 + 1 AND id + 0 = 1")
    for query, months in {
        "SELECT * FROM events WHERE month = 3 OR month > 11": {3, 12},
        "SELECT * FROM events WHERE month IN (2, 5, 40)": {2, 5},
        "SELECT * FROM events WHERE month < (SELECT 2)": {1},
        "EXECUTE some_months (7)": {7, 8},
    }.items():
        assert set(rows_by_partition(client, query)) == {f"events_{it}" for it in months}, query
    assert len(re.findall(" on events_", str(client.execute("EXPLAIN SELECT * FROM events WHERE month >= 11").fetchall()))) == 2
    assert sum(rows_by_partition(client, "SELECT * FROM events ORDER BY month DESC, id DESC LIMIT 5").values()) <= 5 + 12


@pytest.mark.short
def test_privileges_and_policies_are_those_of_the_named_table(reference, database):
    assert not list(differences(reference, database, Path(__file__).parent / "partition_privileges.sql"))


@pytest.mark.short
def test_attach_waits_only_for_writers_of_the_default_partition(either):
    admin, writer, observer = (either.connect() for _ in range(3))
    admin.execute(SPLIT)
    writer.execute("BEGIN; INSERT INTO t VALUES (1), (2)")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(state, admin, attach := "ALTER TABLE t ATTACH PARTITION t_2 FOR VALUES IN (2)")
        wait_running(observer, attach)
        writer.execute("COMMIT")
        assert waiting.result() == "23514"
    writer.execute("DELETE FROM t WHERE k = 2")
    writer.execute("BEGIN; INSERT INTO t VALUES (1)")
    admin.execute(f"SET lock_timeout = '10s'; {attach}")
    writer.execute("INSERT INTO t VALUES (2); COMMIT")
    assert value(admin, "SELECT count(*) FROM t_2") == 1


@pytest.mark.short
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_a_writer_that_waits_for_an_attach_misplaces_no_row(database, level):
    admin, writer, observer = (database.connect() for _ in range(3))
    admin.execute(SPLIT)
    admin.execute("BEGIN; ALTER TABLE t ATTACH PARTITION t_2 FOR VALUES IN (2)")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(state, writer, insert := f"BEGIN ISOLATION LEVEL {level}; INSERT INTO t VALUES (2); COMMIT")
        wait_running(observer, insert)
        admin.execute("COMMIT")
        assert waiting.result() == (None if level == "READ COMMITTED" else "40001")
    assert value(admin, "SELECT count(*) FROM t_rest") == 0


@pytest.mark.parametrize("rounds", [pytest.param(60, marks=pytest.mark.short), 1000])
def test_concurrent_moves_between_partitions_lose_no_row(database, rounds):
    def move(seed: int) -> int:
        dice, client, moves = random.Random(seed), database.connect(), 0
        for _ in range(rounds):
            # PostgreSQL fails every update that has waited for a row that moved. Here, only a cycle of such waits does.
            with suppress(psycopg.errors.DeadlockDetected):
                assert client.execute("UPDATE t SET k = (k + 1) %% 3, moves = moves + 1 WHERE n = %s", [dice.randrange(3)]).rowcount == 1
                moves += 1
        return moves

    admin = database.connect()
    admin.execute(SPLIT + "; ALTER TABLE t ADD moves int DEFAULT 0; INSERT INTO t SELECT 0, generate_series(0, 2)")
    with ThreadPoolExecutor() as pool:
        moves = sum(pool.map(move, range(3)))
    assert moves > 2 * rounds
    assert admin.execute("SELECT count(*), sum(moves), bool_and(k = moves % 3) FROM t").fetchone() == (3, moves, True)


def test_a_large_statement_spreads_over_many_partitions(database):
    client = database.connect()
    client.execute("CREATE TABLE t (id int PRIMARY KEY, body text) PARTITION BY HASH (id)")
    client.execute(";".join(f"CREATE TABLE t{it} PARTITION OF t FOR VALUES WITH (MODULUS 500, REMAINDER {it})" for it in range(500)))
    client.execute("INSERT INTO t SELECT i, repeat(md5(i::text), 20) FROM generate_series(1, 40000) i")
    assert client.execute("UPDATE t SET id = -id").rowcount == 40_000
    assert client.execute("SELECT count(*), max(id) FROM t").fetchone() == (40_000, -1)


@pytest.mark.short
def test_a_partition_with_a_locality_is_served_in_its_region(regional):
    clients = {region: it.connect() for region, it in regional.items()}
    clients[US].execute(CUSTOMERS)
    clients[US].execute("CREATE TABLE orders (country text, customer int, FOREIGN KEY (country, customer) REFERENCES customers ON UPDATE CASCADE)")
    clients[AP].execute("INSERT INTO customers VALUES ('us', 1), ('de', 2), ('jp', 3); INSERT INTO orders VALUES ('de', 2)")
    for statement in ("INSERT INTO customers VALUES ($1, 5)", "UPDATE customers SET name = 'x' WHERE country = $1"):
        clients[EU].execute(f"DEALLOCATE ALL; PREPARE p (text) AS {statement}")
        plan = str(clients[EU].execute("EXPLAIN EXECUTE p ('fr')").fetchall())
        assert re.search(r"Round Trips: 0", plan, re.IGNORECASE), plan
    clients[EU].execute("UPDATE customers SET country = 'jp' WHERE id = 2")
    clients[EU].execute(f"""CREATE TABLE customers_uk PARTITION OF customers FOR VALUES IN ('uk') LOCALITY REGIONAL IN "{EU}\"""")
    clients[AP].execute("INSERT INTO customers VALUES ('uk', 4)")
    for client in clients.values():
        found = client.execute("SELECT tableoid::regclass::text, id FROM customers WHERE country IN ('jp', 'uk') ORDER BY id")
        assert found.fetchall() == [("customers_ap", 2), ("customers_ap", 3), ("customers_uk", 4)]
        assert value(client, "SELECT country FROM orders") == "jp"


def test_a_restricted_partition_is_unreadable_through_its_parent_elsewhere(regional):
    admin, near = regional[US].connect(), regional[EU].connect()
    admin.execute(CUSTOMERS)
    admin.execute(f"ALTER TABLE customers_eu CONFIGURE ZONE USING constraints = '[+region={EU}]'")
    near.execute("INSERT INTO customers VALUES ('de', 1, 'secret'), ('us', 2, 'open')")
    assert value(near, "SELECT count(*) FROM customers") == 2
    assert admin.execute("SELECT name FROM customers WHERE country = %s", ["us"]).fetchall() == [("open",)]
    for statement in ("TABLE customers", "INSERT INTO customers VALUES ('fr', 3)", "UPDATE customers SET country = 'de' WHERE country = 'us'"):
        assert state(admin, statement) == "42501", statement
    assert state(near, "CREATE TABLE copied AS TABLE customers") == "42501"
    admin.execute("ALTER TABLE customers ADD COLUMN note text; CREATE INDEX ON customers (name)")
    admin.execute("ALTER TABLE customers DETACH PARTITION customers_eu")
    assert state(admin, "ALTER TABLE customers ATTACH PARTITION customers_eu FOR VALUES IN ('fr')") == "23514"
    admin.execute("ALTER TABLE customers ATTACH PARTITION customers_eu FOR VALUES IN ('de')")


def test_the_locality_of_a_parent_reaches_its_partitions(regional):
    admin, near = regional[US].connect(), regional[EU].connect()
    admin.execute(SPLIT + "; INSERT INTO t VALUES (1, 1), (5, 5)")
    admin.execute("ALTER TABLE t SET LOCALITY REGIONAL BY ROW")
    admin.execute("CREATE TABLE t_3 PARTITION OF t FOR VALUES IN (3)")
    near.execute("INSERT INTO t VALUES (3, 3)")
    assert admin.execute("SELECT crdb_region::text, n FROM t ORDER BY n").fetchall() == [(US, 1), (EU, 3), (US, 5)]
    assert state(admin, "ALTER TABLE t_3 SET LOCALITY GLOBAL") == "42P16"
    admin.execute("CREATE TABLE u (k int) PARTITION BY LIST (k); CREATE TABLE u_1 PARTITION OF u FOR VALUES IN (1); CREATE TABLE u_2 (k int)")
    admin.execute(f"ALTER TABLE u CONFIGURE ZONE USING constraints = '[+region={EU}]'")
    assert [state(admin, it) for it in ("TABLE u_1", "ALTER TABLE u ATTACH PARTITION u_2 DEFAULT")] == ["42501", "42P16"]
