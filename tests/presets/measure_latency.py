"""Measures the latencies of sessions, quorums and the catalogue for docs/reference/benchmarks.md. Run it by name, with `-s`."""

import math

from background import running
from harness import Cluster
from harness.links import partitioned
from latencies import TABLES, catalogue_changes, probe, session_moves, writes_and_reads
from operations import REGIONS, leader


def report(what: str, samples_ms: list[float]) -> None:
    ordered = sorted(samples_ms)
    p50, p99 = (ordered[math.ceil(len(ordered) * share) - 1] for share in (0.5, 0.99))
    print(f"{what:<70} {len(ordered):>5} samples, p50 {p50:6.1f} ms, p99 {p99:6.1f} ms")


def test_latencies(cluster: Cluster) -> None:
    print()
    for table, dials in TABLES.items():
        cluster.create_table(table, *dials)
        for region, times in writes_and_reads(cluster, table, 25).items():
            for kind, samples in times.items():
                report(f"{kind} in {region} with {' '.join(dials)}", samples)
    report("session read after moving to another region, beyond the one-way delay", session_moves(cluster, 120))
    report("change of the catalogue, until every region has it", catalogue_changes(cluster, "tally", 12))
    probes = [probe(cluster, region) for region in REGIONS]
    with running(*probes), partitioned(cluster, leader(cluster, REGIONS)):
        probes[0].wait_successes(500)
    for each in probes:
        assert not each.errors()
        report(f"local command in {each.region} during a partition", [ms for done in each.attempts for ms in done.result])
