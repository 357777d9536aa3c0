"""The planner finds cheap plans. Work is measured in rows, never in time."""

from collections.abc import Iterator

import psycopg
import pytest
from restoring import running_nodes
from sessions import rows_read, serve_sql

pytestmark = pytest.mark.short

SCHEMA = """
CREATE TABLE users (id bigint PRIMARY KEY, email varchar(40) UNIQUE, team int, score int);
CREATE TABLE orders (id int PRIMARY KEY, user_id int, day date, state text, total int);
CREATE INDEX ON users (lower(email));
CREATE INDEX ON orders (user_id, day DESC);
CREATE INDEX ON orders (day) WHERE state = 'new';
CREATE VIEW spending AS SELECT user_id, sum(total) FROM orders GROUP BY user_id;
INSERT INTO users SELECT g, 'User' || g, g % 50, g FROM generate_series(1, 1000) g;
INSERT INTO orders SELECT g, g % 1000 + 1, date '2024-01-01' + g, CASE WHEN g > 3990 THEN 'new' END, g
FROM generate_series(1, 4000) g;
"""

# The parameter is 7, as a smallint.
SELECTIVE = [
    "SELECT * FROM users WHERE id = $1",
    "SELECT * FROM users WHERE id IN ($1, 8, 9) ORDER BY id DESC",
    "SELECT * FROM users WHERE id BETWEEN $1 AND 20",
    "SELECT * FROM users WHERE id = $1 OR email = 'User9'",
    "SELECT * FROM users WHERE email LIKE 'User7' || $1 || '%'",
    "SELECT * FROM users WHERE lower(email) = 'user' || $1",
    "SELECT * FROM users ORDER BY id DESC LIMIT $1",
    "SELECT min(id), max(email) FROM users",
    "SELECT max(day) FROM orders WHERE user_id = $1",
    "SELECT max(id) FROM orders WHERE user_id = $1",
    "SELECT * FROM orders WHERE user_id = $1 ORDER BY id LIMIT 1",
    "SELECT * FROM orders WHERE (user_id, day) > (995, '2024-01-01') ORDER BY user_id, day DESC LIMIT $1",
    "SELECT * FROM users u JOIN orders o ON o.user_id = u.id WHERE u.email = 'User7'",
    "SELECT * FROM users u LEFT JOIN orders o ON o.user_id = u.id WHERE o.id = $1",
    "SELECT * FROM orders o LEFT JOIN users u ON o.user_id = u.id ORDER BY o.id DESC LIMIT $1",
    "SELECT * FROM users u LEFT JOIN spending s ON s.user_id = u.id WHERE u.id = $1",
    "SELECT * FROM users u JOIN unnest(ARRAY[$1, 9]) k ON k = u.id",
    "SELECT * FROM users WHERE id IN (SELECT user_id FROM orders WHERE id = $1)",
    "SELECT * FROM users WHERE id = $1 AND id IN (SELECT user_id FROM orders)",
    "SELECT * FROM users u WHERE EXISTS (SELECT 1 FROM orders WHERE user_id = u.id AND id = $1 LIMIT 1)",
    "SELECT * FROM (SELECT id FROM users UNION SELECT id FROM orders) s WHERE id = $1",
    "SELECT * FROM (SELECT *, rank() OVER (PARTITION BY user_id ORDER BY day) FROM orders) s WHERE user_id = $1",
    "WITH s AS (SELECT * FROM users) SELECT * FROM s WHERE id = $1",
    "WITH RECURSIVE r AS (SELECT 500 AS k UNION SELECT score / 2 FROM users JOIN r ON id = k) TABLE r",
    "UPDATE users SET score = v.score FROM (VALUES ($1, 7), (8, 8)) v (id, score) WHERE users.id = v.id",
    """UPDATE orders SET total = id WHERE id IN
    (SELECT id FROM orders WHERE state = 'new' ORDER BY day LIMIT 2 FOR UPDATE SKIP LOCKED)""",
    "UPDATE orders SET total = id WHERE id = (SELECT id FROM orders WHERE state = 'new' LIMIT 1 FOR UPDATE)",
]

UNINDEXED = [
    "SELECT team, sum(total) FROM users JOIN orders ON total = score GROUP BY team",
    "SELECT * FROM users FULL JOIN orders ON total = score",
    "SELECT * FROM users a, users b, orders WHERE a.score = total AND b.score = total",
    "SELECT * FROM users WHERE score NOT IN (SELECT total FROM orders)",
    "SELECT * FROM users WHERE (score, team) IN (SELECT total, total FROM orders)",
    "SELECT * FROM users WHERE (score, team) NOT IN (SELECT total, total FROM orders)",
    "SELECT * FROM users WHERE NOT EXISTS (SELECT FROM orders WHERE total = score)",
    "SELECT (SELECT count(*) FROM orders WHERE total = score) FROM users",
]


@pytest.fixture(scope="module")
def shop(tmp_path_factory) -> Iterator[psycopg.Connection]:
    """On a node of its own, because the default limit of memory depends on the machine."""
    with running_nodes(tmp_path_factory.mktemp("n")) as nodes:
        server = serve_sql(node := nodes.init("us-east"), f"memory_bytes_max = {256 << 20}")
        node.start()
        with server.connect(cursor_factory=psycopg.RawCursor) as connection:
            connection.execute(SCHEMA)
            yield connection


