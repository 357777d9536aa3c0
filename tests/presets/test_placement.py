"""A region outside a table's placement never gets its bytes, counts for no quorum, and sends its clients elsewhere."""

import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from background import inserter, running, wait_inserted
from harness import Cluster, wait_converged, wait_until
from harness.clients import Session, call, error, wait_reply
from harness.links import heal, partitioned
from operations import (
    AP,
    EU,
    REGIONS,
    TIMEOUTS,
    US,
    assert_refused,
    conflicts,
    history,
    kill,
    record,
    restarted_alone,
    show,
)

HOLDERS, OUTSIDE = [AP, EU], US
PLACEMENT = ["--placement", ",".join(HOLDERS)]
# Only these tests write these strings, so a file that has one had a record.
SECRET, NAME = f"secret{secrets.token_hex(12)}", f"name{secrets.token_hex(12)}"
KEY = f"docs:{NAME}"
# Reads and writes of a placed key, alone and beside a key that is everywhere.
COMMANDS = [
    *((name, KEY) for name in ("GET", "DEL", "EXISTS", "TYPE", "TTL", "INCR", "SIBLINGS")),
    ("SET", KEY, "1"),
    ("MGET", "geode:x", KEY),
    ("MSET", "geode:x", "1", KEY, "1"),
    ("HGETALL", "docs:hash"),
    ("HSET", "docs:hash", "field", "1"),
    ("SMEMBERS", "docs:set"),
    ("SUNIONSTORE", "geode:copied", "docs:set"),
    ("ZRANGE", "docs:scores", 0, -1),
    ("RENAME", KEY, "geode:taken"),
    ("WITH", "READ", "quorum(2)", "GET", KEY),
]


def create_and_fill(cluster: Cluster) -> None:
    cluster.create_table("geode", "--preset", "full-geode")
    cluster.create_table("docs", *PLACEMENT, "--merge", "lww")
    cluster.create_table("pairs", *PLACEMENT, "--preset", "leaderless")
    call(cluster, AP, "SET", KEY, SECRET)
    call(cluster, AP, "HSET", "docs:hash", "field", SECRET)
    call(cluster, AP, "SADD", "docs:set", SECRET)
    call(cluster, AP, "ZADD", "docs:scores", 1, SECRET)
    assert record(cluster, EU, "PUT", "docs:http", {"value": SECRET}).status == 200
    wait_reply(cluster, HOLDERS, [SECRET, SECRET], "MGET", KEY, "docs:http")


def is_sent_elsewhere(refusal: str) -> bool:
    return refusal.startswith("ELSEWHERE ") and all(region in refusal for region in HOLDERS)


def keys(cluster: Cluster, region: str, table: str) -> set[str]:
    return {key for key in call(cluster, region, "KEYS", "*") if key.startswith(f"{table}:")}


def conflict_counts(cluster: Cluster, table: str) -> dict[str, int]:
    return {region: len(conflicts(cluster, region, table)) for region in REGIONS}


def assert_refused_outside(cluster: Cluster) -> None:
    for command in [*COMMANDS, ("KEYS", "docs:*")]:
        assert is_sent_elsewhere(error(cluster, OUTSIDE, *command)), command
    for response in record(cluster, OUTSIDE, "GET", KEY), record(cluster, OUTSIDE, "PUT", "docs:http", {"value": "x"}):
        assert response.body["code"] == "elsewhere" and AP in response.body["detail"]
    assert cluster.http("GET", "/v1/tables/docs/records", node=OUTSIDE)[1]["code"] == "elsewhere"
    assert not keys(cluster, OUTSIDE, "docs")


def assert_nothing_has_left(cluster: Cluster) -> None:
    """Journals are not compressed. The store's files are, but the first occurrence of a string is complete."""
    assert_refused_outside(cluster)
    assert len(call(cluster, AP, "KEYS", "docs:*")) >= 5
    wait_converged(cluster)
    for region in REGIONS:
        assert not cluster.status(region)["counters"]["alarms"]
        contents = []
        for path in cluster.directory(region).rglob("*"):
            # The store replaces its files meanwhile.
            with suppress(FileNotFoundError, IsADirectoryError):
                contents.append(path.read_bytes())
        assert contents
        for mark in SECRET, NAME:
            assert any(mark.encode() in content for content in contents) == (region in HOLDERS), (region, mark)


