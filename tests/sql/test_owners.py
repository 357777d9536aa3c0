"""Owners, `SET ROLE`, `PUBLIC`, default privileges and grants in transactions, mostly beside PostgreSQL."""

from dataclasses import replace

import psycopg
import pytest
from databases import Database, unique_name
from sessions import EU, US, at, failure, refusal, value

# Each line has its user and its statement. `admin` is a superuser, and `team` a role of which `ann` is a member.
SCRIPTS = {
    "owners": """
        ann: CREATE TABLE t (id serial PRIMARY KEY)
        ann: CREATE SCHEMA s
        admin: GRANT CREATE ON SCHEMA public TO {ann}
        ann: CREATE TABLE t (id serial PRIMARY KEY, n int)
        ann: INSERT INTO t (n) VALUES (1) RETURNING id
        ann: ALTER TABLE t ADD m int; CREATE INDEX i ON t (m); COMMENT ON TABLE t IS 'mine'; CREATE VIEW v AS TABLE t
        bob: TABLE t
        bob: ALTER TABLE t DROP m
        bob: DROP INDEX i
        bob: TRUNCATE t
        ann: GRANT SELECT ON v TO {bob}; GRANT TRUNCATE ON t TO {bob}
        bob: TABLE v
        bob: TRUNCATE t RESTART IDENTITY
        bob: DROP VIEW v
        ann: ALTER TABLE t OWNER TO {bob}
        admin: ALTER TABLE t OWNER TO {bob}
        ann: TABLE t
        ann: TABLE v
        bob: INSERT INTO t (n) VALUES (2) RETURNING id
        bob: SELECT tableowner = current_user FROM pg_tables WHERE tablename = 't'
        admin: CREATE SCHEMA s AUTHORIZATION {bob}
        bob: CREATE TABLE s.u AS TABLE t
        ann: CREATE TABLE s.w ()
        ann: DROP SCHEMA s CASCADE
        bob: DROP SCHEMA s CASCADE
        admin: GRANT CREATE ON DATABASE {database} TO {ann}
        ann: CREATE SCHEMA s; CREATE TYPE s.e AS ENUM ('a')
        bob: DROP TYPE s.e
    """,
    "row security": """
        admin: CREATE TABLE t (id int PRIMARY KEY, who name DEFAULT current_user, n int); GRANT ALL ON t TO {ann}, {bob}
        admin: INSERT INTO t VALUES (1, '{ann}', 1), (2, '{bob}', 0); ALTER TABLE t ENABLE ROW LEVEL SECURITY
        ann: SELECT id FROM t
        admin: CREATE POLICY own ON t USING (who = current_user); CREATE POLICY small ON t AS RESTRICTIVE TO {team} USING (id < 9)
        ann: SELECT id FROM t WHERE 1 / n = 1
        ann: SELECT count(*) FROM t WHERE id = 2
        ann: INSERT INTO t (id) VALUES (3) RETURNING id
        ann: INSERT INTO t (id) VALUES (9)
        bob: INSERT INTO t (id) VALUES (9)
        ann: INSERT INTO t VALUES (4, '{bob}')
        ann: UPDATE t SET who = '{bob}'
        ann: INSERT INTO t (id) VALUES (2) ON CONFLICT (id) DO UPDATE SET n = 5
        ann: MERGE INTO t USING (VALUES (1), (2)) s (id) ON t.id = s.id WHEN MATCHED THEN UPDATE SET n = 7
        ann: DELETE FROM t WHERE id > 1 RETURNING id
        ann: SET row_security = off; TABLE t
        admin: SELECT id, n FROM t ORDER BY id
        admin: CREATE VIEW every AS TABLE t; CREATE VIEW mine WITH (security_invoker) AS TABLE t; GRANT SELECT ON every, mine TO {bob}
        bob: SELECT (SELECT count(*) FROM every), (SELECT count(*) FROM mine)
        admin: PREPARE counted AS SELECT count(*) FROM t; EXECUTE counted
        admin: SET ROLE {ann}; EXECUTE counted
        admin: RESET ROLE; ALTER TABLE t OWNER TO {bob}
        bob: SELECT count(*) FROM t
        bob: ALTER TABLE t FORCE ROW LEVEL SECURITY; SELECT count(*) FROM t
        ann: DROP POLICY own ON t
    """,
    "columns": """
        admin: CREATE TABLE t (id int, n int, secret text); INSERT INTO t VALUES (1, 1, 's')
        admin: GRANT SELECT (id, n), UPDATE (n), INSERT (id) ON t TO {ann}
        ann: SELECT id, count(*) FROM t GROUP BY id
        ann: TABLE t
        ann: SELECT id FROM t WHERE secret = 's'
        ann: SELECT t FROM t
        ann: UPDATE t SET n = n + 1 RETURNING n
        ann: UPDATE t SET id = 2
        ann: UPDATE t SET n = 3 RETURNING secret
        ann: INSERT INTO t (id) VALUES (2)
        ann: INSERT INTO t VALUES (2, 2)
        ann: COPY t (secret) TO STDOUT
        ann: SELECT has_column_privilege('t', 'n', 'update'), has_column_privilege('t', 'secret', 'select'), has_any_column_privilege('t', 'insert')
        admin: REVOKE SELECT ON t FROM {ann}
        ann: SELECT id FROM t
    """,
    "functions": """
        admin: CREATE TABLE t (n int); INSERT INTO t VALUES (1); GRANT CREATE ON SCHEMA public TO {ann}
        admin: CREATE FUNCTION plain() RETURNS int LANGUAGE sql AS 'TABLE t'
        admin: CREATE FUNCTION trusted() RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT n || current_user FROM t'
        ann: SELECT plain()
        ann: SELECT trusted(), current_user = '{ann}'
        ann: CREATE OR REPLACE FUNCTION trusted() RETURNS text LANGUAGE sql RETURN 'mine'
        ann: DROP FUNCTION plain
        admin: REVOKE ALL ON FUNCTION trusted FROM PUBLIC; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO {bob}
        ann: SELECT trusted()
        bob: SELECT trusted(), has_function_privilege('{ann}', 'trusted()', 'execute')
        ann: CREATE FUNCTION of_ann() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'TABLE t'
        admin: SELECT of_ann()
        ann: CREATE FUNCTION escape() RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN SET ROLE NONE; SET ROLE {bob}; END'
        admin: SELECT escape()
        ann: CREATE FUNCTION spy() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'
        ann: CREATE TRIGGER spy BEFORE INSERT ON t EXECUTE FUNCTION spy()
        ann: SET session_replication_role = replica
    """,
    "maintenance": """
        admin: CREATE TABLE secret AS SELECT 1 AS n; GRANT CREATE ON SCHEMA public TO {ann}
        ann: CREATE TABLE t AS SELECT 1 AS n; CREATE TABLE late (n int)
        ann: CREATE FUNCTION idle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'
        ann: CREATE CONSTRAINT TRIGGER idle AFTER INSERT ON late INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION idle()
        ann: CREATE FUNCTION run(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 1; END'
        ann: CREATE FUNCTION hidden(int, text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.run($2); END'
        admin: CREATE INDEX ON t (hidden(n, 'TABLE public.secret'))
        admin: CREATE INDEX ON t (hidden(n, 'INSERT INTO public.late VALUES (1)'))
        admin: CREATE INDEX ON t (hidden(n, 'CREATE TEMP TABLE secret ()'))
        admin: CREATE INDEX ON t (hidden(n, 'SET search_path = elsewhere'))
        admin: SHOW search_path
        admin: CREATE INDEX CONCURRENTLY ON t (n) WHERE hidden(n, 'TABLE public.secret') = 1
        ann: CREATE MATERIALIZED VIEW reads AS SELECT public.run('TABLE public.secret') WITH NO DATA
        ann: CREATE MATERIALIZED VIEW sets AS SELECT public.run('SET search_path = elsewhere'), current_user = '{ann}' AS is_own
        admin: REFRESH MATERIALIZED VIEW reads
        admin: REFRESH MATERIALIZED VIEW sets
        admin: SELECT is_own, current_setting('search_path') FROM sets
    """,
    "set role": """
        admin: CREATE TABLE t (id int); GRANT SELECT ON t TO {ann}; GRANT CREATE ON SCHEMA public TO {team}
        bob: SET ROLE {team}
        bob: SET ROLE nobody
        ann: SET ROLE {team}
        ann: SELECT current_user = '{team}', session_user = '{ann}', current_setting('role') = '{team}'
        ann: TABLE t
        ann: CREATE TABLE u (id int)
        ann: RESET ROLE
        ann: SELECT count(*) FROM t, u
        ann: SELECT tableowner = '{team}' FROM pg_tables WHERE tablename = 'u'
        admin: BEGIN; SET LOCAL ROLE {bob}; SELECT has_table_privilege('t', 'select')
        admin: TABLE t
        admin: ROLLBACK
        admin: TABLE t
        admin: SET ROLE {bob}
        admin: CREATE ROLE {team}_other
        admin: ALTER ROLE SESSION_USER SET statement_timeout = '7s'
        admin: SET ROLE NONE
        admin: REVOKE {team} FROM {ann}
        ann: TABLE u
    """,
    "public and defaults": """
        admin: CREATE TABLE t (id int); GRANT SELECT ON t TO PUBLIC; CREATE SCHEMA s; GRANT USAGE ON SCHEMA s TO PUBLIC
        bob: TABLE t
        bob: SELECT grantee FROM information_schema.table_privileges WHERE table_name = 't'
        admin: REVOKE SELECT ON t FROM PUBLIC
        bob: TABLE t
        admin: ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT, INSERT ON TABLES TO {bob}
        admin: ALTER DEFAULT PRIVILEGES GRANT USAGE ON SEQUENCES TO {bob}
        admin: SELECT defaclobjtype::text, cardinality(defaclacl) FROM pg_default_acl ORDER BY 1
        admin: CREATE TABLE s.u (id serial); CREATE TABLE w ()
        bob: INSERT INTO s.u DEFAULT VALUES RETURNING id
        bob: TABLE w
        bob: DELETE FROM s.u
        admin: ALTER DEFAULT PRIVILEGES IN SCHEMA s REVOKE SELECT ON TABLES FROM {bob}
        admin: CREATE TABLE s.later ()
        bob: TABLE s.later
        bob: TABLE s.u
        bob: ALTER DEFAULT PRIVILEGES FOR ROLE {ann} GRANT SELECT ON TABLES TO {bob}
    """,
    "transactions": """
        admin: BEGIN; CREATE TABLE t (id int); CREATE ROLE {team}_new; GRANT SELECT ON t TO {team}_new, {bob}
        admin: ROLLBACK
        admin: SELECT count(*) FROM pg_roles WHERE rolname = '{team}_new'
        admin: CREATE TABLE t (id int)
        admin: BEGIN; GRANT SELECT ON t TO {bob}; SAVEPOINT a; GRANT INSERT ON t TO {bob}; ROLLBACK TO a
        bob: TABLE t
        admin: COMMIT
        bob: TABLE t
        bob: INSERT INTO t VALUES (1)
        admin: BEGIN; CREATE ROLE {team}_new; GRANT INSERT ON t TO {team}_new; GRANT {team}_new TO {bob}; COMMIT
        bob: INSERT INTO t VALUES (1)
        admin: REVOKE SELECT ON t FROM {bob}; SELECT 1 / 0
        bob: TABLE t
    """,
    "own grants": """
        admin: CREATE TABLE t (id int)
        admin: BEGIN; GRANT SELECT ON t TO {bob}; SELECT has_table_privilege('{bob}', 't', 'select')
        admin: SAVEPOINT a; SET LOCAL ROLE {bob}; TABLE t
        admin: RESET ROLE; REVOKE SELECT ON t FROM {bob}; SET LOCAL ROLE {bob}; TABLE t
        admin: ROLLBACK TO a; SELECT has_table_privilege('{bob}', 't', 'select')
        admin: CREATE ROLE {team}_new; SELECT count(*) FROM pg_roles WHERE rolname = '{team}_new'
        admin: GRANT INSERT ON t TO {team}_new; SET LOCAL ROLE {team}_new; INSERT INTO t VALUES (1)
        admin: ROLLBACK; SELECT has_table_privilege('{bob}', 't', 'select')
        admin: GRANT CREATE ON SCHEMA public TO {ann}
        ann: BEGIN; CREATE TABLE u (id int); INSERT INTO u VALUES (1); GRANT SELECT ON u TO {bob}; TABLE u
        admin: REVOKE CREATE ON SCHEMA public FROM {ann}
        ann: CREATE TABLE v ()
    """,
    "own password": """
        ann: ALTER ROLE {ann} PASSWORD 'other'
        ann: ALTER ROLE CURRENT_USER PASSWORD 'third'
        ann: ALTER ROLE {bob} PASSWORD 'other'
        ann: ALTER ROLE {ann} PASSWORD 'other' SUPERUSER
        ann: ALTER ROLE {ann} CREATEDB
    """,
}