def analyze(connection: psycopg.Connection, query: str) -> dict:
    parameters = [7] * ("$1" in query)
    return connection.execute(f"EXPLAIN (ANALYZE, FORMAT JSON) {query}", parameters, prepare=True).fetchone()[0][0]["Plan"]


@pytest.mark.parametrize("query", SELECTIVE)
def test_a_selective_statement_reads_few_rows(shop, query):
    assert 0 < rows_read(analyze(shop, query)) <= 30


@pytest.mark.parametrize("query", UNINDEXED)
def test_a_join_without_an_index_is_not_quadratic(shop, query):
    assert 5_000 <= rows_read(analyze(shop, query)) <= 30_000


def test_two_tables_are_joined_by_the_equality_that_follows_from_a_third(database):
    with database.connect() as connection:
        connection.execute("""
            CREATE TABLE nations AS SELECT g AS id, g AS code FROM generate_series(1, 100) g; ALTER TABLE nations ADD UNIQUE (code);
            CREATE TABLE buyers AS SELECT g % 100 + 1 AS nation, g AS id FROM generate_series(1, 5000) g; CREATE INDEX ON buyers (nation, id);
            CREATE TABLE sellers AS SELECT g % 100 + 1 AS nation, g AS id FROM generate_series(1, 5000) g; CREATE INDEX ON sellers (id)
        """)
        query = "SELECT FROM nations n, sellers s, buyers b WHERE n.id = s.nation AND s.nation = b.nation AND s.id = b.id AND code = 7"
        assert len(connection.execute(query).fetchall()) == 50
        assert rows_read(analyze(connection, query)) <= 101


def test_a_prepared_join_is_planned_again_when_its_tables_grow(database):
    query = "SELECT * FROM large JOIN small USING (id)"
    with database.connect() as connection:
        connection.execute("CREATE TABLE large (id int PRIMARY KEY); CREATE TABLE small AS SELECT 1 AS id")
        connection.execute("INSERT INTO large VALUES (0)")
        assert analyze(connection, query)["Node Type"] == "Hash Join"
        connection.execute("INSERT INTO large SELECT generate_series(1, 5000)")
        assert rows_read(analyze(connection, query)) == 2


def test_explain_prints_a_tree_and_changes_nothing(shop):
    lines = shop.execute("EXPLAIN (COSTS OFF) DELETE FROM users u WHERE id = 7 AND team > 1").fetchall()
    assert [line for (line,) in lines] == [
        "Delete on users",
        "  ->  Index Scan using users_pkey on users u",
        "        Index Cond: (u.id = 7)",
        "        Filter: (u.team > 1)",
    ]
    assert shop.execute("SELECT count(*) FROM users").fetchone() == (1000,)


def test_a_result_names_the_origins_and_modifiers_of_its_columns(either):
    with either.connect() as connection:
        connection.execute("CREATE TABLE t (a int, b varchar(5))")
        (oid,) = connection.execute("SELECT 't'::regclass::oid").fetchone()
        result = connection.execute("SELECT s.*, coalesce(b, b), b || b FROM (SELECT b, a FROM t) s").pgresult
        found = [(result.ftable(it), result.ftablecol(it), result.fmod(it)) for it in range(4)]
    assert found == [(oid, 2, 9), (oid, 1, -1), (0, 0, 9), (0, 0, -1)]


def nest(template: str, core: str, depth: int) -> str:
    for _ in range(depth):
        core = template.format(core)
    return core


WIDE = "repeat('x', 1000000) || g"
EXCESSIVE = {
    "one group": ("SELECT " + ", ".join(f"array_agg({WIDE} || {it})" for it in range(100)) + " FROM generate_series(1, 10) g", "53200"),
    "one row": ("SELECT " + ", ".join(["repeat('x', 1000000 + g)"] * 1000) + " FROM abs(1) g", "53200"),
    "doubling": ("SELECT " + nest("({} BETWEEN true AND true)", "true", 40), "53200"),
    "joins": ("SELECT 1 FROM " + ", ".join(f"users u{it}" for it in range(3000)), "54001"),
    "chain": ("WITH c0 AS (SELECT 1)" + "".join(f", c{it + 1} AS (TABLE c{it})" for it in range(1500)) + " SELECT 1", "54001"),
}


@pytest.mark.parametrize("name", EXCESSIVE)
def test_an_excessive_statement_fails_and_frees_its_memory(shop, name):
    query, state = EXCESSIVE[name]
    with pytest.raises(psycopg.Error) as failure:
        shop.execute(query)
    assert failure.value.sqlstate == state
    assert shop.execute(f"SELECT count(DISTINCT {WIDE}) FROM generate_series(1, 30) g").fetchone() == (30,)


def test_the_deepest_plans_run(shop):
    chain = "".join(f", c{it + 1} AS (SELECT DISTINCT k + k - 1 AS k FROM c{it} ORDER BY 1)" for it in range(990))
    assert shop.execute(f"WITH c0 (k) AS (SELECT 1){chain} SELECT * FROM c990 WHERE k = 1").fetchall() == [(1,)]
    nested = nest("SELECT u.id FROM users u LEFT JOIN ({}) s ON s.id = u.id WHERE u.id < 2", "SELECT 1 AS id", 40)
    assert shop.execute(nested).fetchall() == [(1,)]


def test_an_endless_product_can_be_interrupted(shop):
    with pytest.raises(psycopg.errors.QueryCanceled), shop.transaction():
        shop.execute("SET LOCAL statement_timeout = 50")
        shop.execute("SELECT count(*) FROM orders a, orders b, orders c, orders d")
