"""New tables stay in the super region of their primary region, and no statement copies restricted rows into a wider placement."""

import secrets
from dataclasses import replace

import psycopg
import pytest
from residency.canaries import files_with_canaries
from sessions import AP, EU, US, at, failure, value

RESTRICT = f'ADD SUPER REGION eu VALUES "{EU}"'
SCHEMA = f"""
CREATE TABLE payments (iban text PRIMARY KEY) LOCALITY REGIONAL BY TABLE IN "{EU}";
CREATE TABLE private (iban text) LOCALITY REGIONAL BY TABLE IN "{EU}";
CREATE TABLE users (id int, name text, PRIMARY KEY (crdb_region, id)) LOCALITY REGIONAL BY ROW;
CREATE TABLE archive (id int PRIMARY KEY DEFAULT 2, iban text); INSERT INTO archive VALUES (1, '');
CREATE TABLE split (country text, iban text) PARTITION BY LIST (country);
CREATE TABLE split_eu PARTITION OF split FOR VALUES IN ('de') LOCALITY REGIONAL IN "{EU}";
CREATE TABLE split_rest PARTITION OF split DEFAULT;
CREATE VIEW ibans AS TABLE payments; CREATE VIEW archived AS TABLE archive;
CREATE MATERIALIZED VIEW stored AS TABLE payments WITH NO DATA;
CREATE FUNCTION iban() RETURNS text LANGUAGE sql STABLE AS 'TABLE payments';
CREATE FUNCTION volatile_iban() RETURNS text LANGUAGE sql AS 'TABLE payments';
CREATE FUNCTION keep(text) RETURNS boolean LANGUAGE sql AS 'INSERT INTO archive (iban) VALUES ($1) RETURNING false';
CREATE FUNCTION redirect() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM keep(NEW.iban); RETURN NULL; END';
CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.iban := iban(); RETURN NEW; END';
CREATE VIEW inbox AS SELECT '' AS iban; CREATE TRIGGER t INSTEAD OF INSERT ON inbox FOR EACH ROW EXECUTE FUNCTION redirect();
CREATE TABLE routed (iban text); CREATE TRIGGER t BEFORE INSERT ON routed FOR EACH ROW EXECUTE FUNCTION redirect();
CREATE TABLE filled (iban text); CREATE TRIGGER t BEFORE INSERT ON filled FOR EACH ROW EXECUTE FUNCTION fill();
CREATE TABLE notes AS SELECT text '' AS note;
CREATE TABLE defaulted (id int, iban text DEFAULT iban())
"""
# The last statement of each makes the copy.
COPIES = [
    "INSERT INTO archive (iban) TABLE payments",
    "INSERT INTO archive (iban) SELECT iban FROM payments WHERE iban > '' ORDER BY 1",
    "INSERT INTO archive (iban) SELECT max(iban) FROM payments",
    "INSERT INTO archived (iban) TABLE ibans",
    "INSERT INTO archive (iban) VALUES (iban())",
    "INSERT INTO archive VALUES (1) ON CONFLICT (id) DO UPDATE SET iban = (TABLE payments)",
    "INSERT INTO archive (iban) SELECT max(most_common_vals::text) FROM pg_stats WHERE tablename = 'payments'",
    "UPDATE archive SET iban = (TABLE payments)",
    "UPDATE archive SET iban = p.iban FROM payments p",
    "MERGE INTO archive USING payments p ON false WHEN NOT MATCHED THEN INSERT (iban) VALUES (p.iban)",
    "MERGE INTO archive USING payments p ON true WHEN MATCHED THEN UPDATE SET iban = p.iban",
    "WITH gone AS (DELETE FROM payments RETURNING iban) INSERT INTO archive (iban) TABLE gone",
    "WITH same AS (UPDATE payments SET iban = iban RETURNING iban) UPDATE archive SET iban = (TABLE same)",
    (f"WITH old AS (INSERT INTO users (id, crdb_region) VALUES (1, '{EU}') ON CONFLICT (crdb_region, id) DO UPDATE SET id = 1 RETURNING name) "
    "INSERT INTO archive (iban) TABLE old"),
    f"UPDATE users u SET name = o.name FROM users o WHERE u.crdb_region = '{US}' AND o.crdb_region = '{EU}'",
    f"UPDATE users SET crdb_region = '{US}', id = 3 WHERE crdb_region = '{EU}'",
    "UPDATE split SET country = 'us'",
    "SELECT FROM payments WHERE keep(iban)",
    "UPDATE payments SET iban = iban WHERE keep(iban)",
    "INSERT INTO inbox TABLE payments",
    "INSERT INTO routed TABLE payments",
    "INSERT INTO filled VALUES ('')",
    "INSERT INTO defaulted VALUES (1)",
    "EXPLAIN ANALYZE INSERT INTO archive (iban) TABLE payments",
    "DO $$ DECLARE v text := iban(); BEGIN INSERT INTO archive (iban) VALUES (v); END $$",
    "PREPARE p AS INSERT INTO archive (iban) VALUES ($1); EXECUTE p(iban())",
    ("DECLARE c CURSOR FOR SELECT CASE WHEN n = 2 THEN keep(iban) END FROM (SELECT * FROM payments, generate_series(1, 2) n ORDER BY n OFFSET 0) s; "
    "MOVE 1 c; FETCH c"),
    ("DO $$ DECLARE c refcursor := 'c'; BEGIN OPEN c FOR TABLE payments; END $$; "
    "DO $$ DECLARE c refcursor := 'c'; v text; BEGIN FETCH c INTO v; PERFORM keep(v); END $$"),
]
# These run at the main primary, which must be inside in order to read the rows.
DDL_COPIES = [
    "REFRESH MATERIALIZED VIEW stored",
    "ALTER TABLE payments SET LOCALITY GLOBAL",
    f'ALTER TABLE users SET LOCALITY REGIONAL IN "{US}"',
    "ALTER TABLE archive ADD other text DEFAULT iban()",
    "ALTER TABLE archive ADD other text DEFAULT volatile_iban()",
    "ALTER TABLE notes ALTER note TYPE varchar USING iban()",
    "CREATE TABLE named PARTITION OF split FOR VALUES IN (iban())",
    "DO $$ BEGIN EXECUTE format('COMMENT ON TABLE archive IS %L', iban()); END $$",
]


