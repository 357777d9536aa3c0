"""`GRANT`, `REVOKE`, users and roles. The clients of the limited user are forwarded from another region."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import psycopg
import pytest
import redis
from databases import Database, unique_name
from restoring import moment, utc
from sessions import EU, US, at, failure, refusal, serve_sql, value, wait_closed

TOKEN = "a-token-for-this-test"
SCHEMA = """
CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n < 100)); INSERT INTO t VALUES (1, 0);
CREATE TABLE child (id int GENERATED ALWAYS AS IDENTITY, parent int REFERENCES t ON DELETE CASCADE);
CREATE TABLE numbered (id serial); CREATE VIEW v AS SELECT id FROM t; CREATE SCHEMA s; CREATE TABLE s.hidden ()
"""
GRANTS = [
    *(f"{it} ON t" for it in ("SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "SELECT, INSERT", "SELECT, UPDATE")),
    *(f"{it} ON SEQUENCE numbered_id_seq" for it in ("USAGE", "SELECT", "UPDATE")),
    "INSERT, UPDATE ON t", "SELECT (n) ON t", "SELECT ON v", "INSERT ON child, numbered", "ALL ON numbered, numbered_id_seq",
    "ALL ON ALL TABLES IN SCHEMA public, s", "ALL ON ALL SEQUENCES IN SCHEMA public", "USAGE ON SCHEMA s",
]
STATEMENTS = """
SELECT count(*) FROM t; TABLE v; TABLE s.hidden; SELECT 1 FROM v, t; SELECT (SELECT n FROM t); SELECT 1 FROM t FOR SHARE;
SELECT 1 FROM v FOR UPDATE; EXPLAIN TABLE t; EXPLAIN DELETE FROM t; DECLARE c CURSOR FOR TABLE t; COPY t TO STDOUT;
COPY (TABLE v) TO STDOUT; COPY t FROM STDIN; INSERT INTO t VALUES (2); INSERT INTO t VALUES (2) RETURNING id;
INSERT INTO t VALUES (1); INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING; INSERT INTO t SELECT id + 1 FROM t;
INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET n = 1; UPDATE t SET n = 1; UPDATE t SET n = n;
UPDATE t SET n = 1 WHERE id = 1; UPDATE t SET n = length(t::text); DELETE FROM t; DELETE FROM t RETURNING t;
DELETE FROM t RETURNING *; WITH d AS (DELETE FROM t) SELECT 1; TRUNCATE t CASCADE; TRUNCATE numbered RESTART IDENTITY;
INSERT INTO child (parent) VALUES (1); INSERT INTO numbered DEFAULT VALUES; SELECT nextval('numbered_id_seq');
SELECT setval('numbered_id_seq', 5); SELECT setval('child_id_seq', 5); TABLE numbered_id_seq; LOCK t;
LOCK t IN ACCESS SHARE MODE; LOCK t IN ROW EXCLUSIVE MODE; DROP VIEW v; ALTER TABLE t RENAME TO u; CREATE INDEX ON t (n);
CREATE VIEW w AS TABLE t; COMMENT ON TABLE t IS ''; SELECT xmin FROM t; SELECT n FROM t WHERE ctid IS NULL
"""
CATALOG = """
SELECT relname, array(SELECT p FROM unnest('{select,insert,update,delete,truncate}'::text[]) p WHERE has_table_privilege(oid, p)),
    array_to_string(relacl[2:], ',') LIKE current_user || '=%' IS TRUE, has_schema_privilege('s', 'usage'),
    array(SELECT column_name::text FROM information_schema.columns WHERE (table_schema, table_name) = ('public', relname) ORDER BY 1)
