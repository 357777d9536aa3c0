"""Statistics give the plans that PostgreSQL has, and show nothing that their reader could not select."""

import psycopg
import pytest
from sessions import EU, US, rows_read, value
from skewed_shop import TABLES, Shop

SEEDS = range(6)
QUERIES = 150


def load(connection: psycopg.Connection, shop: Shop) -> None:
    with connection.transaction():
        connection.execute(TABLES)
        for table, rows in shop.rows().items():
            with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                copy.write("".join("\t".join(r"\N" if it is None else str(it) for it in row) + "\n" for row in rows))
        connection.execute("; ".join(shop.indexes()))


def work(connection: psycopg.Connection, query: str) -> int:
    return rows_read(value(connection, f"EXPLAIN (ANALYZE, TIMING OFF, FORMAT JSON) {query}")[0]["Plan"])


@pytest.mark.parametrize("seed", SEEDS)
def test_queries_on_skewed_data_read_about_as_many_rows_as_in_postgresql(reference, database, seed):
    # Bitmap scans hide the index entries that they read and then discard.
    with reference.connect(options="-c enable_bitmapscan=off") as theirs, database.connect() as ours:
        load(theirs, Shop(seed))
        theirs.execute("ANALYZE")
        load(ours, Shop(seed))
        wasteful = []
        for query in Shop(seed).queries(QUERIES):
            assert ours.execute(query).fetchall() == theirs.execute(query).fetchall(), query
            if (found := work(ours, query)) > 3 * (expected := work(theirs, query)) + 50:
                wasteful.append(f"{found} rows against {expected}: {query}")
    # Both servers sample, and so either can be on the wrong side of a close choice.
    assert len(wasteful) <= QUERIES // 30, "\n".join(wasteful)


SKEWED = """
CREATE TABLE t (id int PRIMARY KEY, kind text, owner int); CREATE INDEX ON t (kind); CREATE INDEX ON t (owner);
INSERT INTO t SELECT g, CASE WHEN g % 500 = 1 THEN 'rare' ELSE 'usual' END, g % 100 FROM generate_series(1, 5000) g
"""


@pytest.mark.short
def test_a_prepared_statement_is_planned_for_its_values(database):
    with database.connect() as connection:
        connection.execute(f"BEGIN; {SKEWED}")
        connection.execute("PREPARE page AS SELECT id FROM t WHERE kind = $1 ORDER BY id LIMIT 5")
        connection.execute("PREPARE form(int, text) AS SELECT count(*) FROM t WHERE ($1 IS NULL OR owner = $1) AND ($2 IS NULL OR kind = $2)")
        assert max(work(connection, f"EXECUTE page('{kind}')") for kind in ("rare", "usual")) <= 10
        cases = {"7, NULL": 50, "NULL, 'rare'": 10, "NULL, NULL": 5000, "1, 'usual'": 40, "8, NULL": 50}
        assert {it: value(connection, f"EXECUTE form({it})") for it in cases} == cases
        assert [work(connection, f"EXECUTE form({it})") for it in cases] == [50, 10, 5000, 50, 50]


@pytest.mark.short
def test_pg_stats_describes_a_sample_of_sparse_rows(database):
    with database.connect() as connection:
        connection.execute(f"{SKEWED}; CREATE TABLE other AS SELECT generate_series(1, 30000)")
        connection.execute("INSERT INTO t SELECT g, NULL, 0 FROM generate_series(5001, 10000) g; DELETE FROM t WHERE id % 5 = 0")
        query = "SELECT attname, null_frac, n_distinct, most_common_vals, histogram_bounds::int[] FROM pg_stats"
        identifier, owner = connection.execute(f"{query} WHERE tablename = 't' AND attname <> 'kind' ORDER BY 1")
        assert identifier[:4] == ("id", 0, -1, None)
        assert identifier[4][50] == pytest.approx(5000, abs=600)
        assert owner[3].startswith("{0")
        assert value(connection, "SELECT null_frac FROM pg_stats WHERE attname = 'kind'") == pytest.approx(0.5, abs=0.06)


@pytest.mark.short
def test_statistics_tell_nothing_of_erased_rows_or_to_limited_users(database, database_name):
    shown = "SELECT string_agg(attname || coalesce(most_common_vals, ''), ' ' ORDER BY attname) FROM pg_stats WHERE attname <> 'owner'"
    with database.connect() as connection:
        connection.execute(f"{SKEWED}; UPDATE t SET kind = CASE WHEN id % 10 = 0 THEN 'Ada' ELSE 'usual' END")
        estimate = "EXPLAIN (FORMAT JSON) SELECT * FROM t WHERE kind = 'Ada'"
        assert value(connection, shown) == "id kind{usual,Ada}"
        assert value(connection, estimate)[0]["Plan"]["Plan Rows"] > 300
        connection.execute("ERASE FROM t WHERE kind = 'Ada'")
        assert (value(connection, shown), value(connection, estimate)[0]["Plan"]["Plan Rows"]) == ("id kind{usual}", 1)
        connection.execute(f"CREATE ROLE {database_name}; GRANT SELECT (id) ON t TO {database_name}")
        connection.execute(f"SET ROLE {database_name}")
        assert value(connection, shown) == "id"
        connection.execute(f"RESET ROLE; ALTER TABLE t ENABLE ROW LEVEL SECURITY; SET ROLE {database_name}")
        assert value(connection, shown) is None
        connection.execute(f"RESET ROLE; GRANT SELECT ON t TO {database_name}; CREATE POLICY p ON t USING (id < 0); SET ROLE {database_name}")
        assert len({value(connection, estimate.replace("Ada", it))[0]["Plan"]["Plan Rows"] for it in ("usual", "absent")}) == 1


def test_statistics_of_restricted_rows_stay_in_their_region(regional):
    regional[US].alter(f'ADD SUPER REGION europe VALUES "{EU}"')
    with regional[US].connect() as us, regional[EU].connect() as eu:
        us.execute("CREATE TABLE t (name text) LOCALITY REGIONAL BY ROW")
        eu.execute("INSERT INTO t SELECT 'Ada' FROM generate_series(1, 600)")
        us.execute("INSERT INTO t SELECT 'Bob' FROM generate_series(1, 400); ANALYZE")
        common = "SELECT most_common_vals FROM pg_stats WHERE attname = 'name'"
        assert "Ada" in value(eu, common)
        assert value(us, common) == "{Bob}"
        for statement in ("BEGIN", "CREATE TABLE forwarded ()"):
            eu.execute(statement)
        assert value(eu, common) == "{Bob}"
