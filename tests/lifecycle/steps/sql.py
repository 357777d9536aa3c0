"""Erasing SQL rows, large transactions, online indexes, stored code, imports, and restoring one table into the running cluster."""

from contextlib import suppress

import psycopg
from context import Run, password_of
from data import bank
from databases import Database
from importing import Import, create_source, source_server
from model import ANCHOR, SQL_CANARY, SQL_TABLES
from restoring import moment, utc
from sessions import failure

from .erasure import backup_options, wait_for_erasure
from .registry import step


@step(when=bank.living_visitors, weight=2)
def erase_row(run: Run) -> None:
    name = run.sql_random.choice(bank.living_visitors(run))
    node = run.cluster.anchor(run.cluster.shard_of(SQL_TABLES[0]))
    bank.administer(run, node, "bank", f"ERASE FROM visitors WHERE name = '{name}'")
    run.model.erased_visitors.add(name)
    run.until(f"{node} lacks the erased row", lambda: bank.check_visitors(run, node))
    wait_for_erasure(run, "export", *backup_options(run))


@step(when=bank.serving_nodes, during_faults=True, weight=2)
def replace_all_pages(run: Run) -> None:
    """One transaction writes more than an entry holds."""
    node, edition = run.sql_random.choice(bank.serving_nodes(run)), next(run.numbers)
    pages = f"SELECT id, {edition}, repeat(md5(id::text), 400) FROM generate_series(1, {bank.PAGE_COUNT}) id"
    bank.administer(run, node, "bank", f"INSERT INTO pages {pages} ON CONFLICT (id) DO UPDATE SET edition = {edition}")

    def check() -> None:
        with bank.session(node) as connection:
            assert connection.execute("SELECT DISTINCT edition FROM pages").fetchall() == [(edition,)]

    run.until(f"{node} answers a read of the pages", check)


@step(when=bank.serving_nodes, weight=2)
def rebuild_an_index_online(run: Run) -> None:
    """Transfers go on meanwhile, and a reader of any node keeps its snapshot. The bank's check reads the new index."""
    builder, reader = (run.sql_random.choice(bank.serving_nodes(run)) for _ in range(2))
    lookup = f"{bank.TRANSFERS} WHERE source = 0 ORDER BY id"

    def check() -> None:
        with bank.session(reader) as connection:
            connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY")
            balances = connection.execute("TABLE accounts").fetchall()
            bank.administer(run, builder, "bank", "REINDEX INDEX CONCURRENTLY by_source")
            connection.execute(lookup)
            assert connection.execute("TABLE accounts").fetchall() == balances

    run.until(f"{reader} reads beside the rebuild at {builder}", check)


BELL = """
CREATE TABLE IF NOT EXISTS rings (id int PRIMARY KEY, doubled int);
CREATE OR REPLACE FUNCTION ring() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN NEW.doubled = 2 * NEW.id; PERFORM pg_notify('bell', NEW.id::text); RETURN NEW; END $$;
CREATE OR REPLACE TRIGGER ring BEFORE INSERT ON rings FOR EACH ROW EXECUTE FUNCTION ring()
"""


@step(when=bank.takes_open_tables, weight=2)
def notify_from_a_trigger(run: Run) -> None:
    """The trigger of an earlier step must have survived all that has happened since."""
    sender, listener = (run.sql_random.choice(bank.serving_nodes(run)) for _ in range(2))

    def check() -> None:
        with bank.session(sender) as writer, bank.session(listener) as reader:
            if writer.execute("SELECT to_regclass('rings')").fetchone() == (None,):
                writer.execute(BELL)
            reader.execute("LISTEN bell")
            number = next(run.numbers)
            assert writer.execute(f"INSERT INTO rings VALUES ({number}) RETURNING doubled").fetchone() == (2 * number,)
            assert any(it.payload == str(number) for it in reader.notifies(timeout=10)), "no notification has arrived"

    run.until(f"{listener} hears the trigger that {sender} fires", check)


SKEWED = """
CREATE TABLE tickets (id int PRIMARY KEY, state text); CREATE INDEX ON tickets (state);
INSERT INTO tickets SELECT g, CASE WHEN g % 300 = 0 THEN 'open' ELSE 'done' END FROM generate_series(1, 900) g
"""


@step(when=bank.takes_open_tables, weight=2)
def plan_with_statistics(run: Run) -> None:
    """Any node chooses the index that suits a value, whether it has restarted, joined or restored since the table was filled."""
    node = run.sql_random.choice(bank.serving_nodes(run))

    def check() -> None:
        with bank.session(node) as session:
            if session.execute("SELECT to_regclass('tickets')").fetchone() == (None,):
                session.execute(SKEWED)
            for state, page, index in (("open", [(300,), (600,)], "tickets_state_idx"), ("done", [(1,), (2,)], "tickets_pkey")):
                query = "SELECT id FROM tickets WHERE state = %s ORDER BY id LIMIT 2"
                assert session.execute(query, [state]).fetchall() == page
                assert index in str(session.execute(f"EXPLAIN {query}", [state]).fetchall())

    run.until(f"{node} plans with statistics", check)


