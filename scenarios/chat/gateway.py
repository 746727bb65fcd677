"""A gateway of a small chat. Redis carries the messages between the gateways.

    gateway.py HOST:PORT REDIS-HOST:PORT stream|pubsub

POST /rooms/ROOM/messages   sends {"text": "..."}, and answers 201 when Redis has it
GET  /rooms/ROOM?after=ID   opens a WebSocket, with a frame {"id": "...", "text": "..."} for each message

With `stream`, a subscription resumes after the message ID. With `pubsub`, Redis stores nothing, so it cannot.
"""

import asyncio
import sys
from collections.abc import AsyncIterator
from typing import Any

from aiohttp import web
from redis.asyncio import Redis

address, redis_address, mode = sys.argv[1:]
redis: Any = Redis.from_url(
    f"redis://{redis_address}", protocol=2, decode_responses=True, socket_timeout=None, max_connections=10_000
)


async def publish(request: web.Request) -> web.Response:
    room, text = request.match_info["room"], (await request.json())["text"]
    await (redis.xadd(room, {"text": text}) if mode == "stream" else redis.publish(room, text))
    return web.Response(status=201)


async def read_stream(room: str, after: str) -> AsyncIterator[dict[str, str]]:
    while True:
        for _, entries in await redis.xread({room: after}, block=0):
            for after, fields in entries:
                yield {"id": after, "text": fields["text"]}


async def forward(messages: AsyncIterator[dict[str, str]], socket: web.WebSocketResponse) -> None:
    try:
        async for message in messages:
            await socket.send_json(message)
    finally:
        await socket.close()


async def subscribe(request: web.Request) -> web.WebSocketResponse:
    room, socket = request.match_info["room"], web.WebSocketResponse()
    async with redis.pubsub() as channel:
        # The open WebSocket confirms the subscription, so its start has to be fixed before.
        if mode == "stream":
            newest = await redis.xrevrange(room, count=1)
            messages = read_stream(room, request.query.get("after") or (newest[0][0] if newest else "0"))
        else:
            await channel.subscribe(room)
            await channel.get_message(timeout=None)  # the confirmation
            messages = ({"id": "", "text": message["data"]} async for message in channel.listen())
        await socket.prepare(request)
        forwarding = asyncio.create_task(forward(messages, socket))
        async for _ in socket:  # answers pings
            pass
        forwarding.cancel()
    return socket


app = web.Application()
app.add_routes([web.post("/rooms/{room}/messages", publish), web.get("/rooms/{room}", subscribe)])
host, _, port = address.rpartition(":")
web.run_app(app, host=host, port=int(port), shutdown_timeout=0.1)