def assert_serves(cluster: Cluster, table: str, regions: list[str]) -> None:
    for region in regions:
        call(cluster, region, "SET", f"{table}:{region}", SECRET)
        assert call(cluster, region, "GET", f"{table}:{region}") == SECRET


def assert_no_quorum(cluster: Cluster) -> None:
    def check(region: str) -> None:
        assert error(cluster, region, "SET", f"pairs:{region}", SECRET).startswith("NOACK ")
        refusal = error(cluster, region, "GET", f"pairs:{region}")
        assert refusal.startswith("NOQUORUM ") and OUTSIDE not in refusal

    with ThreadPoolExecutor() as pool:
        list(pool.map(check, HOLDERS))


def test_a_region_outside_the_placement_serves_only_the_other_tables(cluster: Cluster) -> None:
    create_and_fill(cluster)
    for region in REGIONS:
        shown = show(cluster, region, "pairs")["explanation"]
        assert (shown["regions"], shown["write_acks"], shown["read_answers"], shown["overlap"]) == (2, 2, 2, True)
        assert sorted(floor["region"] for floor in shown["floors"]) == HOLDERS and shown["not_held_in"] == [OUTSIDE]
    call(cluster, AP, "MSET", "geode:part", "open", "docs:part", SECRET)
    wait_reply(cluster, HOLDERS, SECRET, "GET", "docs:part")
    wait_reply(cluster, REGIONS, "open", "GET", "geode:part")
    with Session(cluster, EU) as writer, Session(cluster, OUTSIDE) as reader:
        writer.call("SET", "docs:session", SECRET)
        writer.call("SET", "geode:session", "1")
        reader.call("SESSION", "RESUME", writer.call("SESSION", "TOKEN"))
        assert reader.call("GET", "geode:session") == "1"
        assert is_sent_elsewhere(reader.error("GET", "docs:session"))
    for command in ("READ", "quorum(3)", "GET", "docs:http"), ("ACK", "regions(3)", "SET", "docs:http", "3"):
        refusal = error(cluster, AP, "WITH", *command)
        assert "2" in refusal and not refusal.startswith(TIMEOUTS)
    assert_nothing_has_left(cluster)


def test_the_region_outside_neither_counts_nor_relays_in_a_partition(cluster: Cluster) -> None:
    create_and_fill(cluster)
    for cut in [OUTSIDE], [EU], HOLDERS:
        key = f"docs:cut-{'-'.join(cut)}"
        with partitioned(cluster, *cut):
            call(cluster, AP, "SET", key, SECRET)
            if cut == [OUTSIDE]:
                assert_serves(cluster, "pairs", HOLDERS)
            else:
                # The refusals take long enough for a relayed write to arrive.
                assert_no_quorum(cluster)
                assert call(cluster, EU, "GET", key) is None
                for region in HOLDERS:
                    call(cluster, region, "SET", "docs:clash", f"{SECRET}-{region}")
            assert_serves(cluster, "docs", HOLDERS)
            assert is_sent_elsewhere(error(cluster, OUTSIDE, "GET", "docs:clash"))
        assert_serves(cluster, "pairs", HOLDERS)
        wait_reply(cluster, HOLDERS, [SECRET] * 3, "MGET", key, f"docs:{AP}", f"docs:{EU}")
    counts = conflict_counts(cluster, "docs")
    assert counts[AP] > 0 and counts[EU] > 0 and counts[OUTSIDE] == 0
    assert_nothing_has_left(cluster)


