"""A SQL database of accounts and transfers, with indexes, foreign keys, a collation, row locks and a sequence.

Most seeds with several regions spread the accounts over them, so that most transfers have several primaries. The others
make the anchor region a super region. Both have a table with a canary, which is restricted to the anchor region.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from uuid import uuid4

import psycopg
from context import Run, password_of
from model import ANCHOR, SQL_CANARY, SQL_TABLES, Database, Table
from server import Server
from tables import placement_of

from .kind import Kind
from .transfers import ACCOUNTS, OPENING_BALANCE, Ledger

SCHEMA = f"""
CREATE TABLE currencies (code text {{collation}} PRIMARY KEY);
INSERT INTO currencies VALUES ('EUR');
CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
CREATE TABLE transfers (
    id serial PRIMARY KEY, name text, source int REFERENCES accounts, target int REFERENCES accounts, amount int,
    currency text DEFAULT 'EUR' REFERENCES currencies
);
CREATE INDEX by_source ON transfers (source, id);
CREATE INDEX by_name ON transfers (name) WHERE name ~ '^[[:xdigit:]]+$';
CREATE TABLE visitors (name text PRIMARY KEY);
CREATE TABLE receipts (name text);
CREATE TABLE pages (id int PRIMARY KEY, edition int, body text);
CREATE INDEX ON pages (edition);
INSERT INTO accounts SELECT generate_series(0, {len(ACCOUNTS) - 1}), {OPENING_BALANCE}
"""
LOCALITIES = """
ALTER TABLE currencies SET LOCALITY GLOBAL;
ALTER TABLE accounts SET LOCALITY REGIONAL BY ROW;
ALTER TABLE transfers SET LOCALITY REGIONAL BY ROW
"""
ZONE = f"ALTER TABLE secrets CONFIGURE ZONE USING constraints = '[+region={ANCHOR}]'"
SUPER_REGION = (
    f'ALTER DATABASE bank ADD SUPER REGION alone VALUES "{ANCHOR}"',
    f'ALTER TABLE secrets SET LOCALITY REGIONAL BY TABLE IN "{ANCHOR}"',
)
INSERT = "INSERT INTO transfers (name, source, target, amount) VALUES (%s, %s, %s, %s)"
LOCK_ACCOUNTS = """
DECLARE locked CURSOR FOR SELECT FROM accounts WHERE id IN ({}, {}) ORDER BY id FOR NO KEY UPDATE;
MOVE 1 IN locked; MOVE ALL IN locked
"""
TRANSFERS = "SELECT concat_ws(' ', name, source, target, amount) FROM transfers"
# Together they are too large for one entry. The last count is from the index.
PAGE_COUNT = 1100
PAGES = "SELECT count(*), count(DISTINCT edition), (SELECT count(*) FROM pages WHERE edition = (SELECT max(edition) FROM pages)) FROM pages"


class Bank(Kind):
    """Its state is `run.model.bank`. No step may lose a commit, because only a consensus table fails over."""

    def dice(self, run: Run) -> random.Random:
        return run.sql_random

    def write(self, run: Run) -> None:
        if not run.model.bank:
            create_database(run, run.sql_random.choice(run.cluster.nodes))
        for node in serving_nodes(run):
            run.until(f"{node} commits a SQL transfer", new_transfer(run.model.bank, run.sql_random, node))
        if run.model.bank.regions and run.cluster.is_healthy:
            run.until("a transaction over a restricted and an ordinary row commits", lambda: keep_secret(run))

    def background_request(self, run: Run, dice: random.Random) -> None:
        if (bank := run.model.bank) and (nodes := run.cluster.serving):
            try:
                with suppress(ConnectionError):
                    new_transfer(bank, dice, dice.choice(nodes))()
            except psycopg.errors.InvalidCatalogName:
                assert run.model.bank is not bank, "the database is missing, but no restore has removed it"

    def check(self, run: Run) -> None:
        for node in serving_nodes(run):
            run.until(f"{node} answers a strong SQL read", lambda it=node: check_primary(run.model.bank, it))
            run.until(f"the SQL rows of {node} match the model", lambda it=node: problem(run.model.bank, it, "session"))
            run.until(f"exactly the enabled users can use SQL at {node}", lambda it=node: misjudged_users(run, it))
            run.until(f"{node} has the SQL visitors and their grant", lambda it=node: check_visitors(run, it))
            if run.model.bank.regions and run.cluster.is_healthy:
                run.until(f"{node} answers a read of the restricted SQL row", lambda it=node: check_secret(it))


def serving_nodes(run: Run) -> list[Server]:
    return run.nodes_for_table(run.model.bank.table, run.cluster.shard_of(SQL_TABLES[0])) if run.model.bank else []


def takes_open_tables(run: Run) -> bool:
    """Whether every node can use a new table. It stays in the super region while that has the primary region."""
    bank = run.model.bank
    return bool(serving_nodes(run)) and not (bank.regions and not bank.is_spread and bank.table.home == ANCHOR)


@contextmanager
def session(node: Server, database: str = "bank", user: str = "default") -> Iterator[psycopg.Connection]:
    """Errors that a fault can cause become `ConnectionError`, which `run.until` retries. Any other fails the seed."""
    url = f"postgresql://{user}:{password_of(user)}@127.0.0.1:{node.sql_port}/{database}"
    try:
        with psycopg.connect(url, autocommit=True, connect_timeout=5, options="-c statement_timeout=3s") as connection:
            yield connection
    except psycopg.OperationalError as error:
        raise ConnectionError(f"{error.sqlstate}: {error}") from error


def administer(run: Run, node: Server, database: str, statement: str) -> None:
    def attempt() -> None:
        # An attempt that timed out may have been committed.
        with session(node, database) as connection, suppress(psycopg.errors.DuplicateDatabase, psycopg.errors.DuplicateTable):
            connection.execute("SET statement_timeout = '30s'")
            connection.execute(statement)

    run.shell.note(f"psql -h 127.0.0.1 -p {node.sql_port} -U default {database} -c '{' '.join(statement.split())}'")
    run.until(f"{node} executes {statement}", attempt)


def create_database(run: Run, node: Server) -> None:
    assert SQL_TABLES[0] not in node.tables(), f"{node} has a database from after its restore point"
    administer(run, node, "postgres", "CREATE DATABASE bank")
    # The previous release has no such collation. An upgrade from it rebuilds the index with the regular expression.
    administer(run, node, "bank", SCHEMA.format(collation='COLLATE "en_US"' if run.cluster.is_upgraded else ""))
    run.model.bank = Database(Table(home=node.region, is_consensus=len(run.cluster.regions) >= 3), Ledger(read=()))
    bank = run.model.bank
    bank.visitors = [uuid4().hex for _ in range(8)]
    administer(run, node, "bank", f"INSERT INTO visitors SELECT unnest(ARRAY{bank.visitors}) ON CONFLICT DO NOTHING")
    administer(run, node, "bank", "CREATE ROLE IF NOT EXISTS clerk")
    administer(run, node, "bank", "GRANT SELECT ON visitors TO clerk")
    if len(run.cluster.regions) > 1 and (choice := run.sql_random.random()) < 0.9:
        administer(run, node, "bank", f'ALTER DATABASE bank SET PRIMARY REGION "{node.region}"')
        if choice < 0.6:
            administer(run, node, "bank", LOCALITIES)
            bank.is_spread = True
        spread_accounts(run, run.cluster.regions)
        restriction = [ZONE] if bank.is_spread else SUPER_REGION
        secret = f"INSERT INTO secrets VALUES ('{SQL_CANARY}') ON CONFLICT DO NOTHING"
        for statement in ("CREATE TABLE secrets (secret text PRIMARY KEY)", *restriction, secret):
            administer(run, run.cluster.anchor(), "bank", statement)


def spread_accounts(run: Run, regions: list[str]) -> None:
    region = f"(ARRAY{regions})[id % {len(regions)} + 1]::crdb_internal_region"
    if run.model.bank.is_spread:
        administer(run, run.sql_random.choice(run.cluster.nodes), "bank", f"UPDATE accounts SET crdb_region = {region}")
    run.model.bank.regions = list(regions)


def add_region(run: Run, region: str) -> None:
    if run.model.bank and run.cluster.is_upgraded and len(run.cluster.regions) >= 3 and not run.model.has_sql_dials:
        node = run.cluster.anchor(run.cluster.shard_of(SQL_TABLES[0]))
        run.until("the database gets automatic failover", lambda: "consensus" not in node.tables()[SQL_TABLES[0]]["policy"]["writers"])
    if run.model.bank and run.model.bank.regions:
        administer(run, run.cluster.anchor(), "bank", f'ALTER DATABASE bank ADD REGION IF NOT EXISTS "{region}"')
        spread_accounts(run, [*run.model.bank.regions, region])


def leave_region(run: Run, region: str) -> None:
    bank, node = run.model.bank, run.cluster.anchor()
    if bank and bank.table.home == region:
        move(run, ANCHOR)
    if bank and region in bank.regions:
        spread_accounts(run, [other for other in bank.regions if other != region])
        if bank.is_spread:
            administer(run, node, "bank", f"UPDATE transfers SET crdb_region = '{ANCHOR}' WHERE crdb_region = '{region}'")
        administer(run, node, "bank", f'ALTER DATABASE bank DROP REGION IF EXISTS "{region}"')


def open_in_one_zone(run: Run, shard: int) -> None:
    """After a restore. A database in one region needs two zones if that region had three."""
    node = run.cluster.anchor(shard)
    for name, table in node.tables().items():
        if name in SQL_TABLES and table["policy"]["ack"] == "zones(2)":
            node.cli("table", "alter", name, "--failover", "manual", "--ack", "local")
            run.model.has_sql_dials = True
    allow_one_zone(run, shard)


def allow_one_zone(run: Run, shard: int) -> None:
    """The partition of `secrets` needs two zones if the anchor region had them. Transfers must work without it."""
    if not run.model.bank or shard != run.cluster.shard_of(SQL_TABLES[0]):
        return
    node = run.cluster.anchor(shard)
    for name, table in node.tables().items():
        if name.startswith(f"{SQL_TABLES[0]}:") and placement_of(table) and table["policy"]["ack"] == "zones(2)":
            run.until(f"{node} commits a SQL transfer", new_transfer(run.model.bank, run.sql_random, node))
            node.cli("table", "alter", name, "--failover", "manual", "--ack", "local")


def move(run: Run, region: str) -> None:
    for name in SQL_TABLES:
        node = run.sql_random.choice(run.cluster.select(shard=run.cluster.shard_of(name)))
        if name == SQL_TABLES[0] and run.model.bank.regions:
            administer(run, node, "bank", f'ALTER DATABASE bank SET PRIMARY REGION "{region}"')
        elif name in node.tables():
            node.cli("home", "move", name, "--to", region)
    run.model.bank.table.home = region


def new_transfer(bank: Database, dice: random.Random, node: Server) -> Callable[[], None]:
    """Each call of the result is an attempt with a name of its own, so no name may be stored twice."""
    source, target, amount = (*dice.sample(range(len(ACCOUNTS)), 2), dice.randint(1, OPENING_BALANCE))

    def attempt() -> None:
        row = (uuid4().hex, source, target, amount)
        member = " ".join(map(str, row))
        with session(node) as connection, connection.transaction():
            connection.execute(INSERT, row)
            connection.execute(LOCK_ACCOUNTS.format(source, target))
            for account, change in ((source, -amount), (target, amount)):
                connection.execute("UPDATE accounts SET balance = balance + %s WHERE id = %s", (change, account))
            bank.ledger.attempted.add(member)
        bank.ledger.acknowledged.add(member)

    return attempt


def check_primary(bank: Database, node: Server) -> None:
    """A strong read must be right at once."""
    found = problem(bank, node, "strong")
    assert not found, f"a strong SQL read at {node}: {found}"
    with session(node) as connection, suppress(psycopg.errors.ForeignKeyViolation):
        connection.execute(INSERT, ("orphan", 0, len(ACCOUNTS), 1))
        raise AssertionError(f"{node} accepts a transfer to an unknown account")


def keep_secret(run: Run) -> None:
    node, name = run.cluster.anchor(), uuid4().hex
    try:
        with session(node) as connection, connection.transaction():
            connection.execute("INSERT INTO secrets VALUES (%s)", [name])
            connection.execute("INSERT INTO receipts VALUES (%s)", [name])
    except psycopg.errors.FeatureNotSupported:
        # After `allow_one_zone`, or before the upgrade, a failover within the region could keep half of the transaction.
        assert len(run.cluster.select(ANCHOR, run.cluster.shard_of(SQL_TABLES[0]))) > 1


def check_secret(node: Server) -> None:
    """Every secret but the canary has a receipt."""
    rows, unpaired = None, "SELECT secret FROM secrets FULL JOIN receipts ON name = secret WHERE name IS NULL OR secret IS NULL"
    with session(node) as connection, suppress(psycopg.errors.InsufficientPrivilege):
        rows = connection.execute(unpaired).fetchall()
        connection.execute("INSERT INTO receipts TABLE secrets")
        raise AssertionError(f"{node} copies the restricted rows into a table that every region stores")
    assert rows == ([(SQL_CANARY,)] if node.region == ANCHOR else None), f"{node} reads the restricted rows {rows}"


def living_visitors(run: Run) -> list[str]:
    return sorted(set(run.model.bank.visitors) - run.model.erased_visitors) if run.model.bank else []


def check_visitors(run: Run, node: Server) -> None:
    with session(node) as connection:
        names = [name for (name,) in connection.execute("SELECT name FROM visitors ORDER BY name")]
        assert names == living_visitors(run), f"{node} has the visitors {names}"
        assert connection.execute("SELECT has_table_privilege('clerk', 'visitors', 'SELECT')").fetchone()[0]


def problem(bank: Database, node: Server, read: str) -> str | None:
    """Compares one snapshot with the model. Even an old snapshot must be consistent."""
    with session(node) as connection:

        def column(query: str) -> list[str]:
            return [value for (value,) in connection.execute(query)]

        connection.execute(f"SET lightcone.read = '{read}'")
        connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        transfers, balances = column(TRANSFERS), column("SELECT balance::text FROM accounts ORDER BY id")
        lookups = [f"{TRANSFERS} WHERE source = {account} ORDER BY id" for account in range(len(ACCOUNTS))]
        assert "by_source" in str(column(f"EXPLAIN {lookups[0]}")), "the lookup does not use the index"
        indexed = [transfer for lookup in lookups for transfer in column(lookup)]
        pages = connection.execute(PAGES).fetchone()
    assert pages in ((0, 0, 0), (PAGE_COUNT, 1, PAGE_COUNT)), f"{node} has a part of a large transaction: {pages}"
    assert sorted(indexed) == sorted(transfers), f"at {node}, the index has {indexed} and the table {transfers}"
    assert len(set(transfers)) == len(transfers), f"{node} has a transfer twice: {transfers}"
    assert sum(map(int, balances)) == OPENING_BALANCE * len(ACCOUNTS), f"{node} has the balances {balances}"
    return bank.ledger.problem((transfers, balances))


def misjudged_users(run: Run, node: Server) -> list[str]:
    return [user for user, is_enabled in run.model.users.items() if can_sign_in(node, user) != is_enabled]


def can_sign_in(node: Server, user: str) -> bool:
    try:
        with session(node, user=user):
            return True
    except ConnectionError as error:
        # libpq does not report the SQLSTATE of a refused connection.
        if "password authentication failed" in str(error):
            return False
        raise
