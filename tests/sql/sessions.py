"""Short forms for the tests of SQL on real nodes."""

from typing import Any

import psycopg
import pytest
from databases import Database
from harness import Cluster, wait_until
from restoring import Node

US, EU, AP = "us-east", "eu-west", "ap-northeast"
NEARBY = ("--rtt-scale", "0.1")


def at(cluster: Cluster, node: str, name: str = "shop", user: str = "default") -> Database:
    return Database(cluster.sql_port(node), name, user)


def serve_sql(node: Node, settings: str = "", host: str = "127.0.0.1") -> Database:
    """Gives a node the section `[sql]`, for its next start."""
    node.config.write_text(f'{node.config.read_text()}\n[sql]\nlisten = "{host}:{node.port + 3}"\n{settings}\n')
    return Database(node.port + 3)


def create_shop(server: Database, name: str = "shop") -> psycopg.Connection:
    """Creates a database whose table `t` has the row (1, 0)."""
    connection = server.create(name).connect()
    connection.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
    return connection


def value(connection: psycopg.Connection, statement: str) -> Any:
    return connection.execute(statement).fetchone()[0]


def failure(connection: psycopg.Connection, statement: str) -> str | None:
    """The SQLSTATE of a statement that must fail."""
    with pytest.raises(psycopg.Error) as caught:
        connection.execute(statement)
    return caught.value.sqlstate


def refusal(database: Database, **options: Any) -> str:
    """Why a connection fails; empty if it succeeds."""
    try:
        database.connect(**options).close()
    except psycopg.OperationalError as error:
        return str(error)
    return ""


def wait_closed(connection: psycopg.Connection) -> None:
    """Waits, without sending anything, until the server has closed a connection."""

    def is_closed() -> bool:
        try:
            connection.pgconn.consume_input()
        except psycopg.OperationalError:
            return True
        return False

    wait_until(is_closed, "the server closes the connection")


def wait_running(observer: psycopg.Connection, statement: str) -> None:
    query = "SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query = %s"
    wait_until(lambda: observer.execute(query, [statement]).fetchall(), f"{statement} runs")


def rows_read(plan: dict) -> int:
    """The rows that the scans of a plan have read, before their filters."""
    per_run = plan["Actual Rows"] + plan.get("Rows Removed by Filter", 0)
    own = per_run * plan["Actual Loops"] if "Relation Name" in plan or "CTE Name" in plan else 0
    return own + sum(map(rows_read, plan.get("Plans", [])))