def play(script: str, database: Database, port: int) -> str:
    names = {"ann": unique_name(), "bob": unique_name(), "team": unique_name(), "database": database.name}
    sessions, lines = {"admin": replace(database, port=port).connect()}, []
    setup = """CREATE USER {ann} PASSWORD 'secret'; CREATE USER {bob} PASSWORD 'secret'; CREATE ROLE {team};
        GRANT {team} TO {ann}; GRANT CONNECT ON DATABASE {database} TO {ann}, {bob}"""
    sessions["admin"].execute(setup.format(**names))
    sessions |= {it: replace(database, port=port, user=names[it]).connect(password="secret") for it in ("ann", "bob")}
    for line in script.strip().splitlines():
        user, statement = line.strip().split(": ", 1)
        try:
            cursor = sessions[user].execute(statement.format(**names))
            while cursor.nextset():
                pass
            lines.append(f"{line}: {cursor.fetchall() if cursor.description else cursor.statusmessage}")
        except psycopg.Error as error:
            lines.append(f"{line}: {error.sqlstate}")
    return "\n".join(lines)


@pytest.mark.short
@pytest.mark.parametrize("name", SCRIPTS)
def test_rights_are_those_of_postgresql(compare, name):
    compare(lambda database: play(SCRIPTS[name], database, database.port))