def outcome(client: psycopg.Connection, statement: str) -> str:
    """Runs statements in a transaction that is rolled back."""
    try:
        with client.transaction(force_rollback=True):
            client.execute(statement)
    except psycopg.Error as error:
        return "refused" if error.sqlstate == "42501" and "would copy restricted rows" in str(error) else str(error)
    finally:
        client.execute("DEALLOCATE ALL")
    return "done"


@pytest.fixture
def secret(regional) -> str:
    """A value in the restricted tables of `SCHEMA`."""
    regional[US].connect().execute(SCHEMA)
    regional[US].alter(RESTRICT)
    regional[US].connect().execute("INSERT INTO users VALUES (2, 'Bob')")
    inside, text = regional[EU].connect(), secrets.token_hex(8)
    inside.execute(f"INSERT INTO payments VALUES ('{text}'); INSERT INTO users VALUES (1, '{text}'); INSERT INTO split VALUES ('de', '{text}')")
    return text


@pytest.mark.short
def test_no_statement_copies_restricted_rows_unless_an_admin_allows_it(regional_cluster, regional, secret):
    inside = regional[EU].connect()
    assert {it: outcome(inside, it) for it in COPIES} == dict.fromkeys(COPIES, "refused")
    regional[US].alter(f'SET PRIMARY REGION "{EU}"')
    assert {it: outcome(inside, it) for it in DDL_COPIES} == dict.fromkeys(DDL_COPIES, "refused")
    regional_cluster.wait_converged(has_restricted_data=True)
    assert [bool(files_with_canaries(regional_cluster.directory(it), secret)) for it in (US, EU, AP)] == [False, True, False]
    inside.execute("SET lightcone.copy_restricted = on")
    assert {it: outcome(inside, it) for it in COPIES + DDL_COPIES} == dict.fromkeys(COPIES + DDL_COPIES, "done")
    inside.execute(COPIES[0])
    assert value(regional[US].connect(), "SELECT iban FROM archive WHERE id = 2") == secret


