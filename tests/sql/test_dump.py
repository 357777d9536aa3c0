"""`pg_dump` moves a database from PostgreSQL to Lightcone, and back."""

import subprocess
from collections.abc import Iterator
from dataclasses import replace

import pytest
from databases import PROGRAMS, Database, unique_name
from dumps import LOAD_SAMPLE, contents, execute, schema, transfer
from sessions import AP, EU, US, failure, value

REGIONAL_SCHEMA = """
    CREATE TABLE products (id int PRIMARY KEY, name text) LOCALITY GLOBAL;
    CREATE TABLE users (id serial PRIMARY KEY, name text UNIQUE) LOCALITY REGIONAL BY ROW;
    CREATE TABLE visits (who int REFERENCES users, product int REFERENCES products) LOCALITY REGIONAL IN "eu-west";
    CREATE VIEW everyone AS SELECT * FROM users;
    CREATE VIEW homes AS SELECT * FROM (SELECT name, crdb_region FROM users) named;
    CREATE VIEW documents AS SELECT to_jsonb(users) FROM users;
"""


@pytest.fixture(scope="module")
def original(postgresql: Database) -> Iterator[Database]:
    """The sample in PostgreSQL. It has been dumped once, which changes the text of some expressions."""
    with postgresql.temporary(unique_name()) as written, postgresql.temporary(unique_name()) as loaded:
        written.run(*LOAD_SAMPLE)
        transfer(written, loaded)
        assert sum(map(len, contents(loaded).values())) > 150
        yield loaded


@pytest.mark.parametrize("options", [pytest.param("", marks=pytest.mark.short), "--inserts", "--clean --if-exists", "-Fc"])
def test_a_database_moves_in_and_out_unchanged(original, database, reference, options):
    for source, target in [(original, database), (database, reference)]:
        for _ in range(2 if "--clean" in options else 1):
            transfer(source, target, *options.split())
        assert schema(target) == schema(original)
        assert contents(target) == contents(original)


@pytest.mark.short
def test_a_schema_that_was_written_in_lightcone_moves_out(original, database, reference):
    database.run(*LOAD_SAMPLE)
    transfer(database, reference)
    assert schema(reference) == schema(original)
    assert contents(reference) == contents(original)


@pytest.mark.short
def test_a_view_keeps_its_meaning_after_its_table_has_changed(database, reference):
    execute(
        database,
        """CREATE TABLE t AS SELECT 1 AS id, '[{"n": 2}]'::jsonb AS lines;
        CREATE VIEW plain (a) AS SELECT * FROM t WHERE id = 1;
        CREATE VIEW records (a) AS SELECT * FROM t, jsonb_to_recordset(lines) line (n int) WHERE t.id = 1;
        CREATE VIEW joined AS SELECT j.* FROM (t NATURAL JOIN t other) j;
        ALTER TABLE t RENAME id TO key; ALTER TABLE t ADD id int""",
    )
    transfer(database, reference)
    assert contents(reference) == contents(database)


def test_a_star_in_a_view_gains_no_hidden_column(database, reference):
    lines = "jsonb_to_recordset(lines) line (n int)"
    execute(
        database,
        f"""CREATE TABLE t (id int, tag int NOT VISIBLE DEFAULT 7, lines jsonb); INSERT INTO t VALUES (1, '[{{"n": 2}}]');
        CREATE VIEW everything AS SELECT *, tag FROM t, {lines};
        CREATE VIEW aliased AS SELECT u.*, n FROM t u (a, lines), {lines} WHERE tag = 7;
        CREATE VIEW nested AS SELECT own.* FROM t, {lines}, LATERAL (SELECT t.*) own WHERE t.tag = 7""",
    )
    transfer(database, reference)
    assert contents(reference) == contents(database)
    execute(database, "CREATE VIEW merged AS SELECT j.* FROM (t JOIN (SELECT 7 AS n) other ON n = tag) j")
    with database.connect() as connection:
        assert failure(connection, "SELECT pg_get_viewdef('merged')") == "0A000"