FROM pg_class WHERE relname IN ('t', 'v', 'numbered_id_seq') ORDER BY 1
"""


@pytest.fixture
def shop(regional_cluster, database_name) -> Iterator[Database]:
    with at(regional_cluster, US, "postgres").temporary(database_name) as created:
        yield created


@contextmanager
def two_users(database: Database, port: int) -> Iterator[tuple[psycopg.Connection, psycopg.Connection, str]]:
    """A superuser, and a new user without privileges, with its name."""
    with database.connect() as admin:
        admin.execute(SCHEMA)
        admin.execute(f"CREATE USER {(name := unique_name())} PASSWORD 'secret'")
        admin.execute(f"GRANT CONNECT ON DATABASE {database.name} TO {name}")
        with replace(database, port=port, user=name).connect(password="secret") as limited:
            yield admin, limited, name


@pytest.fixture
def users(regional_cluster, shop):
    with two_users(shop, regional_cluster.sql_port(EU)) as both:
        yield both


def outcome(connection: psycopg.Connection, statement: str) -> str:
    try:
        with connection.transaction(force_rollback=True):
            if not statement.startswith("COPY"):
                return connection.execute(statement, prepare=False).statusmessage
            with connection.cursor().copy(statement) as copy:
                return str(len(list(copy))) if "STDOUT" in statement else ""
    except psycopg.Error as error:
        return f"{error.sqlstate} {error.diag.message_detail}"


def warnings(connection: psycopg.Connection, statement: str) -> list[str]:
    found = []
    connection.add_notice_handler(lambda notice: found.append(notice.sqlstate))
    connection.execute(statement)
    return list(found)


@pytest.mark.short
def test_each_privilege_allows_what_it_does_in_postgresql(compare):
    def run(database: Database) -> str:
        lines = []
        with two_users(database, database.port) as (admin, ann, name):
            for grant in GRANTS:
                admin.execute(f"GRANT {grant} TO {name}")
                lines += [f"{grant}: {it}: {outcome(ann, it)}" for it in map(str.strip, STATEMENTS.split(";"))]
                lines.append(f"{grant}: {ann.execute(CATALOG).fetchall()}")
                admin.execute(f"REVOKE {grant} FROM {name}")
        return "\n".join(lines)

    compare(run)


@pytest.mark.parametrize("read", ["strong", "session"])
def test_a_revocation_reaches_cached_plans_and_open_transactions(users, read):
    admin, ann, name = users
    admin.execute(f"GRANT SELECT ON t TO {name}")
    ann.execute(f"SET lightcone.read = '{read}'; BEGIN")
    assert ann.execute("TABLE t", prepare=True).fetchall() == [(1, 0)]
    assert warnings(admin, f"REVOKE SELECT ON t FROM {name}") == []
    assert failure(ann, "TABLE t") == "42501"


def test_a_grant_follows_its_table_and_ends_with_it(regional_cluster, shop, users):
    admin, ann, name = users
    admin.execute(f"GRANT INSERT, UPDATE ON t TO {name}")
    assert f"{name}=aw/default" in shop.run("psql", "-c", r"\dp t")
    assert f"GRANT INSERT,UPDATE ON TABLE public.t TO {name};" in shop.run("pg_dump", "-s")
    assert value(admin, "SELECT count(*) FROM information_schema.table_privileges WHERE grantee <> current_user") == 2
    admin.execute("ALTER TABLE t RENAME TO u; ALTER TABLE u ALTER n TYPE bigint; CREATE TABLE t (id int)")
    ann.execute("INSERT INTO u VALUES (2)")
    assert (failure(ann, "INSERT INTO t VALUES (2)"), outcome(ann, "UPDATE u SET n = 100")) == ("42501", "23514 None")
    admin.execute("DROP TABLE u CASCADE; ALTER TABLE t RENAME TO u")
    assert failure(ann, "INSERT INTO u VALUES (2)") == "42501"
    assert ":aw:" in str(regional_cluster.redis(US).acl_list())
    admin.execute(";".join(f"CREATE TABLE many{number} ()" for number in range(400)))
    admin.execute(f"GRANT SELECT ON ALL TABLES IN SCHEMA public TO {name}")
    admin.execute(f"GRANT DELETE ON u TO {name}")
    assert ":aw:" not in str(regional_cluster.redis(US).acl_list())


def test_a_new_database_of_the_same_name_inherits_no_grant(regional_cluster, database_name):
    server = at(regional_cluster, US, "postgres")
    with server.temporary(database_name) as first, two_users(first, first.port) as (admin, _, name):
        admin.execute(f"GRANT pg_database_owner TO {name}")
    with server.temporary(database_name) as second:
        assert "permission denied" in refusal(replace(second, user=name), password="secret")


def test_roles_and_owners(shop, users):
    admin, ann, name = users
    for statement in ("CREATE ROLE readers", "GRANT SELECT ON s.hidden TO readers", f"GRANT readers TO {name}"):
        admin.execute(statement)
    assert failure(ann, "TABLE s.hidden") == "42501"
    admin.execute("GRANT USAGE ON SCHEMA s TO readers")
    ann.execute("TABLE s.hidden")
    assert value(ann, "SELECT pg_has_role('readers', 'member') AND has_table_privilege('readers', 's.hidden', 'select')")
    assert "{readers}" in shop.run("psql", "-c", rf"\du {name}")
    assert warnings(admin, f"REVOKE SELECT ON s.hidden FROM {name}") == ["01006"]
    admin.execute("DROP ROLE readers")
    assert {failure(ann, it) for it in ("TABLE s.hidden", "TABLE t", "CREATE TABLE s.u ()")} == {"42501"}
    admin.execute(f"GRANT pg_database_owner TO {name}")
    ann.execute("CREATE TABLE s.u AS TABLE t")
    for statement in (
        f"ALTER USER {name} SUPERUSER",
        "CREATE DATABASE other",
        f'ALTER DATABASE {shop.name} SET PRIMARY REGION "{US}"',
        f"ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region={EU}]'",
    ):
        assert failure(ann, statement) == "42501", statement
    admin.execute(f"REVOKE pg_database_owner FROM {name}")
    assert failure(ann, "TABLE s.u") == "42501"


@pytest.mark.parametrize("rules", ["notransit", "(+@read ~carts:*)"])
def test_only_an_admin_removes_a_role_with_other_rules_than_grants(regional_cluster, shop, users, rules):
    (superuser, _, name), role = users, unique_name()
    regional_cluster.cli("role", "set", role, rules)
    regional_cluster.cli("user", "set", "chief", "on >secret +@all ~* right:admin")
    superuser.execute(f"GRANT {role} TO {name}")
    removals = (f"REVOKE {role} FROM {name}", f"DROP ROLE {role}")
    with replace(shop, user="chief").connect(password="secret") as chief:
        for statement in removals:
            assert failure(superuser, statement) == "22023"
            chief.execute(statement)
    for statement in (f"CREATE ROLE {role}", f"GRANT SELECT ON t TO {role}", f"GRANT {role} TO {name}", *removals):
        superuser.execute(statement)


def test_a_view_with_an_offset_hides_rows_from_the_conditions_of_its_reader(users):
    admin, ann, name = users
    admin.execute("CREATE TABLE notes (id int, body text); INSERT INTO notes VALUES (1, '0'), (2, 'private')")
    for view, fence in (("plain", ""), ("fenced", "OFFSET 0")):
        admin.execute(f"CREATE VIEW {view} AS SELECT body FROM notes JOIN t ON notes.id + t.id = 2 {fence}")
        admin.execute(f"GRANT SELECT ON {view} TO {name}")
    assert failure(ann, "SELECT * FROM plain WHERE body::int = 0") == "22P02"
    assert value(ann, "SELECT count(*) FROM fenced WHERE body::int = 0") == 1


def test_users_are_those_of_the_cluster(regional_cluster, shop, users):
    admin, ann, name = users
    admin.execute(f"ALTER USER {name} PASSWORD 'a (new) >one' SUPERUSER")
    assert "authentication failed" in refusal(replace(shop, user=name), password="secret")
    assert refusal(replace(shop, user=name), password="a (new) >one", require_auth="scram-sha-256") == ""
    client = regional_cluster.redis(EU, username=name, password="a (new) >one")
    assert client.get("key") is None
    admin.execute(f"ALTER USER {name} NOSUPERUSER")
    with pytest.raises(redis.exceptions.NoPermissionError):
        client.get("key")
    regional_cluster.cli("user", "set", "operator", "on >secret right:admin")
    refused = {
        f"CREATE ROLE {name}": "42710", "ALTER USER nobody LOGIN": "42704", f"GRANT SELECT ON t TO {name}, nobody": "42704",
        "CREATE USER bob CREATEROLE": "0A000", "CREATE USER bob VALID UNTIL '2030-01-01'": "0A000", 'CREATE USER "a b"': "22023",
        "CREATE USER pg_bob": "42939", f"GRANT USAGE ON t TO {name}": "0LP01", f"GRANT ALL ON t_pkey TO {name}": "42809",
        f"GRANT SELECT ON t TO {name}; SELECT 1 / 0": "22012", "ALTER USER operator PASSWORD 'x'": "22023",
        f"DROP USER {name}, operator": "22023", 'DROP USER "default"': "55006",
    }
    assert {statement: failure(admin, statement) for statement in refused} == refused
    assert failure(ann, "TABLE t") == "42501"
    admin.execute(f"DROP USER IF EXISTS nobody, {name}")
    wait_closed(ann)


def test_a_key_pattern_applies_to_names_and_to_the_region_of_the_client(regional_cluster, shop, users):
    admin, ann, name = users
    rules = f"(+@read +@write ~sql@{shop.name}:s.* ~*t region:{EU}) (+@read ~sql@{shop.name}:* region:{US})"
    regional_cluster.cli("user", "set", name, rules)
    admin.execute("CREATE TABLE s.later (id int)")
    ann.execute("INSERT INTO s.later VALUES (1)")
    assert {failure(ann, it) for it in ("TABLE t", "DROP TABLE s.later")} == {"42501"}


def test_with_a_token_only_an_admin_chooses_regions(node):
    node.write_secret("token", TOKEN)
    node.config.write_text(node.config.read_text().replace("[http]\n", '[http]\ntoken_file = "token"\n'))
    node.start()

    def send(method: str, path: str, token: str, **body):
        return node.http(method, path, {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}, json.dumps(body))

    def create(name: str, token: str) -> str | None:
        sql = f'CREATE DATABASE {name} PRIMARY REGION "{US}"'
        error = send("POST", "/v1/sql/queries", token, database="postgres", sql=sql)[1]["error"]
        return error and error["code"]

    for name, rules in {"ann": "on >a +@all ~* &*", "bob": "on >b +@all ~* right:admin", "default": "off"}.items():
        assert send("PUT", f"/v1/users/{name}", TOKEN, rules=rules.split())[0] == 200
    assert [create("a", "ann:a"), create("a", "bob:b"), create("b", TOKEN)] == ["42501", None, None]


def test_a_restore_keeps_grants_and_a_new_table_inherits_none(nodes, tmp_path):
    (archive := tmp_path / "archive").mkdir()
    server = serve_sql(old := nodes.init(US).archive_to(url=archive, location=US))
    old.start().wait_archived(1)
    with two_users(server.create("shop"), server.port) as (admin, _, name):
        old.wait_archived()
        before = moment()
        admin.execute(";".join(f"CREATE TABLE later{number} ()" for number in range(400)))
        admin.execute(f"GRANT SELECT ON ALL TABLES IN SCHEMA public TO {name}")
    old.wait_archived()
    old.stop()
    (new := nodes.init(US)).restore("--from", archive, "--to-time", utc(before))
    shop = replace(serve_sql(new), name="shop")
    new.start()
    shop.connect().execute("CREATE TABLE later0 ()")
    ann = replace(shop, user=name).connect(password="secret")
    assert (value(ann, "TABLE v"), failure(ann, "TABLE later0")) == (1, "42501")