LETTERS = """
CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE letters (id int PRIMARY KEY, sender text COLLATE any_case, body text) PARTITION BY RANGE (id);
CREATE INDEX ON letters USING gin (to_tsvector('english', body));
CREATE TABLE drafts PARTITION OF letters FOR VALUES FROM (MINVALUE) TO (0);
CREATE MATERIALIZED VIEW letter_count AS SELECT count(*) FROM letters
"""


@step(when=bank.takes_open_tables, weight=2)
def search_a_new_partition(run: Run) -> None:
    """A row moves into a new partition. The indexes of earlier steps must still agree with their rows."""
    writer, reader = (run.sql_random.choice(bank.serving_nodes(run)) for _ in range(2))

    def check() -> None:
        number = next(run.numbers) + 1
        with bank.session(writer) as one, bank.session(reader) as other:
            if one.execute("SELECT to_regclass('letters')").fetchone() == (None,):
                one.execute(LETTERS)
            one.execute(f"CREATE TABLE letters_{number} PARTITION OF letters FOR VALUES FROM ({number}) TO ({number + 1})")
            one.execute(f"INSERT INTO letters VALUES ({-number}, 'Ann', 'greetings')")
            one.execute(f"UPDATE letters SET id = -id WHERE id = {-number}; REFRESH MATERIALIZED VIEW letter_count")
            found = other.execute("SELECT id FROM letters WHERE to_tsvector('english', body) @@ 'greet' ORDER BY id").fetchall()
            assert found == other.execute("SELECT id FROM letters WHERE sender = 'ANN' ORDER BY id").fetchall()
            assert found[-1] == (number,) and other.execute("TABLE letter_count").fetchone() == (len(found),)

    run.until(f"{reader} finds the letter that {writer} has moved", check)


@step(when=lambda run: run.model.bank, weight=2)
def drop_and_restore_table(run: Run) -> None:
    """A row is erased between the restored time and the drop. The restricted table is copied too."""
    node, before = run.sql_random.choice(run.cluster.nodes), f"AS OF SYSTEM TIME '{utc(moment())}'"
    if bank.living_visitors(run):
        erase_row(run)
    bank.administer(run, node, "bank", "DROP TABLE IF EXISTS visitors")
    bank.administer(run, node, "bank", f"RESTORE TABLE visitors {before}")
    if run.model.bank.regions:
        bank.administer(run, node, "bank", f"RESTORE TABLE secrets {before} INTO copied")

        def check() -> None:
            rows = None
            with bank.session(node) as connection, suppress(psycopg.errors.InsufficientPrivilege):
                rows = connection.execute(f"SELECT count(*) FROM copied WHERE secret LIKE '{SQL_CANARY[:6]}%'").fetchall()
            assert rows == ([(1,)] if node.region == ANCHOR else None), f"{node} counts {rows} in the copy"

        run.until(f"{node} answers a read of the copy", check)
        bank.administer(run, node, "bank", "DROP TABLE IF EXISTS copied")


@step(when=bank.takes_open_tables, weight=1)
def import_from_postgresql(run: Run) -> None:
    """A table moves into the bank. The importer is killed once, and the next one may use another node. After the
    switch, the source refuses writes, and another run leaves the application's rows alone."""
    table, nodes = f"imported_{next(run.numbers)}", [run.sql_random.choice(bank.serving_nodes(run)) for _ in range(2)]
    with source_server() as server, create_source(server, "old").connect() as old:
        source = Database(server.port, "old")
        old.execute(f"CREATE TABLE {table} (id serial PRIMARY KEY); INSERT INTO {table} DEFAULT VALUES")

        def start(node) -> Import:
            target = Database(node.sql_port, "bank", password=password_of("default"))
            run.shell.note(f"lightcone import --from {source.url} --to {target.url} --follow --match {table}")
            return Import(source, target, "--follow", "--match", table, program=node.program)

        with start(nodes[0]) as first:
            first.wait_ready()
        old.execute(f"INSERT INTO {table} DEFAULT VALUES")
        start(nodes[1]).cut_over()
        assert failure(old, f"DELETE FROM {table}") == "25006", "the source takes writes after the switch"
        bank.administer(run, nodes[0], "bank", f"UPDATE {table} SET id = 3 WHERE id = 2")
        assert "applications have switched" in start(nodes[0]).error()

    def check() -> None:
        with bank.session(nodes[0]) as connection:
            assert connection.execute(f"SELECT id FROM {table} ORDER BY id").fetchall() == [(1,), (3,)]

    run.until(f"{nodes[0]} reads the imported rows", check)
