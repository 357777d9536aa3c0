"""Inverted indexes, exclusion constraints and materialized views with plans, regions and concurrency. cases/ has the language."""

import random
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from differences import Statement, difference
from sessions import AP, EU, US, rows_read, value, wait_running

DOCS = """
CREATE EXTENSION pg_trgm; CREATE EXTENSION ltree;
CREATE TABLE docs (id int PRIMARY KEY, tags int[], data jsonb, body text, path ltree);
CREATE INDEX ON docs USING gin (tags); CREATE INDEX ON docs USING gin (data); CREATE INDEX ON docs USING gist (path);
CREATE INDEX ON docs USING gin (body gin_trgm_ops); CREATE INDEX ON docs USING gin (to_tsvector('english', body));
"""
FILL = """INSERT INTO docs SELECT i, ARRAY[i % 2, 2 + i % 100], jsonb_build_object('k' || i % 100, i % 2),
    'the same ' || left(md5((i % 100)::text), 8), ('top.p' || i % 100 || '.leaf')::ltree FROM generate_series(1, {}) i"""
# Each holds for the rows whose ids end in 07.
SELECTIVE = [
    "tags @> '{1,9}'",
    """data @> '{"k7": 1}'""",
    "data ? 'k7'",
    "body LIKE '%14e45%'",
    "body ILIKE '%SAME 8F14E%'",
    "to_tsvector('english', body) @@ to_tsquery('english', '8f14e45f')",
    "path <@ 'top.p7'",
]
BOOKINGS = """CREATE EXTENSION btree_gist;
CREATE TABLE bookings (desk int, during int4range, EXCLUDE USING gist (desk WITH =, during WITH &&))"""
WORDS = ["cat", "cats", "Dog", "dogma", "é", "a", "the"]


def state(client: psycopg.Connection, statement: str) -> str | None:
    try:
        client.execute(statement)
    except psycopg.Error as error:
        return error.sqlstate
    return None


def found_and_read(client: psycopg.Connection, condition: str) -> tuple[int, int]:
    plan = value(client, f"EXPLAIN (ANALYZE, FORMAT JSON) SELECT * FROM docs WHERE {condition}")[0]["Plan"]
    return plan["Actual Rows"], rows_read(plan)


