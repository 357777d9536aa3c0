"""Measures one node beside a PostgreSQL with durable commits. Run it by name, with `-s` and a release build.

`-k` selects a row. Each row has new servers, so the node's peak memory belongs to that row and the loading of its data.
The variables `MEASURE_ROWS` and `MEASURE_SECONDS` change the size, and `MEASURE_MIB` each node's memory.
"""

import os
import re
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from databases import Database, running_postgresql
from harness import Cluster, running_cluster
from harness.ports import port_block

ROWS = int(os.environ.get("MEASURE_ROWS", "1000000"))
SECONDS = int(os.environ.get("MEASURE_SECONDS", "10"))
REGION = "us-east"


@dataclass
class Servers:
    postgresql: Database
    lightcone: Database
    cluster: Cluster

    def each(self, function: Callable[[Database], object]) -> list:
        return [function(self.postgresql), function(self.lightcone)]

    def execute(self, *statements: str) -> list[float]:
        """The seconds that psql takes on each server."""
        return self.each(lambda server: psql_seconds(server, *statements))

    def report(self, name: str, values: list[float], target: str) -> None:
        status = Path(f"/proc/{self.cluster.pid(REGION)}/status").read_text()
        peak_mib = int(re.search(r"VmHWM:\s*(\d+)", status)[1]) >> 10
        print(
            f"\n{name}: PostgreSQL {values[0]:.5g}, Lightcone {values[1]:.5g}, ratio {values[1] / values[0]:.2f} "
            f"(target: {target}); the node's peak memory is {peak_mib} MiB"
        )


def memory_options(nodes: int) -> tuple[str, ...]:
    """A node takes three quarters of a machine with that much memory."""
    mib, machine = os.environ.get("MEASURE_MIB"), os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") >> 20
    return ("--memory-percent", f"{75 * nodes * int(mib) / machine:.2f}") if mib else ()


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[Servers]:
    with (
        port_block() as port,
        running_postgresql(port, is_durable=True) as postgresql,
        running_cluster(tmp_path, regions=[REGION], options=memory_options(1)) as cluster,
    ):
        yield Servers(postgresql.create("measured"), Database(cluster.sql_port(REGION)).create("measured"), cluster)


def seconds(function: Callable[[], object]) -> float:
    began = time.perf_counter()
    function()
    return time.perf_counter() - began


def psql_seconds(server: Database, *statements: str) -> float:
    return seconds(lambda: server.run("psql", "-X", "-v", "ON_ERROR_STOP=on", *(f"--command={text}" for text in statements)))


def median_seconds(server: Database, statement: str) -> float:
    """Of new psql sessions, repeated for half of `SECONDS`."""
    times = []
    while sum(times) < SECONDS / 2:
        times.append(psql_seconds(server, statement))
    return statistics.median(times)


def copy_sales(servers: Servers, file: Path) -> list[float]:
    file.write_text("".join(f"{n}\t{n * 7919 % 10_000}\t{n % 997}.50\tsale number {n}\n" for n in range(ROWS)))
    servers.execute("CREATE TABLE sale (id int, customer int, amount numeric(8, 2), note text)")
    return servers.execute(rf"\copy sale FROM '{file}'")


@contextmanager
def redis_client(cluster: Cluster) -> Iterator[None]:
    """Writes and reads a key about a hundred times a second, and prints the latencies."""
    client, stop, times = cluster.redis(REGION), threading.Event(), []

    def run() -> None:
        while not stop.wait(0.01):
            times.append(1000 * seconds(lambda: (client.set("key", 1), client.get("key"))))

    with ThreadPoolExecutor() as pool:
        running = pool.submit(run)
        try:
            yield
        finally:
            stop.set()
        running.result()
    print(f"\nRedis SET and GET meanwhile: median {statistics.median(times):.1f} ms, slowest {max(times):.1f} ms")


@pytest.mark.parametrize("script", ["tpcb-like", "select-only"])
def test_pgbench(servers, script):
    def rate(server: Database) -> float:
        server.run("pgbench", "--initialize", f"--scale={max(1, ROWS // 100_000)}")
        output = server.run("pgbench", "--builtin", script, "--client=8", "--protocol=prepared", f"--time={SECONDS}")
        assert "failed transactions: 0 " in output
        return float(re.search(r"tps = ([\d.]+)", output)[1])

    servers.report(f"pgbench {script}, transactions a second", servers.each(rate), "at least 1.2")


def test_copy_and_index(servers, tmp_path):
    servers.report("COPY, seconds", copy_sales(servers, tmp_path / "sales"), "at most 1.5")
    servers.report("CREATE INDEX, seconds", servers.execute("CREATE INDEX ON sale (customer)"), "at most 1.5")


