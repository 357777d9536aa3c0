"""RESTORE TABLE and RESTORE DATABASE in a running cluster, and rows that stay erased."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime

import psycopg
import pytest
from harness import wait_until
from restoring import lightcone, moment, utc, wait_agreeing
from sessions import AP, EU, US, failure, serve_sql, value

SCHEMA = """
CREATE TYPE state AS ENUM ('open', 'paid');
CREATE SCHEMA books;
CREATE TABLE customers (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email text UNIQUE, boss int REFERENCES customers);
CREATE TABLE orders (
    id serial PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE, states state[],
    state state DEFAULT 'open' CHECK (state <> 'open' OR id > 0), total numeric, gross numeric GENERATED ALWAYS AS (total * 2) STORED
);
CREATE TABLE books.invoices (id int PRIMARY KEY, customer bigint REFERENCES customers ON DELETE SET NULL);
CREATE INDEX unassigned ON books.invoices (id) WHERE customer IS NULL;
CREATE INDEX ON books.invoices (customer);
CREATE TABLE visits (customer int REFERENCES customers);
CREATE VIEW paid AS SELECT id FROM orders WHERE state = 'paid';
COMMENT ON TABLE orders IS 'what was bought';
INSERT INTO customers (email) VALUES ('ann-9f3a@example.org'), ('bob@example.org');
INSERT INTO orders (customer, state, states, total) VALUES (1, 'open', NULL, 5), (2, 'paid', '{paid,NULL}', 7);
INSERT INTO books.invoices VALUES (1, 1), (2, 2);
INSERT INTO visits VALUES (1), (2);
ALTER TABLE orders ADD COLUMN note text DEFAULT 'none'
"""
ORDERS = "SELECT string_agg(o::text, ' ' ORDER BY id) FROM {} o"


def as_of(ms: int) -> str:
    return f"AS OF SYSTEM TIME '{datetime.fromtimestamp(ms / 1000, UTC).isoformat()}'"


def archiving(node, tmp_path, region):
    """Each region has an archive of its own."""
    (archive := tmp_path / f"archive-{region}").mkdir(exist_ok=True)
    node.archive_to(url=archive, location=region)
    node.sql, node.archive = serve_sql(node), archive
    return node


def connect(node, name="shop", user="default"):
    return replace(node.sql, name=name, user=user).connect(password="secret")


@pytest.fixture
def node(nodes, tmp_path):
    node = archiving(nodes.init(US), tmp_path, US)
    node.start().wait_archived(1)
    node.sql.create("shop").connect().execute(SCHEMA)
    return node


def test_restored_tables_keep_their_triggers_types_and_policies(node):
    client = connect(node)
    client.execute("""CREATE DOMAIN small AS int CHECK (VALUE < 10); CREATE TYPE pair AS (n small, state state);
        CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql IMMUTABLE RETURN 2 * $1;
        CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := twice(NEW.n); RETURN NEW; END';
        CREATE TABLE t (n small, p pair); CREATE UNIQUE INDEX ON t (twice(n));
        CREATE TRIGGER fill BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION fill();
        CREATE POLICY low ON t USING (t.n < twice(2)); ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        CREATE USER app PASSWORD 'secret'; GRANT SELECT ON t TO app; INSERT INTO t VALUES (1, (1, 'paid')), (2, NULL)""")
    before = as_of(moment())
    client.execute(f"RESTORE TABLE t {before} INTO old")
    connect(node, "postgres").execute(f"RESTORE DATABASE shop {before} INTO copy")
    for database, table in [("shop", "old"), ("copy", "t")]:
        client = connect(node, database)
        assert value(client, f"INSERT INTO {table} VALUES (3) RETURNING n") == 6
        assert [failure(client, f"INSERT INTO {table} VALUES ({n})") for n in (1, 5)] == ["23505", "23514"]
        assert connect(node, database, "app").execute(f"SELECT n, to_json(p) FROM {table}").fetchall() == [(2, {"n": 1, "state": "paid"})]
    connect(node).execute("DROP FUNCTION fill CASCADE")
    assert failure(connect(node), f"RESTORE TABLE t {before} INTO older") == "42704"


def test_a_restored_table_needs_the_extensions_of_its_indexes(node):
    client = connect(node)
    client.execute("CREATE EXTENSION pg_trgm; CREATE TABLE t AS SELECT 'word' AS s; CREATE INDEX ON t USING gin (s gin_trgm_ops)")
    client.execute("CREATE MATERIALIZED VIEW v AS TABLE t")
    before = as_of(moment())
    client.execute(f"RESTORE TABLE t {before} INTO old")
    assert value(client, "SELECT s FROM old WHERE s LIKE '%ord%'") == "word"
    assert failure(client, f"RESTORE TABLE v {before} INTO w") == "42809"
    connect(node, "postgres").execute(f"RESTORE DATABASE shop {before} INTO copy")
    connect(node, "copy").execute("INSERT INTO t VALUES ('more'); REFRESH MATERIALIZED VIEW v")
    assert value(connect(node, "copy"), "SELECT count(*) FROM v") == 2
    client.execute("DROP EXTENSION pg_trgm CASCADE")
    assert failure(client, f"RESTORE TABLE t {before} INTO older") == "42704"


@pytest.mark.short
def test_a_dropped_table_returns_with_its_rows_types_sequence_and_grants(node):
    client = connect(node)
    client.execute("CREATE USER app PASSWORD 'secret'; CREATE USER gone; GRANT SELECT ON orders TO app, gone")
    rows, before = value(client, ORDERS.format("orders")), as_of(moment())
    client.execute("UPDATE orders SET total = 0; REVOKE SELECT ON orders FROM gone")
    client.execute("ALTER TYPE state ADD VALUE 'new' BEFORE 'open'")
    assert failure(client, f"RESTORE TABLE orders {before}") == "42P07"
    client.execute(f"RESTORE TABLE orders {before} INTO books.old")
    assert value(client, ORDERS.format("books.old")) == rows
    assert value(client, "INSERT INTO books.old (total) VALUES (1) RETURNING id") > 2
    assert value(client, "SELECT nextval('orders_id_seq')") == 3, "the copy has its own sequence"
    assert failure(client, "INSERT INTO books.old (id) VALUES (1)") == "23505"
    client.execute("DROP TABLE books.old, orders CASCADE; DROP TYPE state")
    node.stop(is_crash=True)
    client = connect(node.start())
    client.execute(f"RESTORE TABLE orders {before}")
    assert value(connect(node, user="app"), ORDERS.format("orders")) == rows
    assert not value(client, "SELECT has_table_privilege('gone', 'orders', 'SELECT')")
    assert value(client, "SELECT obj_description('orders'::regclass) || 'orders_pkey'::regclass") == "what was boughtorders_pkey"
    assert not list(node.data.glob("restoring/*"))


def test_a_dropped_database_returns_as_pg_dump_saw_it(node):
    def dump(name):
        lines = replace(node.sql, name=name).run("pg_dump").splitlines()
        return [line for line in lines if "setval" not in line and "restrict" not in line]

    connect(node).execute("CREATE USER app PASSWORD 'secret'; GRANT USAGE ON SCHEMA books TO app; GRANT SELECT ON books.invoices TO app")
    expected, before = dump("shop"), as_of(moment())
    admin = connect(node, "postgres")
    assert failure(admin, f"RESTORE DATABASE shop {before}") == "42P04"
    admin.execute("DROP DATABASE shop WITH (FORCE)")
    admin.execute(f"RESTORE DATABASE shop {before} INTO copy")
    assert dump("copy") == expected
    assert value(connect(node, "copy", user="app"), "SELECT count(*) FROM books.invoices") == 2
    client = connect(node, "copy")
    assert value(client, "INSERT INTO customers (email) VALUES ('cy') RETURNING id") > 2
    assert failure(client, "INSERT INTO visits VALUES (-1)") == "23503"
    assert value(client, "SELECT array_agg(id) FROM paid") == [2]


def test_bad_requests_change_nothing(node):
    client, now = connect(node), as_of(moment())
    client.execute("CREATE USER boss PASSWORD 'secret'; GRANT pg_database_owner TO boss; CREATE TABLE later ()")
    refusals = {
        "RESTORE TABLE orders INTO copy": "42601",
        "RESTORE DATABASE shop INTO copy": "42601",
        "RESTORE TABLE orders AS OF SYSTEM TIME 'noon' INTO copy": "22007",
        "RESTORE TABLE orders AS OF SYSTEM TIME '2999-01-01' INTO copy": "22023",
        "RESTORE DATABASE shop AS OF SYSTEM TIME '2001-01-01' INTO copy": "55000",
        f"RESTORE TABLE later {now} INTO copy": "42P01",
        f"RESTORE TABLE paid {now} INTO copy": "42809",
        f"RESTORE DATABASE absent {now} INTO copy": "3D000",
        f"SELECT 1; RESTORE TABLE orders {now} INTO copy": "25001",
    }
    assert {statement: failure(client, statement) for statement in refusals} == refusals
    assert failure(connect(node, user="boss"), f"RESTORE TABLE orders {now} INTO copy") == "42501"
    assert value(client, "SELECT to_regclass('copy') IS NULL AND 'copy' NOT IN (SELECT datname FROM pg_database)")


def check_without_ann(client):
    assert value(client, "SELECT array_agg(id) FROM customers WHERE email > ''") == [2]
    assert value(client, "SELECT count(*) FROM customers") == value(client, "SELECT count(*) FROM orders") == 1
    assert value(client, "SELECT array_agg(customer) FROM visits") == [2]
    assert value(client, "SELECT array_agg(id) FROM books.invoices WHERE customer IS NULL") == [1]
    assert value(client, "SELECT count(*) FROM books.invoices WHERE customer = 1") == 0


@pytest.mark.short
def test_erased_rows_stay_erased_after_every_kind_of_restore(nodes, node, tmp_path):
    client, backups = connect(node), tmp_path / "backups"
    node.cli("backup", "--region", US, "--to", backups)
    before = moment()
    client.execute("BEGIN; ERASE FROM orders; ROLLBACK")
    client.execute("DELETE FROM visits WHERE customer = 1; ALTER TABLE customers RENAME TO people")
    assert client.execute("ERASE FROM people WHERE email LIKE 'ann%'").rowcount == 1
    client.execute("DELETE FROM orders")
    node.cli("erase", "purge", "--backups", backups)
    client.execute(f"RESTORE DATABASE shop {as_of(before)} INTO copy")
    check_without_ann(connect(node, "copy"))
    client.execute("INSERT INTO people OVERRIDING SYSTEM VALUE VALUES (1, 'new')")
    client.execute(f"RESTORE TABLE people {as_of(moment())} INTO recent")
    assert value(client, "SELECT email FROM recent WHERE id = 1") == "new"
    connect(node, "postgres").execute("DROP DATABASE shop WITH (FORCE)")
    node.wait_archived()
    node.stop()
    for source in (["--from", backups], ["--from", node.archive, "--to-time", utc(before)]):
        restored = nodes.init(US)
        restored.sql = serve_sql(restored)
        assert restored.restore(*source)["erased"] == 3
        assert not [path for path in restored.data.rglob("*") if path.is_file() and b"ann-9f3a" in path.read_bytes()]
        check_without_ann(connect(restored.start()))
        wait_until(lambda it=restored: "sql@shop" in str(it.get("/v1/erased-keys")), "the new cluster has the list")


def test_an_erased_row_returns_neither_in_another_partition_nor_in_a_materialized_view(node):
    client = connect(node)
    client.execute(f'ALTER DATABASE shop PRIMARY REGION "{US}"')
    client.execute("""
        CREATE TABLE users (kind int, id int, PRIMARY KEY (kind, id)) PARTITION BY LIST (kind);
        CREATE TABLE staff PARTITION OF users FOR VALUES IN (1) LOCALITY GLOBAL;
        CREATE TABLE others PARTITION OF users DEFAULT;
        INSERT INTO users VALUES (1, 1), (2, 2), (3, 3), (4, 1);
        CREATE MATERIALIZED VIEW ids AS SELECT id FROM users; CREATE INDEX ON ids (id);
        CREATE MATERIALIZED VIEW again AS TABLE ids;
        CREATE MATERIALIZED VIEW unrelated AS SELECT 7""")
    before = as_of(moment())
    client.execute("""
        UPDATE users SET kind = 5 WHERE kind = 1;
        CREATE TABLE guests (LIKE users);
        WITH moved AS (DELETE FROM users WHERE kind = 2 RETURNING *) INSERT INTO guests TABLE moved;
        ALTER TABLE users ATTACH PARTITION guests FOR VALUES IN (2)""")
    client.execute("ERASE FROM users WHERE kind IN (2, 5)")
    client.execute(f"RESTORE DATABASE shop {before} INTO copy")
    copy = connect(node, "copy")
    assert copy.execute("TABLE users ORDER BY 1").fetchall() == [(3, 3), (4, 1)]
    assert value(copy, "SELECT array_agg(matviewname::text) FROM pg_matviews WHERE ispopulated") == ["unrelated"]
    copy.execute("REFRESH MATERIALIZED VIEW ids")
    assert value(copy, "SELECT sum(id) FROM ids") == 4


def test_a_restore_without_erased_rows_keeps_every_constraint(node):
    client = connect(node)
    client.execute("""
        CREATE TABLE users (id int PRIMARY KEY, code int NOT NULL);
        CREATE TABLE posts (author int DEFAULT 0 REFERENCES users ON DELETE SET DEFAULT);
        CREATE TABLE cards (holder int UNIQUE DEFAULT 0 REFERENCES users ON DELETE SET DEFAULT);
        CREATE TABLE notes (author int DEFAULT -1 REFERENCES users ON DELETE SET DEFAULT);
        INSERT INTO users VALUES (0, 9), (1, 2), (2, 1);
        INSERT INTO posts VALUES (1); INSERT INTO cards VALUES (0), (1); INSERT INTO notes VALUES (1)""")
    before = as_of(moment())
    client.execute("DROP TABLE posts, cards, notes; ALTER TABLE users DROP CONSTRAINT users_pkey, ADD PRIMARY KEY (code)")
    client.execute("ERASE FROM users WHERE id = 1")
    client.execute(f"RESTORE DATABASE shop {before} INTO copy")
    expected = {"users": "(0,9) (2,1)", "posts": "(0)", "cards": "(0)", "notes": None}
    rows = "SELECT string_agg(t::text, ' ' ORDER BY t::text) FROM {} t"
    assert {table: value(connect(node, "copy"), rows.format(table)) for table in expected} == expected


def test_restricted_rows_are_restored_by_their_own_region_and_stay_restricted(nodes, tmp_path):
    us = archiving(nodes.init(US), tmp_path, US).start()
    eu, ap = (archiving(nodes.join(us, region), tmp_path, region) for region in (EU, AP))
    wait_agreeing(us, eu.start(), ap.start())
    for it in (us, eu, ap):
        it.wait_archived()
    us.sql.connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{US}" REGIONS "{EU}", "{AP}"')
    admin, european = connect(us), connect(eu)
    for statement in (
        f'ALTER DATABASE shop ADD SUPER REGION europe VALUES "{EU}"',
        "CREATE TABLE products (id int PRIMARY KEY) LOCALITY GLOBAL; INSERT INTO products VALUES (1)",
        "CREATE TABLE people (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text, likes int REFERENCES products)",
        "ALTER TABLE people SET LOCALITY REGIONAL BY ROW",
        "CREATE INDEX ON people (name); INSERT INTO people (name) VALUES ('Sam')",
        "CREATE TABLE pay (name text PRIMARY KEY); CREATE TABLE plain (id int)",
        f"ALTER TABLE pay CONFIGURE ZONE USING constraints = '[+region={EU}]'",
    ):
        admin.execute(statement)
    european.execute("INSERT INTO people (name, likes) VALUES ('Ada-5c1e', 1), ('Erased', 1); INSERT INTO pay VALUES ('Ada-5c1e')")
    # A node that gets a new partition begins a new timeline, and no time in between can be restored.
    wait_agreeing(us, eu, ap)
    for it in (us, eu, ap):
        it.wait_archived()
    before = as_of(moment())
    european.execute("ERASE FROM people WHERE name = 'Erased'; DELETE FROM people; DELETE FROM pay")
    warning = f"the backups of {EU} do not get the erased keys of sql@shop:"
    exports = [lightcone("erase", "export", "--backups", eu.archive, "--at", it.url) for it in (us, eu)]
    assert [(it.returncode, warning in it.stderr) for it in exports] == [(0, True), (0, False)]

    for table in ("people", "pay"):
        admin.execute(f"RESTORE TABLE {table} {before} INTO old_{table}")
    connect(ap, "postgres").execute(f"RESTORE DATABASE shop {before} INTO copy")
    for name, prefix in (("shop", "old_"), ("copy", "")):
        regions = f"SELECT array_agg(name || ' ' || crdb_region ORDER BY name) FROM {prefix}people WHERE name > ''"
        assert value(connect(eu, name), regions) == [f"Ada-5c1e {EU}", f"Sam {US}"]
        assert value(connect(eu, name), f"SELECT name FROM {prefix}pay") == "Ada-5c1e"
        assert failure(connect(us, name), regions) == failure(connect(us, name), f"TABLE {prefix}pay") == "42501"
    for outside in (us, ap):
        assert not [path for path in outside.data.rglob("*") if path.is_file() and b"Ada-5c1e" in path.read_bytes()]

    european.execute(f'ALTER DATABASE shop SET PRIMARY REGION "{EU}"')
    european.execute(f'ALTER TABLE plain SET LOCALITY REGIONAL BY TABLE IN "{EU}"')
    assert failure(european, f"RESTORE TABLE plain {before} INTO wider") == "42501"
    assert failure(european, f"RESTORE DATABASE shop {before} INTO wider") == "42501"
    european.execute("ALTER DATABASE shop DROP SUPER REGION europe")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="would be stored in every region"):
        european.execute(f"RESTORE TABLE people {before} INTO wider")


def test_a_table_beyond_the_limit_of_a_commit_is_restored(node):
    client = connect(node)
    client.execute("CREATE TABLE big (id int PRIMARY KEY, pad text)")
    client.execute("INSERT INTO big SELECT i, repeat(md5(i::text), 10) FROM generate_series(1, 100000) i")
    before = as_of(moment())
    client.execute("TRUNCATE big; SET statement_timeout = 50")
    assert failure(client, f"RESTORE TABLE big {before} INTO copy") == "57014"
    client.execute("RESET statement_timeout")
    client.execute(f"RESTORE TABLE big {before} INTO copy")
    assert value(client, "SELECT count(*) FROM copy WHERE id > 0 AND pad = repeat(md5(id::text), 10)") == 100_000
    client.execute("TRUNCATE copy")
    with ThreadPoolExecutor() as pool:
        restoring = pool.submit(failure, client, f"RESTORE DATABASE shop {before} INTO closed")
        observer = connect(node)
        wait_until(lambda: value(observer, "SELECT count(*) FROM pg_database WHERE datname = 'closed'"), "it is created")
        with pytest.raises(psycopg.OperationalError, match="is being restored"):
            connect(node, "closed")
        client.cancel()
        assert restoring.result() == "57014"
    assert not value(client, "SELECT count(*) FROM pg_database WHERE datname = 'closed'")


def test_a_restored_table_that_is_restricted_later_is_not_restored_everywhere(nodes, tmp_path):
    us = archiving(nodes.init(US), tmp_path, US).start()
    wait_agreeing(us, eu := archiving(nodes.join(us, EU), tmp_path, EU).start())
    eu.wait_archived()
    eu.sql.connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{EU}" REGIONS "{US}"')
    (client := connect(eu)).execute("CREATE TABLE pay (name text); INSERT INTO pay VALUES ('Ada')")
    before = as_of(moment())
    client.execute("DROP TABLE pay")
    client.execute(f"RESTORE TABLE pay {before}")
    client.execute(f"ALTER TABLE pay CONFIGURE ZONE USING constraints = '[+region={EU}]'")
    assert failure(client, f"RESTORE TABLE pay {before} INTO wider") == "42501"


def test_a_dropped_table_is_refused_only_if_it_was_itself_moved_into_a_restriction(nodes, tmp_path):
    us = archiving(nodes.init(US), tmp_path, US).start()
    wait_agreeing(us, eu := archiving(nodes.join(us, EU), tmp_path, EU).start())
    eu.wait_archived()
    eu.sql.connect().execute(f'CREATE DATABASE shop PRIMARY REGION "{EU}" REGIONS "{US}"')
    for table in ("pay", "plain"):
        (client := connect(eu)).execute(f"CREATE TABLE {table} AS SELECT 1 AS id")
    before = as_of(moment())
    client.execute(f"ALTER TABLE pay CONFIGURE ZONE USING constraints = '[+region={EU}]'")
    client.execute("DROP TABLE pay, plain")
    client.execute(f"RESTORE TABLE plain {before}")
    assert (value(client, "TABLE plain"), failure(client, f"RESTORE TABLE pay {before}")) == (1, "42501")
