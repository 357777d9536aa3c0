"""Functions and triggers with regions, restrictions, concurrency and failover. cases/code_*.sql has the language."""

import random
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from sessions import AP, EU, NEARBY, US, at, create_shop, failure, serve_sql, value

QUEUE = """
    CREATE TABLE jobs (id serial PRIMARY KEY, is_done boolean DEFAULT false);
    CREATE TABLE totals AS SELECT 0 AS done;
    CREATE FUNCTION take() RETURNS int LANGUAGE plpgsql AS $$
    DECLARE taken int;
    BEGIN
        SELECT id INTO taken FROM jobs WHERE NOT is_done ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED;
        UPDATE jobs SET is_done = true WHERE id = taken;
        RETURN taken;
    END $$;
    CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE totals SET done = done + 1; RETURN NULL; END $$;
    CREATE TRIGGER counted AFTER UPDATE ON jobs FOR EACH ROW EXECUTE FUNCTION counted();
    INSERT INTO jobs SELECT FROM generate_series(1, 120)
"""


@pytest.mark.short
def test_a_job_queue_keeps_working_while_a_region_is_killed(start_cluster):
    cluster = start_cluster(options=NEARBY)
    at(cluster, US, "postgres").create("shop").connect().execute(QUEUE)

    def work(region: str) -> list[int]:
        connection, taken = at(cluster, region).connect(), []
        while job := value(connection, "SELECT take()"):
            taken.append(job)
            if job == 40:
                cluster.fault("kill", US)
        return taken

    taken = [job for jobs in ThreadPoolExecutor(4).map(work, [EU, EU, AP, AP]) for job in jobs]
    assert sorted(taken) == list(range(1, 121))
    assert value(at(cluster, AP).connect(), "TABLE totals") == 120


def test_code_reaches_the_tables_of_all_localities_from_any_region(regional):
    regional[US].connect().execute(f"""
        CREATE TABLE rates (n int) LOCALITY GLOBAL; INSERT INTO rates VALUES (2);
        CREATE TABLE totals (n int) LOCALITY REGIONAL IN "{AP}"; INSERT INTO totals VALUES (0);
        CREATE TABLE orders (n int) LOCALITY REGIONAL BY ROW;
        CREATE FUNCTION total() RETURNS int LANGUAGE sql STABLE AS 'SELECT sum(n)::int FROM orders';
        CREATE FUNCTION charge() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN NEW.n := NEW.n * (TABLE rates); UPDATE totals SET n = n + NEW.n; RETURN NEW; END $$;
        CREATE TRIGGER charge BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION charge()""")

    def order(region: str) -> None:
        connection = regional[region].connect()
        for _ in range(5):
            connection.execute("INSERT INTO orders VALUES (1), (2)")
        connection.execute(f"DO $$ BEGIN CREATE TABLE \"{region}\" AS SELECT total(); END $$")

    list(ThreadPoolExecutor(3).map(order, regional))
    for database in regional.values():
        assert database.connect().execute("SELECT total(), n FROM totals").fetchall() == [(90, 90)]


@pytest.mark.short
def test_a_trigger_copies_restricted_rows_only_with_an_admins_consent(regional):
    regional[US].alter(f'ADD SUPER REGION eu VALUES "{EU}"')
    inside = regional[EU].connect()
    inside.execute("CREATE TABLE people (name text) LOCALITY REGIONAL BY ROW; CREATE TABLE log (name text)")
    inside.execute("CREATE FUNCTION copied() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log VALUES (NEW.name); RETURN NULL; END'")
    inside.execute("CREATE TRIGGER copied AFTER INSERT ON people FOR EACH ROW EXECUTE FUNCTION copied()")
    inside.execute("CREATE FUNCTION names() RETURNS SETOF text LANGUAGE sql AS 'SELECT name FROM people'")
    regional[US].connect().execute("INSERT INTO people VALUES ('public')")
    assert failure(inside, "INSERT INTO people VALUES ('private')") == "42501"
    assert failure(regional[US].connect(), "SELECT names()") == "42501"
    assert inside.execute("TABLE log").fetchall() == [("public",)]
    inside.execute("ALTER FUNCTION copied SET lightcone.copy_restricted = on")
    inside.execute("INSERT INTO people VALUES ('private')")
    assert value(inside, "SELECT count(*) FROM log") == 2


@pytest.mark.short
def test_an_endless_loop_can_be_cancelled_and_errors_have_their_context(either):
    connection, other = either.connect(), either.connect()
    running = ThreadPoolExecutor(1).submit(failure, connection, "DO $$ BEGIN LOOP END LOOP; END $$")
    while not running.done():
        other.execute(f"SELECT pg_sleep(0.05), pg_cancel_backend({connection.info.backend_pid})")
    assert running.result() == "57014"
    connection.execute("CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN\nRETURN 1 / n; END'")
    with pytest.raises(psycopg.errors.DivisionByZero) as caught:
        connection.execute("SELECT f(0)")
    assert caught.value.diag.context.endswith("PL/pgSQL function f(integer) line 2 at RETURN")


@pytest.mark.short
def test_a_panic_ends_only_its_session_and_its_transaction(nodes):
    server = serve_sql(node := nodes.init(US))
    node.start()
    failing, other = create_shop(server), replace(server, name="shop").connect()
    failing.execute("BEGIN; UPDATE t SET n = 100")
    with pytest.raises(psycopg.OperationalError):
        failing.execute("DO $$ BEGIN PERFORM lightcone_panic(); END $$")
    assert value(other, "UPDATE t SET n = n + 1 RETURNING n") == 1
    assert "lightcone_panic()" in node.log.read_text()
    node.log.write_text("")


@pytest.mark.parametrize("rounds", [pytest.param(1000, marks=pytest.mark.short), 30_000])
def test_mutated_bodies_get_ordinary_errors(database, rounds):
    cases = (Path(__file__).parent / "cases/code_plpgsql.sql").read_text()
    bodies = [re.findall(r"\w+|\S", body) for body in re.findall(r"\$\$(.*?)\$\$", cases, re.DOTALL)]
    dice, client, accepted = random.Random(rounds), database.connect(), 0
    for _ in range(rounds):
        words = dice.choice(bodies).copy()
        for _ in range(dice.randint(1, 3)):
            at, other = dice.randint(0, len(words)), dice.choice(bodies)
            words[at : at + dice.randint(0, 2)] = other[(start := dice.randint(0, len(other))) : start + dice.randint(0, 3)]
        body = re.sub(r"(?<=[:.<>|']) (?=[=.<>|:])", "", " ".join(words))
        try:
            client.execute(f"SET LOCAL statement_timeout = 200; DO $fuzz${body}$fuzz$".encode())
            accepted += 1
        except psycopg.Error as error:
            assert error.sqlstate not in (None, "XX000"), body
    assert accepted > 0


@pytest.mark.short
def test_what_stored_code_cannot_do_is_refused_as_unsupported(database):
    with database.connect() as connection:
        connection.execute("""
            CREATE TABLE t (n int); CREATE EXTENSION "uuid-ossp";
            CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM NEW.xmin; END $$;
            CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()
        """)
        for statement in (
            "INSERT INTO t VALUES (1)",
            "DROP FUNCTION IF EXISTS lower(text)",
            "REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC",
            "ALTER FUNCTION public.uuid_generate_v4() RENAME TO g",
        ):
            assert failure(connection, statement) == "0A000", statement
        connection.execute("DROP FUNCTION IF EXISTS lower(int), public.upper(text), gen_salt")
