"""A server of python-socketio in each region, with a browser that hears what either server sends to its room."""

import asyncio
from functools import partial

import socketio
from aiohttp import web
from part import PART, note_heard, perform_async


async def run() -> None:
    servers = [socketio.AsyncServer(async_mode="aiohttp", client_manager=socketio.AsyncRedisManager(url)) for url in PART.urls]
    browsers = [socketio.AsyncClient(reconnection=False) for _ in servers]
    greeted: list[set[int]] = [set() for _ in servers]
    for region, browser in enumerate(browsers):
        browser.on("hello", greeted[region].add)
        browser.on("said", partial(note_heard, region))
        await browser.connect(f"http://127.0.0.1:{await serve(servers[region])}", transports=["websocket"])
    # A server subscribes once a browser is there, and does not tell when it has.
    while any(len(speakers) < len(servers) for speakers in greeted):
        for region, server in enumerate(servers):
            await server.emit("hello", region, room="room")
        await asyncio.sleep(0.1)
    await perform_async(lambda number, region: servers[region].emit("said", number, room="room"), at_once=1)


async def serve(server: socketio.AsyncServer) -> int:
    """Every browser that connects to the returned port enters the room."""

    async def enter(browser: str, _environment: object) -> None:
        await server.enter_room(browser, "room")

    server.on("connect", enter)
    app = web.Application()
    server.attach(app)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    return runner.addresses[0][1]


if __name__ == "__main__":
    asyncio.run(run())
