"""A bad script or subscriber affects only its own client."""

import pytest
import redis
from harness import Cluster, wait_until
from harness.waiting import TIMEOUT_S

pytestmark = pytest.mark.short

REGION = "ap-northeast"
MANY = "local s, t = ('x'):rep(1e6), {} for i = 1, 500 do t[i] = s end"
SCRIPTS = {
    "loops for ever": ("while true do pcall(function() while true do end end) end", "script stopped"),
    "exhausts memory": ("local s = 'x' while true do s = s .. s end", "script stopped"),
    "returns one string many times": (f"{MANY} return t", "script stopped"),
    "encodes one string many times": (f"{MANY} return cjson.encode(t)", "script stopped"),
    "writes too much": (f"{MANY} for i = 1, 500 do redis.call('SET', i, s) end", "transaction"),
    "encodes a table within itself": ("local t = {} t.t = t return cjson.encode(t)", "excessive depth"),
    "decodes endless lists": ("return cjson.decode(('['):rep(1e5))", "too many nested"),
    "reads the clock": ("return os.time()", "nonexistent global"),
    "subscribes": ("return redis.call('SUBSCRIBE', 'x')", "not allowed"),
}


@pytest.mark.parametrize(("script", "error"), SCRIPTS.values(), ids=SCRIPTS)
def test_a_failed_script_leaves_no_write(cluster: Cluster, script: str, error: str) -> None:
    with pytest.raises(redis.ResponseError, match=error):
        cluster.redis(REGION).eval(f"redis.call('SET', KEYS[1], 1) {script}", 1, "trace")
    assert cluster.redis(REGION).get("trace") is None


def test_a_subscriber_that_never_reads_is_closed(cluster: Cluster) -> None:
    client = cluster.redis(REGION)
    with client.pubsub() as deaf, client.pubsub() as reader:
        for subscriber in (deaf, reader):
            subscriber.subscribe("loud")
            subscriber.get_message(timeout=TIMEOUT_S)
        for _ in range(300):
            client.publish("loud", "x" * 100_000)
            assert reader.get_message(timeout=TIMEOUT_S) is not None
        wait_until(lambda: client.pubsub_numsub("loud") == [("loud", 1)], "only the reader is left")
    assert client.info()["messages_dropped"] > 0
