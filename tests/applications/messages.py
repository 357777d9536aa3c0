"""Messages to subscribers in other regions."""

import time

from checks import Checks
from polling import TIMEOUT_S
from redis.client import PubSub
from three_regions import EAST, WEST, ThreeRegions


def messages_come_in_order(checks: Checks, world: ThreeRegions, count: int) -> None:
    """A program writes a result and tells of it; who hears that looks for the result in its own region."""
    with world.endpoints[EAST].client() as reader, world.endpoints[WEST].client() as writer:
        heard, missing = [], 0
        with reader.redis.pubsub(ignore_subscribe_messages=True) as subscription:
            subscription.psubscribe("do*")
            subscription.get_message(timeout=TIMEOUT_S)
            for number in range(count):
                writer.ask("SET", f"result:{number}", number)
                writer.ask("PUBLISH", "done", number)
            while len(heard) < count and (told := next_message(subscription)):
                heard.append(int(told))
                missing += reader.ask("GET", f"result:{told}") is None
    checks.hold(heard == list(range(count)), f"{len(heard)} of {count} messages come to another region, in order")
    checks.hold(missing == 0, f"{missing} came before the result that they tell of")


def next_message(subscription: PubSub) -> str | None:
    """The next message's text. Confirmations count as nothing, but take their time."""
    until = time.monotonic() + TIMEOUT_S
    while (left := until - time.monotonic()) > 0:
        if message := subscription.get_message(timeout=left):
            return message["data"]
    return None