@pytest.mark.parametrize("rows", [pytest.param(2000, marks=pytest.mark.short), 40_000])
def test_a_selective_condition_reads_only_its_rows(database, rows):
    """The larger insert is too large for one entry."""
    client = database.connect()
    client.execute(DOCS + FILL.format(rows))
    client.execute("ANALYZE docs")
    assert {it: found_and_read(client, it) for it in SELECTIVE} == dict.fromkeys(SELECTIVE, (rows // 100, rows // 100))


def random_script(dice: random.Random, count: int):
    def some(items, separator: str, most: int = 3) -> str:
        return separator.join(map(str, dice.choices(items, k=dice.randint(0, most))))

    def document(depth: int = 2) -> str:
        members = [f'"{key}": {document(depth - 1)}' for key in dice.sample("abc", dice.randint(0, 2) if depth else 0)]
        return dice.choice(["1", "1.0", '"a"', "null", f"{{{', '.join(members)}}}", f"[{document(depth - 1) if depth else ''}]"])

    def row() -> str:
        cells = [f"'{{{some([1, 2, 3, 'NULL'], ',')}}}'", f"'{document()}'", f"'{some(WORDS, ' ')}'", f"'{some('abc', '.')}'"]
        return ", ".join("NULL" if dice.random() < 0.1 else it for it in cells)

    def condition() -> str:
        query = dice.choice([" & ", " | ", " <-> ", " & !"]).join(dice.choices([*WORDS, "do:*"], k=dice.randint(1, 3)))
        forms = [
            f"tags {dice.choice(['@>', '<@', '&&', '='])} '{{{some([1, 2, 3, 'NULL'], ',')}}}'",
            f"data {dice.choice(['@>', '<@'])} '{document()}'",
            f"data {dice.choice(['?|', '?&'])} '{{{some('abc', ',')}}}'",
            f"body {dice.choice(['LIKE', 'ILIKE'])} '{some([*WORDS, '%', '%', '%', '_', ' '], '', 4)}'",
            f"body {dice.choice(['~', '~*'])} '{some([*WORDS, '.*', 's?', '^', '$', ' '], '')}'",
            f"body {dice.choice(['%', '%>', '%>>'])} '{some(WORDS, ' ', 2)}'",
            f"to_tsvector('english', body) @@ to_tsquery('english', '{query}')",
            f"path {dice.choice(['@>', '<@'])} '{some('abc', '.')}'",
        ]
        return dice.choice(forms)

    yield DOCS
    yield "INSERT INTO docs VALUES " + ", ".join(f"({key}, {row()})" for key in range(200))
    yield "INSERT INTO docs (id) SELECT generate_series(1000, 4000); ANALYZE docs"
    for _ in range(count):
        yield f"SELECT id FROM docs WHERE {dice.choice([' AND ', ' OR ']).join(condition() for _ in range(dice.choice([1, 1, 2])))}"
        if dice.random() < 0.3:
            yield f"UPDATE docs SET (tags, data, body, path) = ({row()}) WHERE id % 9 = {dice.randrange(9)} AND id < 200 AND {condition()}"


@pytest.mark.parametrize("count", [pytest.param(150, marks=pytest.mark.short), 3000])
def test_random_searches_find_the_rows_that_postgresql_finds(reference, database, count):
    theirs, ours = reference.connect(options="-c enable_bitmapscan=off -c enable_indexscan=off"), database.connect()
    found = [it for text in random_script(random.Random(count), count) if (it := difference(theirs, ours, Statement(0, text)))]
    assert not found, "\n".join(found[:10])


@pytest.mark.parametrize("rounds", [pytest.param(1500, marks=pytest.mark.short), 40_000])
def test_mutated_literals_get_ordinary_errors(database, rounds):
    names = ["text_search", "functions_jsonpath", "extensions", "types_ranges", "types_others"]
    texts = [it for name in names for it in re.findall(r"'([^'\n]{3,})'", (Path(__file__).parent / f"cases/{name}.sql").read_text())]
    uses = [f"%s::{name}::text" for name in ["tsvector", "hstore", "ltree", "numrange", "varbit", "money", "macaddr", "point"]]
    uses += ["to_tsvector(%s)", "ts_rank_cd('a:1 fat:2 cat:3', %s::tsquery)", "to_tsquery(%s)", "websearch_to_tsquery(%s)"]
    uses += ["""jsonb_path_query_array('{"a": [1, {"b": "c"}]}', %s::jsonpath)""", "'a.b'::ltree ~ %s::lquery"]
    uses += ["'a.b'::ltree @ %s::ltxtquery", "ts_headline(%s, 'cat'::tsquery, 'MaxFragments=2')", "word_similarity('cat', %s)"]
    dice, client, accepted = random.Random(rounds), database.connect(), 0
    client.execute("CREATE EXTENSION hstore; CREATE EXTENSION ltree; CREATE EXTENSION pg_trgm")
    for _ in range(rounds):
        text, other, use = dice.choice(texts), dice.choice(texts), dice.choice(uses)
        at, start = dice.randint(0, len(text)), dice.randrange(len(other))
        text = text[:at] + other[start : start + dice.randint(0, 4)] * dice.choice([1, 1, 1, 3000]) + text[at + dice.randint(0, 2) :]
        try:
            client.execute(f"SELECT {use}", [text])
            accepted += 1
        except psycopg.Error as error:
            assert error.sqlstate not in (None, "XX000"), f"{use} with {text[:200]}"
    assert accepted > 0


@pytest.mark.short
@pytest.mark.parametrize("ending", ["COMMIT", "ROLLBACK"])
def test_an_overlapping_booking_waits_for_the_first(either, ending):
    first, second, observer = (either.connect() for _ in range(3))
    first.execute(BOOKINGS)
    first.execute("BEGIN; INSERT INTO bookings VALUES (1, '[1,5)')")
    second.execute("INSERT INTO bookings VALUES (2, '[1,5)')")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(state, second, statement := "INSERT INTO bookings VALUES (1, '[4,6)')")
        wait_running(observer, statement)
        first.execute(ending)
        assert waiting.result() == ("23P01" if ending == "COMMIT" else None)


@pytest.mark.short
def test_a_concurrent_refresh_blocks_no_reader(either):
    writer, reader = either.connect(), either.connect(options="-c lock_timeout=5s")
    writer.execute("CREATE TABLE t AS SELECT 1 AS n; CREATE MATERIALIZED VIEW v AS TABLE t; CREATE UNIQUE INDEX ON v (n)")
    reader.execute("BEGIN; TABLE v")
    writer.execute("BEGIN; UPDATE t SET n = 2; REFRESH MATERIALIZED VIEW CONCURRENTLY v")
    assert value(reader, "TABLE v") == 1
    writer.execute("COMMIT")
    assert value(reader, "TABLE v") == 2


def test_an_index_follows_its_rows_between_regions(regional):
    clients = {region: it.connect() for region, it in regional.items()}
    clients[US].execute(DOCS + FILL.format(2000))
    clients[US].execute("ALTER TABLE docs SET LOCALITY REGIONAL BY ROW")
    clients[EU].execute(f"UPDATE docs SET crdb_region = '{EU}' WHERE id % 3 = 0")
    clients[AP].execute(f"DELETE FROM docs WHERE {SELECTIVE[0]} AND id > 1000")
    for client in clients.values():
        client.execute("ANALYZE docs")
        assert [found_and_read(client, it) for it in SELECTIVE] == [(10, 10)] * len(SELECTIVE)


def test_an_exclusion_constraint_holds_for_writers_in_all_regions(regional):
    def book(region: str) -> int:
        client = regional[region].connect()
        return [state(client, f"INSERT INTO bookings VALUES (1, int4range({n}, {n + 1}))") for n in range(20)].count(None)

    admin = regional[US].connect()
    admin.execute(BOOKINGS)
    assert state(admin, "ALTER TABLE bookings SET LOCALITY REGIONAL BY ROW") == "0A000"
    admin.execute(f'ALTER TABLE bookings SET LOCALITY REGIONAL IN "{EU}"')
    with ThreadPoolExecutor() as pool:
        assert sum(pool.map(book, [US, EU, AP])) == 20


def test_a_materialized_view_copies_regional_rows_but_no_restricted_ones(regional):
    admin, near = regional[US].connect(), regional[EU].connect()
    admin.execute(f'CREATE TABLE t (n int) LOCALITY REGIONAL IN "{EU}"')
    near.execute("CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM t")
    near.execute("INSERT INTO t VALUES (1)")
    regional[AP].connect().execute("REFRESH MATERIALIZED VIEW v")
    assert value(near, "TABLE v") == 1
    admin.execute(f"ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region={EU}]'")
    for client in (admin, near):
        assert state(client, "REFRESH MATERIALIZED VIEW v") == "42501"
        assert state(client, "CREATE MATERIALIZED VIEW w AS TABLE t") == "42501"


def test_only_its_owner_refreshes_a_materialized_view(database):
    admin = database.connect()
    admin.execute("CREATE TABLE t AS SELECT 1 AS n; CREATE MATERIALIZED VIEW v AS TABLE t")
    admin.execute(f"CREATE ROLE {(reader := database.name + '_reader')}")
    admin.execute(f"GRANT SELECT ON v TO {reader}")
    admin.execute(f"SET ROLE {reader}")
    assert [state(admin, it) for it in ("TABLE v", "TABLE t", "REFRESH MATERIALIZED VIEW v")] == [None, "42501", "42501"]