def test_statements_that_keep_each_value_in_its_placement_need_no_setting(regional, secret):
    inside = regional[EU].connect()
    inside.execute("""
        CREATE TABLE orders (owner int, FOREIGN KEY (crdb_region, owner) REFERENCES users ON UPDATE CASCADE) LOCALITY REGIONAL BY ROW;
        CREATE FUNCTION trimmed() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.name := trim(NEW.name); RETURN NEW; END'
    """)
    inside.execute(f"INSERT INTO orders (owner, crdb_region) VALUES (1, '{EU}'), (2, '{US}') RETURNING owner")
    allowed = [
        "INSERT INTO private TABLE payments",
        "INSERT INTO private SELECT iban FROM archive",
        "INSERT INTO archive (iban) SELECT name FROM users WHERE name = 'Bob'",
        f"INSERT INTO archive (iban) SELECT name FROM users WHERE crdb_region = '{US}'",
        "UPDATE users SET id = id + 10 RETURNING name",
        "UPDATE users SET name = name || a.iban FROM archive a",
        "UPDATE split SET iban = upper(iban)",
        "MERGE INTO users USING archive ON true WHEN MATCHED THEN UPDATE SET name = upper(name)",
        "WITH changed AS (UPDATE users SET name = upper(name) RETURNING id) SELECT count(*) FROM changed",
        f"INSERT INTO users (id, crdb_region) VALUES (1, '{EU}'), (2, '{US}') ON CONFLICT (crdb_region, id) DO UPDATE SET name = upper(users.name)",
        "DELETE FROM archive WHERE iban IN (TABLE payments)",
        "TABLE payments; INSERT INTO archive (iban) VALUES ('')",
        "DO $$ BEGIN UPDATE users SET name = upper(name); END $$",
    ]
    assert {it: outcome(inside, it) for it in allowed} == dict.fromkeys(allowed, "done")
    inside.execute("CREATE TRIGGER t BEFORE INSERT OR UPDATE ON users FOR EACH ROW EXECUTE FUNCTION trimmed()")
    assert outcome(inside, "UPDATE users SET name = upper(name)") == "done"


def test_only_an_admin_allows_copies_for_a_session_or_role(regional, database_name, secret):
    admin, name, setting = regional[EU].connect(), f"u{secrets.token_hex(4)}", "lightcone.copy_restricted"
    for statement in (f"CREATE USER {name} PASSWORD 'example'", f"GRANT pg_database_owner TO {name}"):
        admin.execute(statement)
    account = replace(regional[EU], user=name)
    user = account.connect(password="example")
    for statement in [
        f"SET {setting} = on",
        f"SELECT set_config('{setting.upper()}', 'true', true)",
        f"ALTER ROLE {name} SET {setting} = on",
        f"ALTER DATABASE {database_name} SET {setting} = on",
        f"ALTER FUNCTION keep SET {setting} = on",
        COPIES[0],
    ]:
        assert failure(user, statement) == "42501", statement
    with pytest.raises(psycopg.OperationalError, match=setting):
        account.connect(password="example", options=f"-c {setting}=on")
    admin.execute(f"ALTER ROLE {name} SET {setting} = on")
    user = account.connect(password="example")
    assert [outcome(user, f"SET {setting} = {it}; {COPIES[0]}") for it in ("off", "off; RESET ALL", "on")] == ["refused", "done", "done"]


def test_restricted_hashes_are_not_copied_into_a_wider_table(regional_cluster):
    regional_cluster.create_table("carts", "--placement", US)
    regional_cluster.redis(US).hset("carts:1", "owner", "ann")
    client = at(regional_cluster, US, "postgres").create("plain").connect()
    client.execute("CREATE TABLE copied (key text)")
    copy = "INSERT INTO copied SELECT key FROM redis_hashes('carts')"
    assert (outcome(client, copy), outcome(client, f"SET lightcone.copy_restricted = on; {copy}")) == ("refused", "done")


