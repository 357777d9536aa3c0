"""Quorum reads, bounded reads and sessions return what they promise, or an error that names the missing regions."""

from collections.abc import Callable

from background import assert_fresh, counter, reader, running
from harness import Cluster, wait_until
from harness.clients import Session, call, error, wait_reply
from harness.links import heal, partitioned
from latencies import TABLES, session_moves
from operations import AP, EU, REGIONS, US, kill, record, restarted_alone, show

BOUND_MS = 500


def assert_serves_orders(cluster: Cluster, *regions: str) -> None:
    for region in regions:
        call(cluster, region, "SET", f"orders:{region}", "1")
        assert call(cluster, region, "GET", f"orders:{region}") == "1"


def test_a_leaderless_read_has_every_acknowledged_write(cluster: Cluster) -> None:
    cluster.create_table("orders", *TABLES["orders"])
    shown = show(cluster, US, "orders")["explanation"]
    n, w, r = shown["regions"], shown["write_acks"], shown["read_answers"]
    assert shown["overlap"] and w + r > n == 3
    assert (shown["failures_write"], shown["failures_read"]) == (n - w, n - r)
    # A write of EU is acknowledged before it reaches AP, so a read there must find it elsewhere.
    writer, readers = counter(cluster, EU, "orders:count"), [reader(cluster, region, "orders:count") for region in REGIONS]
    with running(writer, *readers):
        assert not [each.errors() for each in readers if each.errors()]
        with partitioned(cluster, US):
            refusal = error(cluster, US, "SET", "orders:alone", "kept")
            assert refusal.startswith("NOACK ") and "1 of the 2 regions" in refusal
            refusal = error(cluster, US, "GET", "orders:count")
            assert refusal.startswith("NOQUORUM ") and EU in refusal and AP in refusal
            assert record(cluster, US, "PUT", "orders:http", {"value": "kept"}).problem == (504, "no_ack")
            assert record(cluster, US, "GET", "orders:http").problem == (503, "no_quorum")
            assert_serves_orders(cluster, EU, AP)
    assert not writer.errors()
    for each in readers:
        assert_fresh(each, writer, allowed_s=0)
        assert each.error_codes() == ({"NOQUORUM"} if each.region == US else set()), each.errors()
    wait_reply(cluster, REGIONS, ["kept", "kept"], "MGET", "orders:alone", "orders:http")
    kill(cluster, EU)
    assert_serves_orders(cluster, US, AP)
    cluster.fault("start", EU)
    heal(cluster)
    assert_serves_orders(cluster, EU)


def assert_reads_locally(cluster: Cluster, region: str) -> None:
    """Makes many reads, because a region's staleness rises and falls between heartbeats."""
    ages_ms = []
    with Session(cluster, region) as session:

        def has_enough() -> bool:
            session.call("GET", "fresh:there")
            if (receipt := session.receipt())["regions"] == [region]:
                ages_ms.append(receipt["staleness-ms"])
            return len(ages_ms) >= 25

        wait_until(has_enough, f"{region} serves reads locally")
    assert max(ages_ms) <= BOUND_MS


def test_a_bounded_read_is_refused_instead_of_being_too_old(cluster: Cluster) -> None:
    cluster.create_table("fresh", *TABLES["fresh"])
    call(cluster, US, "SET", "fresh:there", "1")
    wait_reply(cluster, REGIONS, "1", "GET", "fresh:there")
    for region in REGIONS:
        assert_reads_locally(cluster, region)
    writer, readers = counter(cluster, EU, "fresh:count"), [reader(cluster, region, "fresh:count") for region in REGIONS]
    with running(writer, *readers), partitioned(cluster, US):
        refusal = error(cluster, US, "GET", "fresh:there")
        assert refusal.startswith("STALE ") and EU in refusal and AP in refusal and "ms" in refusal
        assert record(cluster, US, "GET", "fresh:there").problem == (503, "stale")
        call(cluster, US, "SET", "fresh:alone", "1")
    for each in readers:
        assert_fresh(each, writer, allowed_s=BOUND_MS / 1000)
    assert "STALE" in readers[0].error_codes()

    # A region that has heard no other since its start does not know its staleness.
    cluster.fault("kill", EU)
    with restarted_alone(cluster, EU), Session(cluster, EU) as session:
        refusal = session.error("GET", "fresh:there")
        assert refusal.startswith("STALE ") and refusal.count("unknown") == 2
        assert session.call("WITH", "READ", "eventual", "GET", "fresh:there") == "1"
        assert session.receipt()["staleness-ms"] is None


def token_after_write(cluster: Cluster, region: str, key: str) -> str:
    with Session(cluster, region) as session:
        session.call("SET", key, "1")
        return session.call("SESSION", "TOKEN")


def test_a_session_moves_between_regions_and_protocols(cluster: Cluster) -> None:
    cluster.create_table("geode", *TABLES["geode"])
    session_moves(cluster, 30)
    written = record(cluster, US, "PUT", "geode:journey", {"value": "1"})
    with Session(cluster, EU) as session:
        session.call("SESSION", "RESUME", written.headers["lightcone-session"])
        assert session.call("GET", "geode:journey") == "1"
        session.call("SET", "geode:answer", "2")
        answer = record(cluster, AP, "GET", "geode:answer", Lightcone_Session=session.call("SESSION", "TOKEN"))
    journey = record(cluster, AP, "GET", "geode:journey", Lightcone_Session=answer.headers["lightcone-session"])
    assert (answer.body["value"], journey.body["value"]) == ("2", "1")


def test_a_session_is_behind_only_if_its_writes_have_no_route(cluster: Cluster) -> None:
    cluster.create_table("geode", *TABLES["geode"])
    with partitioned(cluster, US), Session(cluster, EU) as session:
        token = token_after_write(cluster, US, "geode:left-behind")
        session.call("SESSION", "RESUME", token)
        refusal = session.error("GET", "geode:left-behind")
        assert refusal.startswith("BEHIND ") and US in refusal and EU in refusal
        response = record(cluster, AP, "GET", "geode:left-behind", Lightcone_Session=token)
        assert response.problem == (503, "behind") and US in response.body["detail"]
    with Session(cluster, EU) as session:
        session.call("SESSION", "RESUME", token)
        assert session.call("GET", "geode:left-behind") == "1"
    with partitioned(cluster, AP, EU), Session(cluster, EU) as session:
        session.call("SESSION", "RESUME", token_after_write(cluster, AP, "geode:around"))
        assert session.call("GET", "geode:around") == "1"


def test_bad_session_tokens_are_refused(start_cluster: Callable[..., Cluster]) -> None:
    cluster, other = start_cluster(), start_cluster(regions=[US])
    cluster.create_table("geode", *TABLES["geode"])
    good = token_after_write(cluster, US, "geode:token")
    middle = len(good) // 2
    bad = {
        "garbage": "not-a-token",
        "empty": "",
        "forged signature": good[:-2] + ("AA" if good[-2:] != "AA" else "BB"),
        "forged content": good[:middle] + ("A" if good[middle] != "A" else "B") + good[middle + 1 :],
        "truncated": good[:-4],
        "of another cluster": wait_until(lambda: token_after_write(other, US, "key"), "the other cluster signs tokens"),
    }
    for kind, token in bad.items():
        assert error(cluster, US, "SESSION", "RESUME", token).startswith("TOKEN "), kind
        if token:
            assert record(cluster, US, "GET", "geode:token", Lightcone_Session=token).problem == (400, "bad_token"), kind
