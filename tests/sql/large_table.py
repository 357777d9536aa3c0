"""A large table, and the failover that discards some of its writes."""

import psycopg
from harness import Cluster, wait_until
from sessions import EU, US, at

BATCH = 20_000
FETCHED_BYTES = "lightcone_disk_mended_bytes_total"


def create_items(cluster: Cluster, rows: int) -> None:
    """Creates the database `shop` in us-east. Its primary acknowledges commits even while it is cut off."""
    shop = at(cluster, US, "postgres").create("shop")
    cluster.cli("table", "alter", "sql@shop", "--writers", "home", "--ack", "local", "--failover", "manual", "--failback", "manual")
    with shop.connect() as connection:
        connection.execute("CREATE TABLE items (id int PRIMARY KEY, n int, note text)")
        for first in range(1, rows + 1, BATCH):
            last = min(first + BATCH - 1, rows)
            connection.execute(f"INSERT INTO items SELECT i, 0, md5(i::text) FROM generate_series({first}, {last}) i")
    cluster.wait_converged()


def discard(cluster: Cluster, *statements: str) -> None:
    """Commits statements in us-east alone, kills it, and makes eu-west the primary."""
    with at(cluster, US).connect(options="-c lightcone.read=session") as connection:
        connection.execute("BEGIN")
        for statement in statements:
            connection.execute(statement)
        cluster.fault("cut", US)
        connection.execute("COMMIT")
    cluster.fault("kill", US)
    cluster.fault("heal")
    # The database `postgres` fails over by itself at the same moment, which must not cancel this request.
    wait_until(lambda: cluster.run("home", "failover", "sql@shop", "--to", EU, node=EU).returncode == 0, "the failover")


def read_locally(cluster: Cluster, node: str, query: str) -> list[tuple]:
    """The result from the node's own rows. Raises the kind of error that `wait_until` retries."""
    try:
        with at(cluster, node).connect(options="-c lightcone.read=session") as connection:
            return connection.execute(query).fetchall()
    except psycopg.Error as error:
        raise OSError(f"{error.sqlstate}: {error}") from error
