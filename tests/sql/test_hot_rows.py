"""A row whose lock passes from one client to the next before the commit."""

import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

import psycopg
import pytest
from databases import Database
from harness import wait_until
from sessions import AP, EU, NEARBY, US, at, value

NOT_COMMITTED = ("40001", "57P03")


@dataclass
class Client:
    """Increments the total and a column of its own."""

    database: Database
    column: str
    reads_total: bool
    acknowledged: int = 0
    unknown: int = 0
    totals: list[int] = field(default_factory=list)

    def run(self, stop: threading.Event) -> None:
        update = f"UPDATE counter SET total = total + 1, {self.column} = {self.column} + 1 WHERE id = 1"
        with self.database.connect() as connection:
            while not stop.is_set() and not connection.closed:
                try:
                    if self.reads_total:
                        self.totals.append(value(connection, f"{update} RETURNING total"))
                    else:
                        assert connection.execute(update).rowcount == 1
                    self.acknowledged += 1
                except psycopg.OperationalError as error:
                    self.unknown += error.sqlstate not in NOT_COMMITTED


@pytest.mark.parametrize(
    ("fault", "locality"),
    [pytest.param("cut", "", marks=pytest.mark.short), ("kill", ""), ("cut", "REGIONAL BY ROW"), ("kill", "REGIONAL BY ROW")],
)
def test_a_hot_row_loses_no_acknowledged_increment_in_a_failover(start_cluster, fault, locality):
    """A primary that is cut off applies a chain of increments, which the failover discards."""
    cluster, stop = start_cluster(options=NEARBY), threading.Event()
    clients = [Client(at(cluster, region), f"c{n}", n % 4 == 0) for n, region in enumerate([US] * 8 + [EU, AP] * 2)]
    columns = ["total", *(client.column for client in clients)]
    shop = at(cluster, US, "postgres").create("shop")
    if locality:
        shop.alter(f'SET PRIMARY REGION "{US}"')
    with shop.connect() as connection:
        definitions = ", ".join(f"{column} int DEFAULT 0" for column in columns)
        connection.execute(f"CREATE TABLE counter (id int PRIMARY KEY, {definitions}) {locality and 'LOCALITY'} {locality}")
        connection.execute("INSERT INTO counter (id) VALUES (1)")

    def wait_for_increments(of: list[Client]) -> None:
        targets = [(client, client.acknowledged + 5) for client in of]
        wait_until(lambda: all(client.acknowledged >= target for client, target in targets), "each client increments")

    with ThreadPoolExecutor(len(clients)) as pool:
        runs = [pool.submit(client.run, stop) for client in clients]
        try:
            wait_for_increments(clients)
            cluster.fault(fault, US)
            wait_for_increments(clients[8:])
            cluster.fault("heal" if fault == "cut" else "start", US)
        finally:
            stop.set()
        for run in runs:
            run.result()
    cluster.wait_converged()
    for region in (US, EU, AP):
        with at(cluster, region).connect() as connection:
            total, *counts = connection.execute(f"SELECT {', '.join(columns)} FROM counter").fetchone()
        assert total == sum(counts)
        for client, count in zip(clients, counts, strict=True):
            assert client.acknowledged <= count <= client.acknowledged + client.unknown, client
    shown = [seen for client in clients for seen in client.totals]
    assert len(set(shown)) == len(shown) and max(shown) <= total
