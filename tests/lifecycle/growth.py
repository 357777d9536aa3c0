"""A seed starts from the defaults, grows under writes, and ends with three regions that commit by majority."""

import itertools
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
import workload
from context import Run
from model import Record
from server import Server
from steps import STEPS

COUNTER = "grown"


@contextmanager
def uninterrupted_writes(run: Run, node: Server) -> Iterator[None]:
    """Writes a key and a SQL row at one node while the block runs. No write may fail, and none is retried."""
    numbers, dsn = itertools.count(1), f"host=127.0.0.1 port={node.sql_port} user=default dbname=postgres"
    run.until(f"{node} serves SQL", lambda: connection_error(dsn))

    def increment() -> None:
        expected = next(numbers)
        reply = run.send(node, [("INCR", COUNTER)])[0]
        assert reply == expected, f"while the cluster grows, {node} answers INCR with {reply!r}, and not {expected}"
        run.model.records[COUNTER] = Record(("GET", COUNTER), str(expected))

    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("CREATE TABLE grown (id serial PRIMARY KEY)")
        with workload.repeating(increment, lambda: connection.execute("INSERT INTO grown DEFAULT VALUES")):
            yield
        connection.execute("DROP TABLE grown")


def connection_error(dsn: str) -> str | None:
    try:
        psycopg.connect(dsn).close()
    except psycopg.OperationalError as error:
        return str(error)
    return None


def last_steps(run: Run) -> Iterator[str]:
    """Adds regions until there are three. `invariants.durability_follows` then requires majority commits."""
    while len(run.cluster.regions) < 3 and STEPS["add_region"].is_possible(run):
        yield "add_region"