def test_a_restarted_region_knows_the_placement_before_it_hears_another(cluster: Cluster) -> None:
    create_and_fill(cluster)
    kill(cluster, OUTSIDE)
    assert_serves(cluster, "pairs", HOLDERS)
    assert_serves(cluster, "docs", HOLDERS)
    with restarted_alone(cluster, OUTSIDE):
        assert_refused_outside(cluster)
    kill(cluster, EU)
    assert error(cluster, AP, "SET", "pairs:killed", SECRET).startswith("NOACK ")
    assert_serves(cluster, "docs", [AP])
    with restarted_alone(cluster, EU):
        assert_serves(cluster, "docs", [EU])
    assert_serves(cluster, "pairs", HOLDERS)
    wait_reply(cluster, HOLDERS, [SECRET] * 2, "MGET", f"docs:{AP}", f"docs:{EU}")
    assert_nothing_has_left(cluster)


def test_a_placement_is_not_narrowed_to_one_region_while_another_is_down(cluster: Cluster) -> None:
    cluster.create_table("moving", "--merge", "lww")
    kill(cluster, EU)
    assert_refused(cluster, US, ["table", "alter", "moving", "--placement", US], f"region {EU} is unreachable")
    assert show(cluster, AP, "moving")["version"] == 1
    cluster.fault("start", EU)
    heal(cluster)


def test_a_placement_is_narrowed_under_load_and_widened_again(cluster: Cluster) -> None:
    cluster.create_table("moving", "--merge", "lww")
    seeds = [f"moving:seed:{number}" for number in range(50)]
    for key in seeds:
        call(cluster, OUTSIDE, "SET", key, SECRET)
    wait_reply(cluster, REGIONS, SECRET, "GET", seeds[-1])
    with partitioned(cluster, US):
        call(cluster, US, "SET", "moving:clash", "here")
        call(cluster, EU, "SET", "moving:clash", "there")
    wait_until(lambda: conflict_counts(cluster, "moving") == dict.fromkeys(REGIONS, 1), "every region lists the conflict")
    narrow_under_load(cluster)
    wait_reply(cluster, HOLDERS, [SECRET] * len(seeds), "MGET", *seeds)
    wait_until(lambda: not keys(cluster, OUTSIDE, "moving"), f"{OUTSIDE} removes its keys")
    assert all(len(keys(cluster, region, "moving")) > len(seeds) for region in HOLDERS)
    wait_until(lambda: conflict_counts(cluster, "moving") == {AP: 1, EU: 1, OUTSIDE: 0}, f"{OUTSIDE} removes the conflict")
    assert is_sent_elsewhere(error(cluster, OUTSIDE, "GET", seeds[0]))
    wait_converged(cluster)
    assert history(cluster, "moving", "placement") == [(1, "everywhere"), (2, HOLDERS)]

    kept = keys(cluster, AP, "moving")
    assert cluster.json("table", "alter", "moving", "--placement", "everywhere", node=AP)["arriving"] == [OUTSIDE]
    wait_until(lambda: all(show(cluster, each, "moving")["policy"]["placement"] == "everywhere" for each in REGIONS), "widened")
    assert keys(cluster, OUTSIDE, "moving") == kept
    wait_reply(cluster, REGIONS, SECRET, "GET", seeds[-1])


def narrow_under_load(cluster: Cluster) -> None:
    """The regions that stay notice nothing, the other refuses from one moment on, and no acknowledged write is lost."""
    staying, leaving = [inserter(cluster, region, "moving") for region in HOLDERS], inserter(cluster, OUTSIDE, "moving")
    alter = ["table", "alter", "moving", *PLACEMENT]
    with running(*staying, leaving, warm_up=50):
        dry = cluster.json(*alter, "--dry-run", node=AP)
        assert (dry["version"], dry["not_held_in"], dry["would_remove_copies_in"]) == (2, [OUTSIDE], [OUTSIDE])
        assert show(cluster, OUTSIDE, "moving")["version"] == 1
        assert cluster.json(*alter, node=EU)["removes_copies_in"] == [OUTSIDE]
        wait_until(lambda: len(leaving.errors()) >= 50, f"{OUTSIDE} refuses writes")
    assert not [refusal for writer in staying for refusal in writer.errors()]
    assert leaving.error_codes() == {"ELSEWHERE"}
    assert leaving.successes()[-1].number == len(leaving.successes()), "a write has succeeded after a refusal"
    wait_inserted(cluster, HOLDERS, "moving", [*staying, leaving])
