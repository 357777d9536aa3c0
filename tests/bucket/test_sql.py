"""A SQL database whose rows are only in the bucket."""

import psycopg
from harness import Node
from nodes import SMALL, configure
from seaweedfs import SeaweedFs
from sql.databases import Database

FETCHES, BLOCKING = "lightcone_bucket_fetches_total", "lightcone_bucket_blocking_fetches_total"


def test_cold_rows_are_fetched_without_the_lock_of_the_node(node: Node, s3: SeaweedFs, prefix: str) -> None:
    sql = {"listen": f"127.0.0.1:{node.port + 3}"}
    configure(node, bucket={**s3.settings(prefix), "disk_cache_bytes": 0}, storage=SMALL, sql=sql)
    node.start()
    database = Database(node.port + 3).create("shop")
    database.connect().execute(
        "CREATE TABLE t (id int PRIMARY KEY, body text);"
        "INSERT INTO t SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, 8000) n"
    )

    def cold() -> psycopg.Connection:
        node.stop()
        node.start()
        return database.connect()

    statements = {
        "SELECT id FROM t WHERE body = repeat(md5(id::text), 30)": 8000,
        "SELECT body FROM t ORDER BY id DESC LIMIT 3000": 3000,
        "INSERT INTO t VALUES (4000, ''), (0, '') ON CONFLICT DO NOTHING": 1,
        "UPDATE t SET id = -id WHERE id % 100 = 1": 80,
        "DELETE FROM t WHERE id > 6000": 1980,
    }
    for statement, count in statements.items():
        connection, before = cold(), node.metric(FETCHES)
        assert connection.execute(statement).rowcount == count
        assert node.metric(FETCHES) > before and node.metric(BLOCKING) == 0, statement
    cold()
    assert node.run("changes", "sql@shop", "--snapshot").stdout.count('"event":"record"') == 6021
    assert node.metric(BLOCKING) == 0
