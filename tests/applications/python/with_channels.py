"""The channel layers of Django Channels: a room has a visitor in each region, and both regions speak in it."""

import asyncio

from channels.layers import BaseChannelLayer
from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from part import PART, note_heard, perform_async

LAYER = {"core": RedisChannelLayer, "pubsub": RedisPubSubChannelLayer}[PART.variant]


async def run() -> None:
    layers = [LAYER(hosts=[url], capacity=PART.count) for url in PART.urls]
    greeted: set[tuple[int, int]] = set()

    async def listen(region: int, layer: BaseChannelLayer) -> None:
        channel = await layer.new_channel()
        await layer.group_add("room", channel)
        while True:
            message = await layer.receive(channel)
            if message["type"] == "hello":
                greeted.add((message["region"], region))
            else:
                note_heard(region, message["number"])

    async def speak() -> None:
        # Nothing else tells a speaker that its region knows of both visitors.
        while len(greeted) < len(layers) ** 2:
            for region, layer in enumerate(layers):
                await layer.group_send("room", {"type": "hello", "region": region})
            await asyncio.sleep(0.1)
        await perform_async(lambda number, region: layers[region].group_send("room", {"type": "said", "number": number}), at_once=1)

    await asyncio.gather(speak(), *(listen(region, layer) for region, layer in enumerate(layers)))


if __name__ == "__main__":
    asyncio.run(run())
