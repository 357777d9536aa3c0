"""Statements whose rows exceed the node's memory many times."""

import re
import urllib.request
from pathlib import Path

import pytest
from harness import wait_until
from sessions import US, failure, serve_sql, value

TABLE = """CREATE TABLE t AS SELECT g AS id, (g::bigint * 7919 % 30011)::int AS k, nullif(g % 7, 0) AS small,
    md5((g % 9001)::text) || repeat('.', g % 90) COLLATE "C" AS word, (g % 501)::numeric / 4 AS price FROM generate_series(1, 40000) g"""
ORDERED = {
    "sort": "SELECT id, word FROM t ORDER BY word DESC, small NULLS FIRST, id",
    "top": "SELECT id FROM t ORDER BY word, id LIMIT 3000 OFFSET 9000",
    "distinct on": "SELECT DISTINCT ON (word) word, id FROM t ORDER BY word, id DESC",
}
UNORDERED = {
    "join": "SELECT a.id, b.id, b.word FROM t a JOIN t b ON a.id = b.k",
    "full join": "SELECT a.id, b.id, b.word FROM t a FULL JOIN t b ON a.k = b.k + 20000 AND a.small = b.small AND a.id > b.id",
    "skewed join": "SELECT count(*), max(b.word) FROM generate_series(1, 3) a LEFT JOIN t b ON b.small = a",
    "exists": "SELECT id FROM t a WHERE NOT EXISTS (SELECT FROM t b WHERE b.word = a.word AND b.id > a.id)",
    "groups": "SELECT word, count(*), sum(price) FILTER (WHERE small > 2), count(DISTINCT small), array_agg(id ORDER BY k, id) FROM t GROUP BY word",
    "growing groups": """SELECT id % 200, md5(string_agg(repeat(word, 3), ',')), md5(json_agg(word)::text)
        FROM (SELECT * FROM t ORDER BY id % 200, k, id) s GROUP BY 1""",
    "interleaved groups": "SELECT id % 200, length(string_agg(repeat(word, 3), ',')), cardinality(array_agg(DISTINCT word)) FROM t GROUP BY 1",
    "not in": """SELECT id, word || small NOT IN (SELECT word || 3 FROM t), word || k IN (SELECT word || nullif(id, 9) FROM t),
        small IN (SELECT id FROM t WHERE id < 0) FROM t WHERE word || id NOT IN (SELECT word || id FROM t WHERE small > 1)""",
    "rows not in": """SELECT id, (word, small) NOT IN (SELECT word, id % 9 FROM t), (word, id) IN (SELECT word, nullif(k, 9) FROM t)
        FROM t WHERE id % 400 = 0 AND (word, id) NOT IN (SELECT word, id FROM t WHERE small > 1)""",
    "ordered sets": """SELECT mode() WITHIN GROUP (ORDER BY word), percentile_disc(ARRAY[0.9, 0.1]) WITHIN GROUP (ORDER BY word),
        percentile_cont(0.37) WITHIN GROUP (ORDER BY k) FROM t GROUP BY id > 100""",
    "grouping sets": "SELECT k, small, max(word), grouping(k) FROM t GROUP BY CUBE (k, small)",
    "one group": "SELECT count(DISTINCT word), md5(string_agg(DISTINCT k::text COLLATE \"C\", '' ORDER BY k::text COLLATE \"C\")), sum(id ORDER BY word) FROM t",
    "distinct": "SELECT DISTINCT word, small FROM t",
    "union": "SELECT word FROM t UNION SELECT word || small FROM t",
    "except": "SELECT word FROM t EXCEPT ALL SELECT word FROM t WHERE small > 3",
    "intersect": "SELECT word, k % 2 FROM t INTERSECT SELECT word, id % 2 FROM t",
    "windows": """SELECT id, rank() OVER w, lag(word, 9000) OVER (w ROWS CURRENT ROW) IS NULL, sum(id) OVER w, ntile(7) OVER (ORDER BY id),
        count(*) OVER (w RANGE BETWEEN 3 PRECEDING AND 2 FOLLOWING), first_value(word) OVER (PARTITION BY small IS NULL ORDER BY id)
        FROM (SELECT id * 2 AS id, small, word FROM t) s WINDOW w AS (ORDER BY id)""",
    "cte": "WITH c AS MATERIALIZED (TABLE t) SELECT * FROM c UNION ALL SELECT * FROM c WHERE small = 1",
    "recursion": "WITH RECURSIVE r AS (SELECT id, word, 0 AS n FROM t UNION SELECT id, word, n + 1 FROM r WHERE n < 1) TABLE r",
    "returning": "UPDATE t SET small = small RETURNING *",
}


def small_node(nodes, settings: str = ""):
    server = serve_sql(node := nodes.init(US), f"memory_bytes_max = 2097152\n{settings}")
    return node, server


def open_files(node) -> list[Path]:
    return [it for it in Path(f"/proc/{node.process.pid}/fd").iterdir() if "sql-temporary-" in str(it.resolve())]


def spilled_bytes(node) -> float:
    with urllib.request.urlopen(f"{node.url}/metrics") as response:
        return float(re.findall(r"^lightcone_sql_temporary_bytes\S* (\S+)", response.read().decode(), re.MULTILINE)[0])


@pytest.mark.parametrize(
    "names", [pytest.param(["sort", "join", "groups"], marks=pytest.mark.short), ORDERED | UNORDERED], ids=["three", "all"]
)
def test_results_are_those_of_postgresql(nodes, reference, names):
    node, server = small_node(nodes)
    node.start()
    clients = server.connect(), reference.connect()
    for client in clients:
        client.execute(TABLE)
    for name in names:
        found, expected = (client.execute((ORDERED | UNORDERED)[name]).fetchall() for client in clients)
        is_same = found == expected if name in ORDERED else sorted(map(repr, found)) == sorted(map(repr, expected))
        assert is_same and expected, name
    steps = ["FETCH ABSOLUTE 30000 c", "FETCH BACKWARD 3 c", "FETCH LAST c", "FETCH FIRST c", "FETCH 20000 c"]
    for client in clients:
        client.execute("DECLARE c SCROLL CURSOR WITH HOLD FOR SELECT * FROM t ORDER BY id")
    assert all(clients[0].execute(step).fetchall() == clients[1].execute(step).fetchall() for step in steps)
    assert open_files(node) and spilled_bytes(node) > 2 << 20
    clients[0].close()
    wait_until(lambda: not open_files(node) and spilled_bytes(node) == 0, "the files are gone")


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_the_files_are_limited_encrypted_and_gone_after_a_crash(nodes, tmp_path, is_encrypted):
    node, server = small_node(nodes, "temporary_bytes_max = 8000000")
    if is_encrypted:
        (key := tmp_path / "region.key").touch(mode=0o600)
        key.write_text("ab" * 32)
        node.config.write_text(f'{node.config.read_text()}\n[encryption]\nprovider = "file"\nkey_file = "{key}"\n')
    node.start()
    rows = "SELECT repeat('Ada-5c1e', 100) || g FROM generate_series(1, {}) g ORDER BY 1"
    client = server.connect()
    assert failure(client, rows.format(20000)) == "53400"
    client.execute(f"DECLARE c CURSOR WITH HOLD FOR {rows.format(3000)}")
    assert {b"Ada-5c1e" in file.read_bytes() for file in open_files(node)} == {not is_encrypted}
    assert value(client, "FETCH c").endswith("e1")
    node.stop(is_crash=True)
    assert not list(node.data.rglob("sql-temporary-*"))
