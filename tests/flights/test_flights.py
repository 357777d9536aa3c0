"""Three regions write a year of flights at once, with a partition and a crash.

Each flight is written in the region nearest its origin, and in the region nearest its destination. In the end every region
must have what one process computes from the same file."""

import json
from collections.abc import Callable
from itertools import chain

import pytest
from harness import Cluster, wait_converged, wait_until
from harness.clients import call
from placement import nearest_regions, region_places
from plain import Value, expected
from records import Flight, airport_places, flights
from writer import Writer
from writes import Command, on_arrival, on_departure

# The flights are domestic, so each of these regions is the nearest one to some airports. All flights leave from the first.
EAST, CENTRAL, WEST = REGIONS = ["us-east", "us-central", "us-west"]
# Departures and arrivals in one transaction.
BATCH_EVENTS = 40
READS = {"string": "GET", "set": "SMEMBERS", "hash": "HGETALL"}


def test_every_region_has_the_computed_records_after_a_partition_and_a_crash(
    start_cluster: Callable[..., Cluster], pytestconfig: pytest.Config
) -> None:
    cluster = start_cluster(regions=REGIONS)
    chosen = list(flights(None if pytestconfig.getoption("all") else pytestconfig.getoption("sample")))
    writers = {region: Writer(cluster, region, some) for region, some in batches(cluster, chosen).items()}
    for writer in writers.values():
        writer.start()
    write_through_a_partition(cluster, writers)
    write_through_a_crash(cluster, writers)
    for writer in writers.values():
        writer.wait_done(1)
    wait_converged(cluster)
    wanted = expected(chosen)
    wanted |= {writer.marks_key: set(map(str, range(len(writer.batches)))) for writer in writers.values()}
    for region in REGIONS:
        found = records(cluster, region)
        wrong = [key for key in sorted(found.keys() | wanted.keys()) if found.get(key) != wanted.get(key)]
        assert not wrong, f"{region}: {wrong[0]} is {found.get(wrong[0])}, not {wanted.get(wrong[0])}"


def write_through_a_partition(cluster: Cluster, writers: dict[str, Writer]) -> None:
    """Both sides take writes, and the east does not see those of the west."""
    allow(writers, 0.3)
    writers[WEST].wait_done(0.1)
    cluster.fault("cut", WEST)
    allow(writers, 0.5)
    for writer in writers.values():
        writer.wait_done(0.5)
    assert call(cluster, EAST, "SCARD", writers[WEST].marks_key) < call(cluster, WEST, "SCARD", writers[WEST].marks_key)
    allow(writers, 0.8)
    cluster.fault("heal", "--no-wait")


def write_through_a_crash(cluster: Cluster, writers: dict[str, Writer]) -> None:
    """The east has most of the writes, so the kill is likely to interrupt a batch."""
    victim = writers[EAST]
    victim.wait_done(0.6)
    cluster.fault("kill", EAST)
    allow(writers, 0.9)
    for region in CENTRAL, WEST:
        writers[region].wait_done(0.9)
    wait_until(lambda: victim.broken_connections, "the writer notices the crash")
    acknowledged = victim.done
    cluster.fault("start", EAST)
    assert call(cluster, EAST, "SCARD", victim.marks_key) >= acknowledged
    allow(writers, 1)


def allow(writers: dict[str, Writer], share: float) -> None:
    for writer in writers.values():
        writer.allow(share)


def batches(cluster: Cluster, chosen: list[Flight]) -> dict[str, list[list[Command]]]:
    """Each region's commands in the order of the file."""
    places = {region["region"]: region["place"] for region in json.loads(cluster.fault("list", "--json"))["regions"]}
    nearest = nearest_regions(airport_places(), region_places(places))
    events: dict[str, list[list[Command]]] = {region: [] for region in REGIONS}
    for flight in chosen:
        events[nearest[flight.origin]].append(on_departure(flight))
        events[nearest[flight.destination]].append(on_arrival(flight))
    return {
        region: [list(chain(*some[start : start + BATCH_EVENTS])) for start in range(0, len(some), BATCH_EVENTS)]
        for region, some in events.items()
    }


def records(cluster: Cluster, region: str) -> dict[str, Value]:
    """All keys of a region with their values."""
    with cluster.redis(region) as client, client.pipeline(transaction=False) as pipeline:
        keys = sorted(set(client.scan_iter(count=1000)))
        for key in keys:
            pipeline.type(key)
        for key, kind in zip(keys, pipeline.execute(), strict=True):
            if kind == "zset":
                pipeline.zrange(key, 0, -1, withscores=True)
            else:
                pipeline.execute_command(READS[kind], key)
        values = [dict(value) if isinstance(value, list) else value for value in pipeline.execute()]
        return dict(zip(keys, values, strict=True))