ORDERS = (
    "CREATE TABLE orders (id int PRIMARY KEY, customer int, flag boolean, note text)",
    "CREATE INDEX ON orders (customer)",
    f"INSERT INTO orders SELECT n, n::bigint * 7919 % 100000, false, 'order number ' || n FROM generate_series(1, {ROWS}) n",
    "VACUUM ANALYZE",
)


def test_large_transactions(servers):
    servers.report("load, seconds", servers.execute(*ORDERS), "none")
    for statement in ("UPDATE orders SET flag = true", "UPDATE orders SET customer = customer + 1", "DELETE FROM orders"):
        servers.report(f"{statement}, seconds", servers.execute(statement), "at most 3")


def test_commits_beside_a_large_one(tmp_path):
    with running_cluster(tmp_path, options=memory_options(3)) as cluster, ThreadPoolExecutor() as pool:
        server = Database(cluster.sql_port(REGION)).create("measured")
        psql_seconds(server, *ORDERS, "INSERT INTO orders VALUES (0)")
        client, tables = server.connect(), cluster.cli("table", "list", "--json")

        def commit() -> float:
            return 1000 * seconds(lambda: client.execute("UPDATE orders SET customer = random() * 1000 WHERE id = 0"))

        usual, times = statistics.median(commit() for _ in range(50)), []
        updating = pool.submit(psql_seconds, server, "UPDATE orders SET flag = true WHERE id > 0")
        while not updating.done():
            times.append(commit())
        print(f"\nUPDATE in three regions: {updating.result():.1f} s. Other commits take {usual:.0f} ms before it, and meanwhile")
        print(f"{statistics.median(times):.0f} ms in the median and {max(times):.0f} ms at most (target: 250 ms more)")
        assert cluster.cli("table", "list", "--json") == tables, "there was a failover"


def test_update_over_a_narrow_link(tmp_path):
    """Each row changes 4,000 random bytes, 100 MB in all."""
    noise = "(SELECT string_agg(uuid_send(gen_random_uuid()), '') FROM generate_series(1, 250) WHERE id > 0)"
    with running_cluster(tmp_path, options=("--bandwidth-mbit", "10", *memory_options(3)), keys="consistent") as cluster:
        server = Database(cluster.sql_port(REGION)).create("measured")
        psql_seconds(server, "CREATE TABLE files (id int PRIMARY KEY, body bytea)", f"INSERT INTO files SELECT generate_series(1, {ROWS // 40})")
        tables = cluster.cli("table", "list", "--json")
        print(f"\nUPDATE at 10 Mbit/s: {psql_seconds(server, f'UPDATE files SET body = {noise}'):.0f} s (target: 240 s)")
        assert cluster.cli("table", "list", "--json") == tables, "there was a failover"


def test_stored_code(servers):
    loop = f"DO $$ DECLARE total bigint = 0; BEGIN FOR n IN 1..{5 * ROWS} LOOP IF n % 3 = 0 THEN total = total + n; END IF; END LOOP; END $$"
    servers.report("PL/pgSQL loop, seconds", servers.execute(loop), "at most 2")
    servers.execute(
        "CREATE TABLE events (id int PRIMARY KEY, at timestamptz)",
        "CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.at = now(); RETURN NEW; END'",
        "CREATE TRIGGER stamp BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION stamp()",
    )
    singles = [f"INSERT INTO events VALUES (-{number})" for number in range(1, 5000)]
    servers.report("single inserts with a row trigger, seconds", servers.execute(*singles), "at most 2")
    servers.report("one insert with a row trigger, seconds", servers.execute(f"INSERT INTO events SELECT generate_series(1, {ROWS})"), "at most 2")


def test_notification(tmp_path):
    with running_cluster(tmp_path) as cluster:
        sender = Database(cluster.sql_port(REGION)).create("measured").connect()
        (listener := Database(cluster.sql_port("eu-west"), "measured").connect()).execute("LISTEN news")
        delays = []
        for _ in range(100):
            sender.execute("NOTIFY news")
            delays.append(1000 * seconds(lambda: list(listener.notifies(stop_after=1))))
        one_way = statistics.median(1000 * seconds(lambda: sender.execute("NOTIFY other")) for _ in range(20)) / 2
        print(f"\nA notification arrives {statistics.median(delays):.1f} ms after its commit, and {max(delays):.1f} ms at most")
        print(f"(target: the one-way delay + 10 ms; half a commit takes {one_way:.1f} ms)")


def test_sort(servers):
    rows = f"SELECT md5(n::text) || repeat('x', 368) COLLATE \"C\" AS line FROM generate_series(1, {ROWS}) n"
    query = f"SELECT count(line) FROM ({rows} ORDER BY 1 OFFSET 0) sorted"
    servers.report(f"sort of {ROWS * 400 / 1e9:.1f} GB, seconds", servers.execute(query), "at most 3")


