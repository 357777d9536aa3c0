"""No row, index entry, lock name or statement of a super region reaches us-east."""

import psycopg
import pytest
from canaries import ALSO_INSIDE, INSIDE, MARKER, OUTSIDE, Scene
from sessions import at, failure, value

SCHEMA = f"""
CREATE TABLE users (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), email text) LOCALITY REGIONAL BY ROW;
CREATE UNIQUE INDEX ON users (crdb_region, email);
CREATE TABLE patients (name text PRIMARY KEY) LOCALITY REGIONAL BY TABLE IN "{INSIDE}";
CREATE TABLE visits (name text REFERENCES patients ON DELETE CASCADE) LOCALITY REGIONAL BY TABLE IN "{ALSO_INSIDE}";
CREATE VIEW emails AS SELECT email FROM users
"""
INSERT = "INSERT INTO users (email) VALUES (%s)"


def create(scene: Scene, primary: str) -> None:
    database = at(scene.cluster, primary, "postgres").create("shop")
    database.alter(f'SET PRIMARY REGION "{primary}"')
    database.run("psql", "-c", "CREATE TABLE totals (n int)")
    database.alter(f'ADD SUPER REGION europe VALUES "{INSIDE}", "{ALSO_INSIDE}"')
    database.run("psql", "-c", SCHEMA, "-c", "INSERT INTO totals VALUES (0)")


def write(scene: Scene, client: psycopg.Connection) -> None:
    name = scene.canary()
    client.execute(f"PREPARE find AS SELECT count(*) FROM emails WHERE email = '{name}'")
    client.execute(INSERT, [name], prepare=True)
    assert failure(client, f"INSERT INTO users (email) VALUES ('{name}')") == "23505"
    assert value(client, f"INSERT INTO patients VALUES ('{name}') RETURNING name") == name
    with client.transaction():
        client.execute("UPDATE totals SET n = n + 1")
        client.execute("INSERT INTO visits VALUES (%s)", [name])
    with client.pipeline():
        client.execute("UPDATE totals SET n = n + %s", [1])
        client.execute("INSERT INTO patients VALUES (%s) RETURNING name", [scene.canary()])
    client.execute(f"UPDATE totals SET n = n + 1; DELETE FROM patients WHERE name = '{name}' RETURNING name")
    client.execute("SET lightcone.copy_restricted = on")
    client.execute("UPDATE totals SET n = n + (SELECT count(*) FROM emails WHERE email = %s)", [name])
    client.execute("RESET lightcone.copy_restricted")
    with client.cursor().copy("COPY users (email) FROM STDIN") as copy:
        copy.write_row([scene.canary()])
    client.execute("UPDATE totals SET n = n + 1")
    client.execute("CREATE INDEX ON users (email)")
    assert value(client, "EXECUTE find") == 1


def be_refused_outside(scene: Scene, client: psycopg.Connection) -> None:
    name, new = scene.canary(), "CREATE TABLE notes (note text) LOCALITY REGIONAL BY ROW"
    assert failure(client, f"{new}; INSERT INTO notes VALUES ('{name}')") == "42501"
    # After ALTER or ROLLBACK, psycopg would deallocate the prepared statements.
    client.pgconn.exec_(f"BEGIN; {new}; ALTER TABLE patients RENAME TO clients; SAVEPOINT s".encode())
    for statement, state in [
        (f"INSERT INTO notes VALUES ('{name}')", "42501"),
        (f"WITH gone AS (DELETE FROM clients WHERE name = '{name}') SELECT", "42501"),
        (f"SELECT FROM emails WHERE email = '{name}'", "42501"),
        (f"CREATE TABLE copied AS SELECT FROM users WHERE email = '{name}'", "42501"),
        (f"INSERT users '{name}'", "42601"),
        ("EXECUTE find", "42501"),
        (f"EXECUTE missing('{name}')", "26000"),
        ("COPY users FROM STDIN", "42501"),
    ]:
        assert (failure(client, statement), failure(client, "SELECT")) == (state, "25P02"), statement
        client.pgconn.exec_(b"ROLLBACK TO s")
    for is_prepared in (True, False):
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            client.execute(INSERT, [name], prepare=is_prepared)
        client.pgconn.exec_(b"ROLLBACK TO s")
    with client.pipeline():
        client.execute("UPDATE totals SET n = %s", [0])
        client.execute("COMMIT")
        client.execute("INSERT INTO notes VALUES (%s)", [name])
    assert value(client, "TABLE notes") == name


def check(scene: Scene) -> None:
    outsider = at(scene.cluster, OUTSIDE).connect()
    assert failure(outsider, "TABLE users") == failure(outsider, "SELECT pg_advisory_lock(1); TABLE users") == "42501"
    assert MARKER not in str(outsider.execute("SELECT query FROM pg_stat_activity").fetchall())
    scene.settle()
    assert scene.found_in(OUTSIDE) == []
    assert {place.split()[0] for place in scene.found_in(INSIDE)} >= {"file", "frames"}


@pytest.mark.parametrize("primary", [OUTSIDE, INSIDE])
def test_no_canary_leaves_a_super_region(scene: Scene, primary: str) -> None:
    create(scene, primary)
    first, second = (at(scene.cluster, region).connect() for region in (INSIDE, ALSO_INSIDE))
    write(scene, first)
    write(scene, second)
    if primary == OUTSIDE:
        be_refused_outside(scene, second)
    first.execute(f"SELECT FROM users WHERE email = '{scene.canary()}'")
    check(scene)


def test_no_statement_is_relayed_around_a_cut_link(scene: Scene) -> None:
    create(scene, OUTSIDE)
    client = at(scene.cluster, ALSO_INSIDE).connect()
    client.execute("INSERT INTO patients VALUES (%s)", [scene.canary()])
    scene.cluster.fault("cut", INSIDE, ALSO_INSIDE)
    client.execute("SET statement_timeout = 5000")
    with pytest.raises(psycopg.OperationalError):
        client.execute("INSERT INTO patients VALUES (%s)", [scene.canary()])
    scene.cluster.fault("heal")
    at(scene.cluster, ALSO_INSIDE).connect().execute("INSERT INTO patients VALUES (%s)", [scene.canary()])
    check(scene)
