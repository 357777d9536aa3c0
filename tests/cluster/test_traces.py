"""Traces cover reads and writes, join a caller's trace, and account for every span."""

from typing import Any

import pytest
import redis
from harness import Node, wait_until
from receivers import Receiver

TRACE, CALLER = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def spans(collector: Receiver) -> list[dict[str, Any]]:
    found = [span for body in list(collector.accepted) for span in body["resourceSpans"][0]["scopeSpans"][0]["spans"]]
    return [{**span, **{it["key"]: it["value"]["stringValue"] for it in span["attributes"]}} for span in found]


def test_commands_join_the_trace_of_their_caller(node: Node) -> None:
    with Receiver() as collector:
        node.configure(f'[traces]\nurl = "{collector.url}/otlp"\none_in = 1')
        node.start()
        client, parent = node.redis(), f"00-{TRACE}-{CALLER}"
        assert client.execute_command("WITH", "TRACEPARENT", f"{parent}-00", "STRLEN", "private-key") == 0
        with pytest.raises(redis.ResponseError, match="TRACEPARENT must be"):
            client.execute_command("WITH", "TRACEPARENT", "nonsense", "SET", "other", "1")
        client.execute_command("WITH", "TRACEPARENT", f"{parent}-01", "SET", "private-key", "private-value")
        path = "/v1/tables/default/records/private-key"
        assert node.http("GET", path, {"traceparent": "nonsense"})[0] == 200
        assert node.http("DELETE", path, {"traceparent": f"{parent}-01"})[0] < 300
        client.hlen("last")
        read = wait_until(lambda: [span for span in spans(collector) if span["name"] == "hlen"], "the last span")[0]
        assert (read["parentSpanId"], read["db.collection.name"]) == ("", "default")
        joined = {span["name"]: span for span in spans(collector) if span["traceId"] == TRACE}
        assert {"set", "del"} <= set(joined) and {span["parentSpanId"] for span in joined.values()} == {CALLER}
        [link] = joined["set"]["links"]
        assert (link["traceId"], link["spanId"], "write") in [
            (span["traceId"], span["spanId"], span["name"]) for span in spans(collector)
        ]
        assert not any(span["name"] == "strlen" for span in spans(collector))
        assert collector.paths == {"/otlp/v1/traces"}
        assert "private" not in str(collector.accepted)


def test_every_span_is_delivered_or_counted(node: Node) -> None:
    def write(count: int) -> None:
        pipeline = node.redis().pipeline(transaction=False)
        for number in range(count):
            pipeline.set(f"k{number}", 1)
        pipeline.execute()

    with Receiver() as collector:
        node.configure(f'[traces]\nurl = "{collector.url}"\none_in = 1')
        node.start()
        write(3000)
        wait_until(lambda: node.metric("lightcone_spans_sent_total") == 6000, "two spans for each write")
        assert (len(spans(collector)), node.metric("lightcone_spans_dropped_total")) == (6000, 0)
        collector.respond = lambda _: 503
        write(10)
        wait_until(lambda: node.metric("lightcone_spans_dropped_total") == 20, "the refused spans are counted")
        wait_until(lambda: "dropped spans" in node.log.read_text(), "the loss is logged")


@pytest.mark.short
def test_temporary_failures_are_retried_and_rejected_spans_are_counted(node: Node) -> None:
    def read_and_expect(sent: int, dropped: int) -> None:
        client.get("key")
        counts = ("lightcone_spans_sent_total", "lightcone_spans_dropped_total")
        wait_until(lambda: [node.metric(name) for name in counts] == [sent, dropped], "the span is counted")

    statuses = iter([429, 502, 200, 400])
    with Receiver(lambda _: next(statuses, 200)) as collector:
        node.configure(f'[traces]\nurl = "{collector.url}"\none_in = 1')
        node.start()
        client = node.redis()
        read_and_expect(1, 0)
        read_and_expect(1, 1)
        for dropped, count in [(2, b'"1"'), (3, b"99")]:
            collector.answer = b'{"partialSuccess": {"rejectedSpans": %s}}' % count
            read_and_expect(1, dropped)
        assert len(collector.attempts) == 6


def test_a_hanging_collector_fills_the_queue_and_does_not_affect_reads(node: Node) -> None:
    with Receiver(lambda _: None) as collector:
        node.configure(f'[traces]\nurl = "{collector.url}"\none_in = 1')
        node.start()
        pipeline = node.redis().pipeline(transaction=False)
        for _ in range(50_000):
            pipeline.get("a")
        assert pipeline.execute() == [None] * 50_000
        assert node.metric("lightcone_spans_dropped_total") >= 50_000 - 32_768 - 2 * 2048