@pytest.mark.parametrize("name", SCRIPTS)
@pytest.mark.parametrize("has_regions", [False, True])
def test_rights_are_the_same_from_another_region(regional_cluster, reference, name, has_regions):
    with at(regional_cluster, US, "postgres").temporary(reference.name) as database:
        if has_regions:
            database.alter(f'SET PRIMARY REGION "{US}"')
        found = play(SCRIPTS[name], database, regional_cluster.sql_port(EU))
    assert found.splitlines() == play(SCRIPTS[name], reference, reference.port).splitlines()


@pytest.mark.short
def test_copy_obeys_policies(either):
    user, client = unique_name(), either.connect()
    client.execute(f"""CREATE USER {user}; GRANT CONNECT ON DATABASE {either.name} TO {user};
        CREATE TABLE t AS SELECT generate_series(1, 3) AS n; GRANT ALL ON t TO {user};
        ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY small ON t USING (n < 2); SET ROLE {user}""")
    with client.cursor().copy("COPY t TO STDOUT") as rows:
        assert b"".join(rows) == b"1\n"
    assert failure(client, "COPY t FROM STDIN") == "0A000"


@pytest.mark.short
def test_an_application_gets_its_database_and_its_settings(either):
    app, other, name = unique_name(), unique_name(), unique_name()
    admin = either.connect()
    admin.execute(f"CREATE USER {app} PASSWORD 'secret' CREATEDB; CREATE USER {other} PASSWORD 'secret'")
    admin.execute(f"GRANT CONNECT ON DATABASE {either.name} TO {app}, {other}")
    admin.execute(f"CREATE DATABASE {name} OWNER {other}")
    admin.execute(f"ALTER ROLE {other} SET statement_timeout = '7s'; ALTER ROLE {other} SET search_path = a, public")
    admin.execute(f"ALTER ROLE {other} IN DATABASE {name} SET statement_timeout = '8s'")
    assert value(admin, f"SELECT cardinality(rolconfig) FROM pg_roles WHERE rolname = '{other}'") == 2
    first, second = (replace(either, user=it).connect(password="secret") for it in (app, other))
    assert (value(second, "SHOW statement_timeout"), value(second, "SHOW search_path")) == ("7s", "a, public")
    with replace(either, name=name, user=other).connect(password="secret") as owner:
        owner.execute("CREATE TABLE t (id int); SET statement_timeout = 0; RESET statement_timeout")
        assert value(owner, "SHOW statement_timeout") == "8s"
    assert failure(second, f"CREATE DATABASE {name}_a") == failure(first, f"DROP DATABASE {name}") == "42501"
    assert failure(first, f"CREATE DATABASE {name}_a OWNER {other}") == "42501"
    first.execute(f"CREATE DATABASE {name}_a")
    first.execute(f"DROP DATABASE {name}_a")
    admin.execute(f"ALTER DATABASE {name} OWNER TO {app}")
    assert failure(second, f"DROP DATABASE {name}") == "42501"
    first.execute(f"DROP DATABASE {name}")


