"""Operations that the tests check a few times, and `measure_latency.py` times many times. Results are in milliseconds."""

import http.client
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import cycle, permutations
from typing import Any

from background import Loop
from harness import Cluster
from harness.clients import Session
from operations import REGIONS

TABLES = {
    "geode": ["--preset", "full-geode"],
    "tally": ["--preset", "crdt"],
    "wishes": ["--preset", "siblings"],
    "orders": ["--preset", "leaderless"],
    "sure": ["--ack", "all"],
    "fresh": ["--preset", "crdt", "--read", "bounded(500ms)"],
}


def round_trips_ms(cluster: Cluster) -> dict[str, dict[str, float]]:
    """The emulated round trips from each region to the others."""
    found: dict[str, dict[str, float]] = {region: {} for region in REGIONS}
    for link in json.loads(cluster.fault("list", "--json"))["links"]:
        found[link["a"]][link["b"]] = found[link["b"]][link["a"]] = link["usual_rtt_ms"]
    return found


def since_ms(start: float) -> float:
    return (time.monotonic() - start) * 1000


def write_command(key: str) -> tuple[Any, ...]:
    return ("INCRBY" if key.startswith("tally:") else "SET", key, 1)


def writes_and_reads(cluster: Cluster, table: str, count: int) -> dict[str, dict[str, list[float]]]:
    """The times of each region's writes and reads. Each read has a new session, so that it waits for no write."""

    def sample(region: str) -> dict[str, list[float]]:
        key, times = f"{table}:measured-{region}", {"write": [], "read": []}
        with Session(cluster, region) as session:
            for kind, command in [("write", write_command(key)), ("read", ("GET", key))] * count:
                start = time.monotonic()
                session.call(*command)
                times[kind].append(since_ms(start))
                session.call("SESSION", "RESET")
        return times

    with ThreadPoolExecutor() as pool:
        return dict(zip(REGIONS, pool.map(sample, REGIONS), strict=True))


def session_moves(cluster: Cluster, count: int) -> list[float]:
    """Reads each write in another region with the writer's token. Returns the waits beyond the one-way delay."""
    round_trips, waits = round_trips_ms(cluster), []
    for number, (here, there) in zip(range(count), cycle(permutations(REGIONS, 2)), strict=False):
        with Session(cluster, here) as writer, Session(cluster, there) as reader:
            writer.call("SET", "geode:hops", number)
            start = time.monotonic()
            reader.call("SESSION", "RESUME", writer.call("SESSION", "TOKEN"))
            assert reader.call("GET", "geode:hops") == str(number)
            waits.append(since_ms(start) - round_trips[here][there] / 2)
    return waits


def catalogue_changes(cluster: Cluster, table: str, count: int) -> list[float]:
    """Changes a new table from each region in turn. Returns the times until every region shows the change."""
    path, times = f"/v1/tables/{table}", []

    def seen_at(region: str, version: int) -> float:
        deadline = time.monotonic() + 90
        with closing(http.client.HTTPConnection(cluster.url(region).removeprefix("http://"), timeout=30)) as connection:
            # `wait_until` polls too seldom for a measurement.
            while time.monotonic() < deadline:
                connection.request("GET", path)
                if json.load(connection.getresponse())["version"] >= version:
                    return time.monotonic()
                time.sleep(0.003)
        raise AssertionError(f"{region} does not show version {version}")

    for version, region in zip(range(1, count + 1), cycle(REGIONS), strict=False):
        with ThreadPoolExecutor() as pool:
            seen = pool.map(seen_at, REGIONS, [version + 1] * len(REGIONS))
            start = time.monotonic()
            assert cluster.http("PATCH", path, {"wait_ms": 1100 + version, "expect_version": version}, region)[0] == 200
            times.append((max(seen) - start) * 1000)
    return times


def probe(cluster: Cluster, region: str) -> Loop:
    """Writes and reads a key of the table `geode`. The result has both times."""

    def write_and_read(session: Session, number: int) -> list[float]:
        start = time.monotonic()
        session.call("SET", f"geode:probe-{region}", number)
        write_ms = since_ms(start)
        assert session.call("GET", f"geode:probe-{region}") == str(number)
        return [write_ms, since_ms(start) - write_ms]

    return Loop(cluster, region, write_and_read, pause_s=0.01)