def test_owners_and_grants_move_in_and_out(postgresql, database, reference):
    owner, reader = unique_name(), unique_name()
    for server in (postgresql, database):
        execute(server, f"CREATE USER {owner}")
        execute(server, f"CREATE USER {reader} PASSWORD 'secret'")
    with postgresql.temporary(unique_name()) as source:
        execute(
            source,
            f"""CREATE SCHEMA app; CREATE TABLE app.notes (id serial); CREATE TABLE app.secrets (id int);
            CREATE VIEW total AS SELECT count(*) FROM app.notes; ALTER TABLE app.secrets OWNER TO {owner};
            GRANT USAGE ON SCHEMA app TO {reader}; GRANT SELECT, INSERT ON app.notes TO {reader};
            GRANT SELECT, USAGE ON app.notes_id_seq TO {reader}; GRANT SELECT ON total TO {reader}""",
        )
        transfer(source, database)
        transfer(database, reference)
        assert schema(reference) == schema(source)
    with replace(database, user=reader).connect(password="secret") as connection:
        assert value(connection, "INSERT INTO app.notes DEFAULT VALUES RETURNING id") == 1
        assert failure(connection, "TABLE app.secrets") == "42501"
    limited = replace(database, user=reader)
    assert "stdin;\n1\n" in limited.run_client(PROGRAMS / "pg_dump", "-t", "app.notes", PGPASSWORD="secret")


def test_a_table_above_the_limit_of_a_transaction_moves_in(database, reference):
    execute(reference, "CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t, body text)")
    execute(reference, "INSERT INTO t SELECT n, n / 2, repeat(md5(n::text), 30) FROM generate_series(0, 20000) n")
    transfer(reference, database)
    assert contents(database) == contents(reference)


@pytest.fixture
def shop(regional: dict[str, Database]) -> dict[str, Database]:
    execute(regional[US], REGIONAL_SCHEMA)
    for region, database in regional.items():
        execute(database, f"INSERT INTO users (name) VALUES ('in {region}')")
    execute(regional[EU], "INSERT INTO products VALUES (1, 'tea'); INSERT INTO visits SELECT id, 1 FROM users")
    return regional


@pytest.mark.parametrize("options", ["", "--inserts"])
def test_a_database_with_localities_moves_out(shop, reference, options):
    transfer(shop[AP], reference, *options.split())
    assert contents(reference) == contents(shop[US])
    with reference.connect() as connection:
        assert value(connection, "SELECT count(*) FROM users WHERE name = 'in ' || crdb_region") == 3
        assert value(connection, "INSERT INTO users (name) VALUES ('new') RETURNING crdb_region") == US


def test_dumped_rows_return_to_their_regions(shop):
    with shop[US].temporary(unique_name()) as copy:
        copy.alter(f'SET PRIMARY REGION "{US}"')
        execute(copy, REGIONAL_SCHEMA)
        transfer(shop[EU], copy, "--data-only")
        assert contents(copy) == contents(shop[US])


def test_a_whole_dump_with_localities_loads_into_lightcone(shop):
    with shop[EU].temporary(unique_name()) as copy, copy.connect() as connection:
        transfer(shop[US], copy)
        assert contents(copy) == contents(shop[US])
        assert value(connection, "INSERT INTO users (name) VALUES ('new') RETURNING crdb_region") == EU


@pytest.mark.parametrize("region", [US, AP])
def test_a_dump_is_one_snapshot_of_all_regions(shop, region):
    # The dump of this first table fills the pipe, so pg_dump stops before it reads the others.
    execute(shop[US], "CREATE TABLE a AS SELECT repeat('x', 1000) AS name FROM generate_series(1, 500)")
    with subprocess.Popen([PROGRAMS / "pg_dump", shop[region].url], stdout=subprocess.PIPE, text=True) as dump:
        assert any(line.startswith("xxx") for line in dump.stdout)
        execute(shop[EU], "INSERT INTO a VALUES ('late'); INSERT INTO users (name) VALUES ('late')")
        rest = dump.stdout.read()
    assert dump.returncode == 0 and f"in {EU}" in rest and "late" not in rest


def test_a_dump_fails_outside_the_placement_of_its_rows(regional):
    regional[US].alter(f'ADD SUPER REGION europe VALUES "{EU}"')
    execute(regional[US], "CREATE TABLE users (name text) LOCALITY REGIONAL BY ROW")
    execute(regional[EU], "INSERT INTO users VALUES ('Amélie')")
    outside = subprocess.run([PROGRAMS / "pg_dump", regional[US].url], capture_output=True, text=True, check=False)
    assert outside.returncode == 1 and "placement" in outside.stderr and "Amélie" not in outside.stdout
    assert "CREATE TABLE public.users (" in schema(regional[US])
    assert "Amélie" in regional[EU].run("pg_dump")