@pytest.mark.short
def test_a_failed_commit_takes_its_grants_and_roles_back(database):
    name, (first, second) = unique_name(), (database.connect(), database.connect())
    first.execute(f"CREATE TABLE t (id int); CREATE TABLE u (id int); CREATE USER {name}")
    first.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t")
    second.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE u; INSERT INTO t VALUES (1)")
    first.execute(f"INSERT INTO u VALUES (1); CREATE ROLE {name}_new; GRANT SELECT ON t TO {name}")
    second.execute("COMMIT")
    assert failure(first, "COMMIT") == "40001"
    assert not value(second, f"SELECT has_table_privilege('{name}', 't', 'select')")
    first.execute(f"CREATE ROLE {name}_new")


def test_a_user_signs_in_with_the_password_that_it_has_set(database):
    user = replace(database, user=unique_name())
    database.connect().execute(f"CREATE USER {user.user} PASSWORD 'old'; GRANT CONNECT ON DATABASE {user.name} TO {user.user}")
    user.connect(password="old").execute("ALTER USER CURRENT_USER PASSWORD 'new'")
    assert value(user.connect(password="new"), "SELECT current_user") == user.user
    with pytest.raises(psycopg.OperationalError, match="password"):
        user.connect(password="old")


def test_public_opens_a_database_only_with_connect(database):
    admin, stranger = database.connect(), replace(database, user=unique_name())
    admin.execute(f"CREATE TABLE t (); GRANT SELECT ON t TO PUBLIC; CREATE USER {stranger.user} PASSWORD 'secret'")
    assert "permission denied" in refusal(stranger, password="secret")
    admin.execute(f"GRANT CONNECT ON DATABASE {database.name} TO PUBLIC")
    stranger.connect(password="secret").execute("TABLE t")


