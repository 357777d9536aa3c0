"""Compares the size of a `--since-last` bundle with the bytes that a link sends for the same writes. Run with -s."""

import json
import random

from harness import wait_until
from sites import Sites, exchange, export


def test_size(sites: Sites) -> None:
    earth = sites.node("earth")
    near = sites.node("near", earth)
    mars = sites.node("mars", earth, remote=True)
    exchange(earth, mars)

    def sent() -> float:
        return earth.metric("lightcone_link_sent_bytes_total")

    for count in (10, 100, 3000):
        before, pipeline = sent(), earth.redis().pipeline(transaction=False)
        for number in range(count):
            value = json.dumps({"sensor": number % 50, "reading": random.random(), "id": random.randbytes(8).hex()})
            pipeline.set(f"reading-{count}-{number}", value)
        pipeline.execute()
        wait_until(lambda key=f"reading-{count}-{count - 1}": near.redis().exists(key), "the link delivers")
        link, bundle = sent() - before, export(earth, "mars", "--since-last").stat().st_size
        print(f"{count} writes: bundle {bundle} bytes, link {link:.0f} bytes, ratio {bundle / link:.2f}")
