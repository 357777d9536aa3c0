"""Bad input: only the client that sends it is concerned."""

from checks import Checks
from connections import client
from polling import TIMEOUT_S, comes
from three_regions import EAST, ThreeRegions

MANY = "local s, t = ('x'):rep(1e6), {} for i = 1, 500 do t[i] = s end"
SCRIPTS = [
    ("loops for ever", "while true do pcall(function() while true do end end) end", "script stopped"),
    ("eats memory", "local s = 'x' while true do s = s .. s end", "script stopped"),
    ("returns one string many times", f"{MANY} return t", "script stopped"),
    ("encodes one string many times", f"{MANY} return cjson.encode(t)", "script stopped"),
    ("writes without an end", f"{MANY} for i = 1, 500 do redis.call('SET', i, s) end", "transaction"),
    ("encodes a table within itself", "local t = {} t.t = t return cjson.encode(t)", "excessive depth"),
    ("decodes endless lists", "return cjson.decode(('['):rep(1e5))", "too many nested"),
    ("asks for the clock", "return os.time()", "nonexistent global"),
    ("subscribes", "return redis.call('SUBSCRIBE', 'x')", "not allowed"),
]


def scripts_leave_nothing(checks: Checks, world: ThreeRegions) -> None:
    endpoints = world.endpoints[EAST]
    for what, script, why in SCRIPTS:
        outcome = endpoints.attempt("EVAL", f"redis.call('SET', KEYS[1], 1) {script}", 1, "trace")
        checks.hold(why in outcome.error and endpoints.ask("GET", "trace") is None, f"a script that {what}: {outcome}")


def a_deaf_subscriber_is_closed(checks: Checks, world: ThreeRegions) -> None:
    east, count = client(world, EAST), 300
    with east.pubsub() as deaf, east.pubsub() as reader:
        for subscriber in (deaf, reader):
            subscriber.subscribe("loud")
            subscriber.get_message(timeout=TIMEOUT_S)
        heard = 0
        for _ in range(count):
            east.publish("loud", "x" * 100_000)
            heard += reader.get_message(timeout=TIMEOUT_S) is not None
        is_closed = comes(lambda: east.pubsub_numsub("loud") == [("loud", 1)])
    is_right = is_closed and heard == count and east.info()["messages_dropped"] > 0
    checks.hold(is_right, f"a subscriber that never reads is closed and its messages are counted; another one hears {heard} of {count}")


PARTS = [scripts_leave_nothing, a_deaf_subscriber_is_closed]
