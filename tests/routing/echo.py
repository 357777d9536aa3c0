"""An application that reports what it receives, and misbehaves on request: `echo.py PORT`."""

import asyncio
import hashlib
import sys
from collections import Counter

from aiohttp import web

seen: Counter[str] = Counter()


async def handle(request: web.Request) -> web.StreamResponse:
    seen[request.path] += 1
    if request.path == "/seen":
        return web.json_response(seen)
    if request.path == "/socket":
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        async for message in socket:
            await socket.send_str(f"{request.headers['Lightcone-Region']}: {message.data}")
        return socket
    body = await request.read()
    if "break" in request.query or request.query.get("break-in") == request.headers["Lightcone-Region"]:
        request.transport.abort()
    await asyncio.sleep(float(request.query.get("sleep", 0)))
    if "bytes" in request.query:
        return web.Response(body=bytes(int(request.query["bytes"])))
    headers = {name.lower(): value for name, value in request.headers.items()}
    facts = {"headers": headers, "target": request.raw_path, "sha256": hashlib.sha256(body).hexdigest()}
    response = web.json_response({**facts, "port": int(sys.argv[1])}, status=int(request.query.get("status", 200)))
    response.set_cookie("application", "own")
    for number in range(int(request.query.get("cookies", 0))):
        response.set_cookie(f"n{number}", "1")
    for line in request.query.getall("header", []):
        response.headers.add(*line.split(":", 1))
    return response


application = web.Application(client_max_size=64 << 20)
application.router.add_route("*", "/{path:.*}", handle)
web.run_app(application, host="127.0.0.1", port=int(sys.argv[1]), print=None, shutdown_timeout=1)