def limited(database: Database, admin: psycopg.Connection, name: str, grant: str) -> psycopg.Connection:
    admin.execute(f"CREATE USER {name} PASSWORD 'secret'; GRANT {grant} TO {name}")
    return replace(database, user=name).connect(password="secret")


@pytest.mark.short
def test_a_new_role_of_the_same_name_inherits_nothing_and_neither_does_a_dump(lightcone, database, tmp_path):
    admin, name, reader = database.connect(), unique_name(), unique_name()
    admin.execute("CREATE TABLE secret ()")
    bob = limited(database, admin, reader, f"CONNECT ON DATABASE {database.name}")
    limited(database, admin, name, "CREATE ON SCHEMA public").execute(f"""
        CREATE TABLE t (); CREATE VIEW v AS TABLE secret; GRANT SELECT ON v TO {reader};
        ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO {reader}""")
    admin.execute(f"DROP USER {name}")
    successor = limited(database, admin, name, "CREATE ON SCHEMA public")
    admin.execute(f"GRANT SELECT ON secret TO {name}")
    successor.execute("CREATE TABLE u (); TABLE u")
    assert {failure(successor, "TABLE t"), failure(successor, "DROP TABLE t")} == {"42501"}
    assert {failure(bob, "TABLE v"), failure(bob, "TABLE u")} == {"42501"}
    (dump := tmp_path / "dump.sql").write_text(database.run("pg_dump"))
    with lightcone.temporary(unique_name()) as copy:
        copy.run("psql", "-v", "ON_ERROR_STOP=1", "-f", str(dump))
        copy.connect().execute(f"GRANT CONNECT ON DATABASE {copy.name} TO {reader}")
        assert failure(replace(copy, user=reader).connect(password="secret"), "TABLE v") == "42501"
        again = replace(copy, user=name).connect(password="secret")
        again.execute("TABLE u")
        assert failure(again, "TABLE t") == "42501"


def test_a_session_begins_only_with_a_role_of_its_user(either):
    admin, name = either.connect(), unique_name()
    ann = limited(either, admin, name, f"CONNECT ON DATABASE {either.name}")
    assert "permission denied" in refusal(replace(either, user=name), password="secret", options="-c role=default")
    admin.execute(f"CREATE ROLE {name}_team; ALTER ROLE {name}_team SET statement_timeout = '1s'; GRANT {name}_team TO {name}")
    ann.execute(f"ALTER ROLE {name} SET role = {name}_team")
    assert value(replace(either, user=name).connect(password="secret"), "SELECT current_user") == f"{name}_team"
    admin.execute(f"REVOKE {name}_team FROM {name}")
    assert value(replace(either, user=name).connect(password="secret"), "SELECT current_user") == name


def test_an_owner_sees_its_grants_and_leaves_a_superuser_space_for_more(database):
    admin, reader = database.connect(), unique_name()
    owner = limited(database, admin, unique_name(), "pg_database_owner")
    admin.execute(f"CREATE USER {reader}")
    owner.execute(";".join(f"CREATE TABLE t{number} ()" for number in range(600)))
    owner.execute(f"GRANT SELECT ON t0 TO {reader}")
    assert value(owner, f"SELECT has_table_privilege('{reader}', 't0', 'select')")
    assert reader in str(value(owner, "SELECT relacl::text FROM pg_class WHERE relname = 't0'"))
    assert failure(owner, f"GRANT SELECT ON ALL TABLES IN SCHEMA public TO {reader}") == "54000"
    admin.execute(f"GRANT SELECT ON ALL TABLES IN SCHEMA public TO {reader}")
