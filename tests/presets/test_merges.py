"""Tables that every region writes alone: how each merge rule treats the writes of both sides of a partition."""

import json
import time

from background import counter, running
from harness import Cluster, wait_until
from harness.clients import Session, call, error, wait_reply
from harness.links import partitioned
from operations import AP, EU, REGIONS, US, conflicts, kill, record, restarted_alone

# Between two writes, so that there is no doubt which one is later.
GAP_MS = 50
# A write's time is that of the node's last look at its clock.
CLOCK_STEP_MS = 25


def assert_local(cluster: Cluster, *regions: str) -> None:
    """By their receipts, a write and a read need no other region."""
    for region in regions:
        with Session(cluster, region) as session:
            session.call("SET", f"geode:{region}", "here")
            write = session.receipt()
            assert session.call("GET", f"geode:{region}") == "here"
            read = session.receipt()
        assert (write["held-by"], write["waited-ms"], read["regions"], read["waited-ms"]) == (1, 0, [region], 0)


def test_full_geode_keeps_the_later_write_and_lists_the_other(cluster: Cluster) -> None:
    cluster.create_table("geode", "--preset", "full-geode")
    assert_local(cluster, *REGIONS)
    losers_and_winners = {"geode:later-alone": (EU, US), "geode:later-there": (US, EU)}
    with partitioned(cluster, US):
        assert_local(cluster, *REGIONS)
        for key, (loser, winner) in losers_and_winners.items():
            call(cluster, loser, "SET", key, "earlier")
            time.sleep(GAP_MS / 1000)
            call(cluster, winner, "SET", key, "later")
    for key, (loser, winner) in losers_and_winners.items():
        wait_reply(cluster, REGIONS, "later", "GET", key)
        for region in REGIONS:
            (loss,) = (loss for loss in conflicts(cluster, region, "geode") if loss["key"] == key)
            lost, won = loss["loser"], loss["winner"]
            assert (lost["value"], lost["region"], won["value"], won["region"]) == ("earlier", loser, "later", winner)
            assert lost["dot"] and won["dot"] and lost["dot"] != won["dot"]
            assert won["at_ms"] - lost["at_ms"] == loss["clock_gap_ms"] >= GAP_MS - CLOCK_STEP_MS
            assert loss["rule"] == "lww"
    cluster.cli("conflicts", "restore", loss["id"], node=region)
    wait_reply(cluster, REGIONS, "earlier", "GET", key)


def test_full_geode_serves_through_a_crash_and_loses_no_acknowledged_write(cluster: Cluster) -> None:
    cluster.create_table("geode", "--preset", "full-geode")
    writer = counter(cluster, EU, "geode:killed", pause_s=0.002)
    with running(writer, warm_up=100):
        cluster.fault("kill", EU)
    assert_local(cluster, US, AP)
    with restarted_alone(cluster, EU):
        assert_local(cluster, EU)
    for region in REGIONS:
        assert int(call(cluster, region, "GET", "geode:killed")) >= writer.successes()[-1].number


def add_everywhere(cluster: Cluster, regions: list[str]) -> int:
    """Each region adds its own amount over the Redis protocol, and 1 over HTTP. Returns the sum."""
    amounts = {region: 10**place for place, region in enumerate(regions, start=1)}
    for region, amount in amounts.items():
        call(cluster, region, "INCRBY", "tally:count", amount)
        assert record(cluster, region, "POST", "tally:count/increment", {"by": 1}).status == 200
    return sum(amounts.values()) + len(regions)


def test_crdt_keeps_what_each_region_did_through_a_partition_and_a_crash(cluster: Cluster) -> None:
    cluster.create_table("tally", "--preset", "crdt")
    call(cluster, US, "SADD", "tally:set", "old", "doomed")
    call(cluster, US, "HSET", "tally:hash", "shared", "old")
    total = add_everywhere(cluster, REGIONS)
    wait_reply(cluster, REGIONS, str(total), "GET", "tally:count")
    wait_reply(cluster, REGIONS, {"old", "doomed"}, "SMEMBERS", "tally:set")
    with partitioned(cluster, US):
        total += add_everywhere(cluster, REGIONS)
        call(cluster, US, "SADD", "tally:set", "of-alone", "doomed")
        call(cluster, EU, "SADD", "tally:set", "of-others")
        call(cluster, EU, "SREM", "tally:set", "doomed")
        call(cluster, US, "HINCRBY", "tally:hash", "sum", 3)
        call(cluster, AP, "HINCRBY", "tally:hash", "sum", 4)
        call(cluster, US, "ZINCRBY", "tally:scores", 2, "member")
        call(cluster, EU, "ZINCRBY", "tally:scores", 5, "member")
    wait_reply(cluster, REGIONS, str(total), "GET", "tally:count")
    # An addition wins over a concurrent removal.
    wait_reply(cluster, REGIONS, {"old", "doomed", "of-alone", "of-others"}, "SMEMBERS", "tally:set")
    wait_reply(cluster, REGIONS, {"shared": "old", "sum": "7"}, "HGETALL", "tally:hash")
    wait_reply(cluster, REGIONS, 7.0, "ZSCORE", "tally:scores", "member")
    cluster.fault("kill", EU)
    total += add_everywhere(cluster, [US, AP])
    cluster.fault("start", EU)
    wait_reply(cluster, REGIONS, str(total), "GET", "tally:count")