@pytest.mark.short
def test_new_tables_stay_in_the_super_region_of_the_primary_region(regional_cluster, regional, database_name):
    inside, outside, secret, notices = regional[EU].connect(), regional[US].connect(), secrets.token_hex(8), []
    regional[US].alter(f'SET PRIMARY REGION "{EU}"')
    inside.execute(f'CREATE TABLE old (name text); CREATE TABLE placed () LOCALITY REGIONAL IN "{EU}"')
    for client in (at(regional_cluster, US, "postgres").connect(), inside):
        client.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        client.execute(f"ALTER DATABASE {database_name} {RESTRICT}")
    assert notices.count("these tables are still stored in every region: public.old") == 2, notices
    outside.execute("CREATE TABLE patients (id serial PRIMARY KEY, name text UNIQUE)")
    inside.execute(f"""
        INSERT INTO patients (name) VALUES ('{secret}');
        CREATE TABLE named (patient int REFERENCES patients) LOCALITY REGIONAL BY TABLE IN PRIMARY REGION;
        CREATE TABLE copied AS TABLE patients; SELECT * INTO selected FROM patients;
        CREATE MATERIALIZED VIEW stored AS TABLE patients; REFRESH MATERIALIZED VIEW stored;
        CREATE TABLE split (name text) PARTITION BY LIST (name); CREATE TABLE rest PARTITION OF split DEFAULT;
        ALTER TABLE old SET LOCALITY REGIONAL BY TABLE IN PRIMARY REGION;
        INSERT INTO split SELECT name FROM patients; INSERT INTO old TABLE split;
        CREATE TEMP TABLE scratch AS TABLE patients; INSERT INTO scratch VALUES (2, '{secret}')
    """)
    for table in ("patients", "copied", "selected", "stored", "split", "old"):
        assert (value(inside, f"SELECT name FROM {table}"), failure(outside, f"TABLE {table}")) == (secret, "42501"), table
    assert (failure(outside, "TABLE named"), value(inside, "SELECT count(*) FROM scratch")) == ("42501", 2)
    outside.execute("CREATE TEMP TABLE own AS SELECT 1; CREATE TABLE open () LOCALITY GLOBAL; TABLE own; TABLE open")
    regional[US].alter(f'SET PRIMARY REGION "{US}"')
    regional_cluster.wait_converged(has_restricted_data=True)
    assert [bool(files_with_canaries(regional_cluster.directory(it), secret)) for it in (US, EU, AP)] == [False, True, False]


def test_a_migration_records_itself_in_a_restricted_table(regional):
    for change in (f'SET PRIMARY REGION "{EU}"', RESTRICT):
        regional[US].alter(change)
    client, other = regional[EU].connect(), regional[EU].connect()
    client.execute("CREATE TABLE migrations (name text PRIMARY KEY); CREATE TABLE large AS SELECT generate_series(0, 10000) n")
    for name in ("first", "second"):
        with client.transaction():
            client.execute(f"CREATE TABLE {name} (name text REFERENCES migrations)")
            other.execute("INSERT INTO large VALUES (0)")
            client.execute("INSERT INTO migrations VALUES (%s)", [name])
            client.execute(f"INSERT INTO {name} TABLE migrations")
    assert other.execute("TABLE migrations ORDER BY 1").fetchall() == other.execute("TABLE second ORDER BY 1").fetchall() == [("first",), ("second",)]
    assert (failure(other, "INSERT INTO migrations VALUES ('first')"), failure(regional[US].connect(), "TABLE migrations")) == ("23505", "42501")
    assert failure(client, "CREATE TABLE third (); INSERT INTO migrations VALUES ('third'); INSERT INTO large VALUES (1)") == "0A000"
    assert (failure(other, "TABLE third"), value(other, "SELECT count(*) FROM migrations")) == ("42P01", 2)