SEARCHES = {
    "tags": "tags @> '{7, 1007}'",
    "data jsonb_path_ops": """data @> '{"k": 7}'""",
    "to_tsvector('english', body)": "to_tsvector('english', body) @@ '8f14e45f'",
    "body gin_trgm_ops": "body LIKE '%f14e45%'",
}


def test_inverted_indexes(servers):
    """Each condition holds for one row in 10,000."""
    cells = "ARRAY[n % 10000, 1000 + n % 2000], jsonb_build_object('k', n % 10000), 'the note ' || left(md5((n % 10000)::text), 8)"
    servers.execute("CREATE EXTENSION pg_trgm", "CREATE TABLE docs (id int, tags int[], data jsonb, body text)")
    servers.execute(f"INSERT INTO docs SELECT n, {cells} FROM generate_series(1, {ROWS}) n", "VACUUM ANALYZE")
    for key, condition in SEARCHES.items():
        servers.report(f"CREATE INDEX on {key}, seconds", servers.execute(f"CREATE INDEX ON docs USING gin ({key})"), "at most 3")

        def median_ms(server: Database, query: str = f"SELECT sum(id) FROM docs WHERE {condition}") -> float:
            with server.connect() as client:
                return 1000 * statistics.median(seconds(lambda: client.execute(query, prepare=False)) for _ in range(101))

        servers.report(f"{condition}, ms", servers.each(median_ms), "at most 2")


def test_join(servers, tmp_path):
    copy_sales(servers, tmp_path / "sales")
    servers.execute(
        "CREATE TABLE customer (id int PRIMARY KEY, country text)",
        "INSERT INTO customer SELECT n, 'country ' || n % 50 FROM generate_series(0, 9999) n",
        "VACUUM ANALYZE",
    )
    query = "SELECT country, count(*), sum(amount) FROM sale JOIN customer c ON c.id = customer GROUP BY 1 ORDER BY 1"
    expected, found = servers.each(lambda server: server.run("psql", "-Xc", query))
    assert found == expected
    servers.report("join and aggregate, seconds", servers.each(lambda server: median_seconds(server, query)), "at most 3")
    with redis_client(servers.cluster):
        median_seconds(servers.lightcone, query)


def test_describe(servers):
    columns = "id serial PRIMARY KEY, name text UNIQUE, amount int CHECK (amount > 0)"
    servers.execute(*(f"CREATE TABLE t{n} ({columns}, parent int REFERENCES t{n // 2})" for n in range(ROWS // 1000)), "ANALYZE")
    for command in (r"\d", r"\d t1"):
        times = servers.each(lambda server, command=command: median_seconds(server, command))
        servers.report(f"{command} with {ROWS // 1000} tables, seconds", times, "at most 2")


def test_ddl_beside_many_tables(servers):
    create = "CREATE TABLE {} (id bigserial PRIMARY KEY, name text UNIQUE)"
    changes = [create.format("t"), "ALTER TABLE t ADD n int", "CREATE INDEX ON t (n)", "TRUNCATE t", "DROP TABLE t"]
    changes += ["CREATE TEMPORARY TABLE scratch (n int)", "DROP TABLE scratch"]

    def growth(server: Database) -> float:
        """The time of those statements beside 10,000 tables, over their time beside 1,000."""
        times = []
        with server.connect() as connection:
            for firsts in (range(0, 1000, 100), range(1000, 10_000, 100)):
                for first in firsts:
                    connection.execute("; ".join(create.format(f"t{first + n}") for n in range(100)))
                times.append(statistics.median(seconds(lambda: list(map(connection.execute, changes))) for _ in range(50)))
        return times[1] / times[0]

    servers.report("DDL beside ten times the tables", servers.each(growth), "Lightcone's value is at most 1.5")


def test_updates(servers):
    def growth(server: Database) -> float:
        """The cost of updating and reading the same 1,000 rows, in the last tenth of the run over the first."""
        with server.connect() as connection:
            statements = "UPDATE counter SET n = n + 1; SELECT min(n), sum(n) FROM counter WHERE n > 0"
            times = [seconds(lambda: connection.execute(statements)) for _ in range(ROWS // 1000)]
        tenth = len(times) // 10
        return statistics.median(times[-tenth:]) / statistics.median(times[:tenth])

    servers.execute("CREATE TABLE counter (id int PRIMARY KEY, n int)", "INSERT INTO counter SELECT generate_series(1, 1000), 0")
    servers.report(f"cost after {ROWS} updates over the first", servers.each(growth), "Lightcone's value is at most 1.5")
