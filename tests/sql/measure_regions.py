"""Measures a database in three regions that are 80 ms apart. Run it by name, with `-s` and a release build.

`-k` selects a row, and the variable `MEASURE_SECONDS` sets how long each statement is repeated.
"""

import itertools
import os
import re
import statistics
import time
from collections.abc import Iterator

import pytest
from databases import Database
from harness import running_cluster
from sessions import AP, EU, US, at, value

SECONDS = int(os.environ.get("MEASURE_SECONDS", "5"))
ROUND_TRIP_MS = 80
REGIONS = (US, EU, AP)
SCHEMA = """
    CREATE TABLE products (id int PRIMARY KEY, name text) LOCALITY GLOBAL;
    CREATE TABLE users (id int PRIMARY KEY, visits int) LOCALITY REGIONAL BY ROW;
    CREATE TABLE orders (
        id uuid PRIMARY KEY DEFAULT gen_random_uuid(), buyer int REFERENCES users, product int REFERENCES products
    ) LOCALITY REGIONAL BY ROW;
    CREATE TABLE pages (id int PRIMARY KEY, visits int);
    INSERT INTO products VALUES (1, 'tea');
    INSERT INTO pages VALUES (0, 0)
"""


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Database]]:
    """The primary region is us-east. Each region has one user, whose id is its position in `REGIONS`."""
    with running_cluster(tmp_path_factory.mktemp("m"), options=("--rtt-scale", "0.1")) as cluster:
        for pair in itertools.combinations(REGIONS, 2):
            cluster.fault("slow", *pair, "--rtt-ms", str(ROUND_TRIP_MS))
        at(cluster, US, "postgres").create("shop").alter(f'SET PRIMARY REGION "{US}"')
        at(cluster, US).run("psql", "-Xc", SCHEMA)
        for user, region in enumerate(REGIONS):
            at(cluster, region).run("psql", "-Xc", f"INSERT INTO users VALUES ({user}, 0)")
        yield {region: at(cluster, region) for region in REGIONS}


def report_latency(shop: dict[str, Database], region: str, statement: str, target: str) -> None:
    statement, times = statement.format(user=REGIONS.index(region)), []
    with shop[region].connect() as connection:
        connection.execute(statement)
        while sum(times) < 1000 * SECONDS:
            began = time.perf_counter()
            assert connection.execute(statement).rowcount == 1
            times.append(1000 * (time.perf_counter() - began))
    print(f"\n{region}: {statement}: median {statistics.median(times):.2f} ms, slowest {max(times):.2f} ms (target: {target})")


@pytest.mark.parametrize("region", REGIONS)
def test_write(shop, region):
    for statement in ("UPDATE users SET visits = visits + 1 WHERE id = {user}", "INSERT INTO orders (buyer, product) VALUES ({user}, 1)"):
        report_latency(shop, region, statement, f"at most {ROUND_TRIP_MS + 5} ms")


@pytest.mark.parametrize("region", REGIONS)
def test_read(shop, region):
    for statement in ("SELECT visits FROM users WHERE id = {user}", "SELECT name FROM products WHERE id = 1"):
        report_latency(shop, region, statement, "no round trip")


@pytest.mark.parametrize(("table", "region"), [("pages", US), ("users", EU)])
def test_hot_row(shop, tmp_path, table, region):
    script, row = tmp_path / "update.sql", f"WHERE id = {REGIONS.index(region)}"
    script.write_text(f"UPDATE {table} SET visits = visits + 1 {row}")
    with shop[region].connect() as connection:
        before = value(connection, f"SELECT visits FROM {table} {row}")
        output = shop[region].run("pgbench", "--no-vacuum", f"--file={script}", "--client=64", f"--time={SECONDS}")
        added = value(connection, f"SELECT visits FROM {table} {row}") - before
    assert "failed transactions: 0 " in output and f"actually processed: {added}\n" in output
    rate = float(re.search(r"tps = ([\d.]+)", output)[1])
    print(f"\n{region}: 64 clients update one row of {table}: {rate:.0f} a second (target: at least 500)")
