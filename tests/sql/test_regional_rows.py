"""Queries, changes and constraints over partitions whose primaries are in different regions."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from harness import wait_until
from sessions import AP, EU, US, failure, value

SHOP = """
CREATE TABLE products (id int PRIMARY KEY) LOCALITY GLOBAL;
CREATE TABLE users (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n int DEFAULT 0) LOCALITY REGIONAL BY ROW;
CREATE TABLE orders (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    owner uuid REFERENCES users ON DELETE CASCADE,
    product int REFERENCES products
) LOCALITY REGIONAL BY ROW;
CREATE INDEX ON orders (owner);
INSERT INTO products SELECT generate_series(0, 19)
"""
COUNTERS = "CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT 0) LOCALITY REGIONAL BY ROW"
NEW_USER = "INSERT INTO users DEFAULT VALUES RETURNING id"


@pytest.fixture
def clients(regional) -> Iterator[list[psycopg.Connection]]:
    """Connections to a shop from us-east, eu-west and ap-northeast."""
    with regional[US].connect() as us, regional[EU].connect() as eu, regional[AP].connect() as ap:
        us.execute(SHOP)
        yield [us, eu, ap]


def explain(connection: psycopg.Connection, statement: str) -> dict:
    return value(connection, f"EXPLAIN (ANALYZE, FORMAT JSON) {statement}")[0]


def trips(connection: psycopg.Connection, statement: str) -> int:
    """Runs a statement, and counts its round trips before the commit."""
    return explain(connection, statement)["Actual Round Trips"]


def race(*runs: tuple[psycopg.Connection, str]) -> list[str]:
    """Runs statements at the same time. Returns the tag or the SQLSTATE of each."""

    def run(connection: psycopg.Connection, statement: str) -> str:
        try:
            return connection.execute(statement).statusmessage
        except psycopg.Error as error:
            return error.sqlstate

    with ThreadPoolExecutor() as pool:
        return list(pool.map(run, *zip(*runs)))


def assert_restricted(connection: psycopg.Connection, statement: str) -> None:
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match='super region "eu"'):
        connection.execute(statement)


def copy_lines(connection: psycopg.Connection, target: str, lines: Iterator[str]) -> None:
    with connection.cursor().copy(f"COPY {target} FROM STDIN (FORMAT csv)") as copy:
        copy.write("\n".join(lines))


@pytest.mark.short
def test_local_rows_need_no_other_primary(clients):
    eu = clients[1]
    eu.execute("SET lightcone.stay = on")
    user = value(eu, NEW_USER)
    order = value(eu, f"INSERT INTO orders (owner, product) VALUES ('{user}', 1) RETURNING id")
    same_region = "users u JOIN orders o ON o.crdb_region = u.crdb_region AND o.owner = u.id"
    for statement in [
        f"INSERT INTO orders VALUES (DEFAULT, '{user}', 2), (gen_random_uuid(), '{user}', 3)",
        f"SELECT * FROM users WHERE id = '{user}'",
        f"SELECT * FROM users WHERE id = '{user}' FOR UPDATE",
        f"UPDATE users SET n = 1 WHERE id = '{user}'",
        f"SELECT * FROM {same_region} WHERE u.id = '{user}'",
        f"SELECT * FROM {same_region} WHERE u.crdb_region = gateway_region()",
        f"SELECT * FROM orders o JOIN users u ON u.id = owner WHERE o.crdb_region = '{EU}'",
        "SELECT * FROM orders AS OF SYSTEM TIME follower_read_timestamp()",
        f"DELETE FROM orders WHERE id = '{order}'",
    ]:
        plan = explain(eu, statement)
        assert (plan["Regions"], plan["Round Trips"], plan["Actual Round Trips"]) == (EU, 0, 0), statement
        assert plan["Plan"]["Actual Rows"] > 0, statement
    copy_lines(eu, "orders (owner, product)", (f"{user},{product}" for product in range(3)))
    assert eu.execute("SELECT count(*) FROM orders WHERE crdb_region = %s", [EU]).fetchone() == (5,)
    assert failure(eu, "SELECT * FROM orders") == "55000"


def test_round_trips_do_not_grow_with_the_rows(clients):
    us, eu, ap = clients
    us.execute(COUNTERS)
    assert trips(eu, "INSERT INTO t SELECT generate_series(1, 200)") == 1
    assert trips(ap, "SELECT * FROM t WHERE id = 1") == trips(ap, "SELECT * FROM t WHERE id = 0") == 1
    assert trips(ap, "SELECT * FROM t ORDER BY id") == 1
    assert trips(ap, "INSERT INTO t SELECT generate_series(1, 300) ON CONFLICT (id) DO UPDATE SET n = 1") == 1
    plan = explain(us, "UPDATE t SET n = n + 1")
    assert (plan["Regions"], plan["Round Trips"], plan["Actual Round Trips"]) == (f"{AP}, {EU}, {US}", 2, 2)
    assert value(eu, "SELECT sum(n) FROM t") == 500
    eu.execute("INSERT INTO users (n) SELECT generate_series(1, 100)")
    assert trips(ap, "INSERT INTO orders (owner) SELECT id FROM users") == 2
    assert trips(us, "DELETE FROM users") == 3
    assert value(ap, "SELECT count(*) FROM orders") == 0


def test_a_deep_cascade_takes_one_batch_and_misses_no_new_child(clients):
    us, eu, ap = clients
    us.execute(f"{COUNTERS}; ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES t ON DELETE CASCADE; CREATE INDEX ON t (n)")
    chain, delete = "INSERT INTO t SELECT n + 1, n FROM generate_series(0, 49) n", "DELETE FROM t WHERE id = 0"
    us.execute("INSERT INTO t VALUES (0, NULL)")
    eu.execute(chain)
    assert trips(us, delete) == 2
    us.execute("INSERT INTO t VALUES (0, NULL)")
    eu.execute(chain)
    with ThreadPoolExecutor() as pool:
        with ap.transaction():
            ap.execute("INSERT INTO t VALUES (99, 50)")
            waiting = pool.submit(us.execute, delete)
            wait_until(lambda: value(ap, "SELECT count(*) FROM pg_locks WHERE NOT granted"), "the cascade waits")
        waiting.result()
    assert value(eu, "SELECT count(*) FROM t") == 0


@pytest.mark.parametrize("isolation", ["read committed", "repeatable read", "serializable"])
def test_one_region_wins_a_unique_key(clients, isolation):
    clients[0].execute(f"{COUNTERS}; ALTER TABLE t ADD UNIQUE (n) DEFERRABLE INITIALLY DEFERRED")
    for client in clients:
        client.execute(f"SET default_transaction_isolation = '{isolation}'")
    for key in range(3, 18, 3):
        for row in ["({key}, {own})", "(-{own}, -{key})"]:
            rows = [row.format(key=key, own=key + at) for at in range(3)]
            outcomes = race(*((client, f"INSERT INTO t VALUES {it}") for client, it in zip(clients, rows)))
            assert sorted(outcomes) == ["23505", "23505", "INSERT 0 1"]
    assert failure(clients[2], f"INSERT INTO users VALUES ('{value(clients[1], NEW_USER)}')") == "23505"


def test_upserts_and_moves_from_all_regions_lose_nothing(clients):
    us, eu, ap = clients
    us.execute(COUNTERS)
    for key in range(8):
        upsert = f"INSERT INTO t VALUES ({key}, 1) ON CONFLICT (id) DO UPDATE SET n = t.n + 1"
        move = f"UPDATE t SET n = n + 1, crdb_region = gateway_region() WHERE id = {key}"
        assert race(*((client, upsert) for client in clients)) == ["INSERT 0 1"] * 3
        assert race((us, upsert), (eu, move), (ap, move)) == ["INSERT 0 1", "UPDATE 1", "UPDATE 1"]
        outcomes = race((us, move), (eu, f"INSERT INTO t VALUES ({key})"), (ap, f"SELECT FROM t WHERE id = {key}"))
        assert outcomes == ["UPDATE 1", "23505", "SELECT 1"]
    assert ap.execute("SELECT *, crdb_region FROM t ORDER BY id").fetchall() == [(key, 7, US) for key in range(8)]


def test_a_child_and_the_removal_of_its_parent_exclude_each_other(clients):
    us, eu, ap = clients
    for key in range(8):
        insert = f"INSERT INTO orders (product) SELECT {key} FROM pg_sleep({key / 200})"
        outcomes = race((us, f"DELETE FROM products WHERE id = {key}"), (eu, insert))
        assert outcomes in (["DELETE 1", "23503"], ["23503", "INSERT 0 1"])
        user = value(ap, NEW_USER)
        insert = f"INSERT INTO orders (owner) VALUES ('{user}')"
        eu.execute(insert)
        assert race((ap, f"DELETE FROM users WHERE id = '{user}'"), (eu, insert), (us, insert))[0] == "DELETE 1"
    assert value(us, "SELECT count(owner) FROM orders") == 0
    for client in clients:
        client.execute("SET lock_timeout = 50")
    insert, delete = "INSERT INTO orders (product) VALUES (19)", "DELETE FROM products WHERE id = 19"
    for holder, held, waiter, blocked in [(eu, insert, us, delete), (us, delete, eu, insert)]:
        with holder.transaction(force_rollback=True):
            holder.execute(f"SET LOCAL lock_timeout = 0; {held}")
            assert failure(waiter, blocked) == "55P03"


def test_restricted_values_stay_in_their_placement(regional, clients):
    us, eu, _ = clients
    regional[US].alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    european, american = value(eu, NEW_USER), value(us, NEW_USER)
    assert value(us, f"SELECT n FROM users WHERE id = '{american}'") == 0
    assert value(us, f"SELECT count(*) FROM users WHERE crdb_region <> '{EU}'") == 1
    assert_restricted(us, "SELECT * FROM users")
    assert_restricted(us, f"SELECT * FROM users WHERE id IN ('{american}', '{european}')")
    assert_restricted(us, f"UPDATE users SET crdb_region = '{EU}' WHERE id = '{american}'")
    assert_restricted(us, f"INSERT INTO users VALUES ('{'0' * 32}')")
    assert value(eu, f"INSERT INTO users VALUES ('{european}') ON CONFLICT (id) DO UPDATE SET n = 1 RETURNING n") == 1
    with eu.transaction(force_rollback=True):
        assert_restricted(eu, f"INSERT INTO orders (owner, crdb_region) VALUES ('{european}', '{US}')")
    assert failure(us, f"INSERT INTO orders (owner) VALUES ('{european}')") == "23503"

    for client, product in [(eu, 1), (us, 2)]:
        client.execute(f"INSERT INTO orders (owner, product) VALUES ('{american}', {product})")
    assert failure(us, "DELETE FROM products WHERE id < 2") == "23503"
    assert trips(us, "DELETE FROM products WHERE id > 2") == 2
    assert_restricted(us, f"DELETE FROM users WHERE id = '{american}'")
    move = f"UPDATE users SET crdb_region = '{EU}' WHERE id = '{american}'"
    assert_restricted(eu, move)
    eu.execute(f"UPDATE orders SET crdb_region = '{EU}'; {move}")
    assert trips(eu, f"DELETE FROM users WHERE id = '{american}'") == 0
    assert value(eu, "SELECT count(*) FROM orders") == 0


def test_hidden_and_generated_region_columns(clients):
    us, eu, _ = clients
    region = f"CASE country WHEN 'fr' THEN '{EU}'::crdb_internal_region ELSE '{US}' END"
    column = f"r crdb_internal_region NOT NULL GENERATED ALWAYS AS ({region}) STORED"
    us.execute(f"{COUNTERS}; CREATE TABLE sites (country text, {column}) LOCALITY REGIONAL BY ROW AS r")
    assert trips(us, "INSERT INTO sites VALUES ('fr')") == 1
    plan = explain(eu, "SELECT * FROM sites WHERE country = 'fr'")["Plan"]
    assert (plan["Partitions"], plan["Actual Rows"]) == (EU, 1)
    copy_lines(eu, "t", iter(["1,2"]))
    assert us.execute("SELECT *, t::text, crdb_region FROM t").fetchall() == [(1, 2, "(1,2)", EU)]
    assert failure(us, f"INSERT INTO t VALUES (2, 2, '{US}')") == "42601"


def test_a_move_is_an_update_with_a_new_version(clients):
    us, eu, _ = clients
    us.execute(f"{COUNTERS}; INSERT INTO t VALUES (1, 2)")
    us.execute("CREATE TRIGGER z BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()")
    move = f"UPDATE t SET crdb_region = '{EU}' FROM (VALUES (1), (1)) twice (key) WHERE id = key RETURNING xmin"
    assert us.execute(move).fetchall() == eu.execute("SELECT xmin FROM t").fetchall()
    assert us.execute(move).fetchall() == []
    assert failure(us, "DROP FUNCTION suppress_redundant_updates_trigger") == "0A000"


def test_loads_and_results_may_exceed_a_batch_and_a_commit(clients):
    us, eu, ap = clients
    us.execute("CREATE TABLE t (id int PRIMARY KEY, product int REFERENCES products, x text) LOCALITY REGIONAL BY ROW")
    lines = (f"{key},1,{'x' * 4000},{EU if key < 4900 else AP}" for key in range(5000))
    copy_lines(eu, "t (id, product, x, crdb_region)", lines)
    with pytest.raises(psycopg.errors.UniqueViolation, match="line 1001"):
        copy_lines(ap, "t", (f"{key},1,{'x' * 4000}" for key in range(-1000, 1)))
    rows = eu.execute("SELECT id, x FROM t WHERE id = ANY (%s::int[]) ORDER BY id", [list(range(5000))])
    assert [row[0] for row in rows] == list(range(5000))


def test_a_statement_that_waits_for_ddl_uses_the_new_table(regional, clients):
    us, eu, _ = clients
    insert = "INSERT INTO users (n) VALUES (7)"
    with ThreadPoolExecutor() as pool, regional[EU].connect() as observer:
        with us.transaction():
            us.execute("CREATE UNIQUE INDEX ON users (n)")
            waiting = pool.submit(eu.execute, insert)
            wait_until(lambda: value(observer, "SELECT count(*) FROM pg_locks WHERE NOT granted"), "the insert waits")
        waiting.result()
    assert failure(us, insert) == "23505"
    eu.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO orders DEFAULT VALUES")
    us.execute("CREATE TABLE unrelated ()")
    eu.execute("INSERT INTO users (n) VALUES (100 + random() * 1e9); COMMIT")