def test_siblings_are_replaced_only_with_the_context_that_was_read(cluster: Cluster) -> None:
    cluster.create_table("wishes", "--preset", "siblings")
    with Session(cluster, US) as session:
        session.call("SET", "wishes:resp", "first")
        old = session.call("CONTEXT", "wishes:resp")
        assert session.call("SET", "wishes:resp", "second", "IFDOT", old)
        assert session.call("SET", "wishes:resp", "late", "IFDOT", old) is None
        assert session.call("GET", "wishes:resp") == "second"
    record(cluster, EU, "PUT", "wishes:http", {"value": "first"})
    tag = record(cluster, EU, "GET", "wishes:http").headers["etag"]
    assert record(cluster, EU, "PUT", "wishes:http", {"value": "second"}, If_Match=tag).status == 200
    late = record(cluster, EU, "PUT", "wishes:http", {"value": "late"}, If_Match=tag)
    current = record(cluster, EU, "GET", "wishes:http")
    assert late.problem == (412, "changed")
    assert (late.body["context"], current.body["value"]) == (current.headers["etag"].strip('"'), "second")


def siblings(cluster: Cluster, region: str, key: str) -> tuple[str, list[str]]:
    context, values = call(cluster, region, "SIBLINGS", key)
    return context, sorted(value[0] for value in values)


def test_siblings_show_concurrent_values_until_they_are_resolved(cluster: Cluster) -> None:
    cluster.create_table("wishes", "--preset", "siblings")
    with partitioned(cluster, US):
        for region, value in (US, "here"), (EU, "there"):
            for key in "wishes:resp", "wishes:late", "wishes:http":
                call(cluster, region, "SET", key, value)
            assert siblings(cluster, region, "wishes:resp")[1] == [value]
    for region in REGIONS:
        context, values = siblings(cluster, region, "wishes:resp")
        body = record(cluster, region, "GET", "wishes:resp").body
        assert values == sorted(sibling["value"] for sibling in body["siblings"]) == ["here", "there"]
        assert body["context"] == context and len(context.split(",")) == 2
    assert call(cluster, region, "RESOLVE", "wishes:resp", context, "both") == 1
    wait_reply(cluster, REGIONS, "both", "GET", "wishes:resp")
    wait_until(lambda: all(siblings(cluster, each, "wishes:resp")[1] == ["both"] for each in REGIONS), "one value is left")

    # An old context keeps the values that it does not name.
    with Session(cluster, US) as early, Session(cluster, EU) as late:
        old = siblings(cluster, US, "wishes:late")[0]
        early.call("RESOLVE", "wishes:late", "-", "news")
        late.call("SESSION", "RESUME", early.call("SESSION", "TOKEN"))
        assert late.call("RESOLVE", "wishes:late", old, "late") == 2
    assert siblings(cluster, EU, "wishes:late")[1] == ["late", "news"]

    context = record(cluster, EU, "GET", "wishes:http").body["context"]
    assert record(cluster, EU, "POST", "wishes:http/resolve", {"context": context, "value": "both"}).status == 200
    body = record(cluster, EU, "GET", "wishes:http").body
    assert body["value"] == "both" and len(body.get("siblings", [body])) == 1


def test_siblings_take_writes_while_a_region_is_down(cluster: Cluster) -> None:
    cluster.create_table("wishes", "--preset", "siblings")
    kill(cluster, EU)
    for region in US, AP:
        call(cluster, region, "SET", f"wishes:{region}", region)
    cluster.fault("start", EU)
    wait_reply(cluster, REGIONS, [US, AP], "MGET", f"wishes:{US}", f"wishes:{AP}")


def test_max_keeps_the_highest_number(cluster: Cluster) -> None:
    cluster.create_table("bids", "--merge", "max")
    with partitioned(cluster, US):
        call(cluster, EU, "SET", "bids:lamp", 120)
        call(cluster, AP, "SET", "bids:lamp", 95)
        # This bid is later, and as text it would be higher.
        time.sleep(GAP_MS / 1000)
        call(cluster, US, "SET", "bids:lamp", 99)
    wait_reply(cluster, REGIONS, "120", "GET", "bids:lamp")
    for region in REGIONS:
        loss = {loss["loser"]["value"]: loss for loss in conflicts(cluster, region, "bids")}["99"]
        assert (loss["rule"], loss["winner"]["value"]) == ("max", "120") and loss["clock_gap_ms"] < 0
    call(cluster, US, "SET", "bids:lamp", 7)
    wait_reply(cluster, REGIONS, "120", "GET", "bids:lamp")


def test_json_rules_merge_two_shopping_carts(cluster: Cluster) -> None:
    def put(region: str, note: str, **items: int) -> None:
        cart = {"note": note, "items": [{"sku": sku, "qty": qty} for sku, qty in items.items()]}
        call(cluster, region, "SET", "carts:ann", json.dumps(cart))

    cluster.create_table("carts", "--merge", "json(items: union by sku (qty: max))")
    put(US, "begun", tea=1)
    wait_reply(cluster, REGIONS, call(cluster, US, "GET", "carts:ann"), "GET", "carts:ann")
    assert error(cluster, US, "SET", "carts:bad", "no json")
    with partitioned(cluster, US):
        put(EU, "there", tea=3, milk=1)
        time.sleep(GAP_MS / 1000)
        put(US, "here", tea=2, bread=1)
    (text,) = {call(cluster, region, "GET", "carts:ann") for region in REGIONS}
    merged = json.loads(text)
    assert {item["sku"]: item["qty"] for item in merged["items"]} == {"tea": 3, "milk": 1, "bread": 1}
    assert merged["note"] == "here"
    assert not [loss for loss in conflicts(cluster, US, "carts") if loss["loser"]["dot"] == loss["winner"]["dot"]]
