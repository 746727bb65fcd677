"""A client for the model `messages` on one Redis server. Each channel is a stream."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

from firedrill_exec import Client, Json, serve
from redis.asyncio import Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff


class RedisStreams(Client):
    async def start(self) -> None:
        self.resolve_nodes()
        [node] = self.endpoints
        # The timeout finds a dead connection. A retry could send a message twice.
        self.redis: Any = Redis(
            host=node, socket_timeout=5, retry=Retry(NoBackoff(), 0), max_connections=10_000, decode_responses=True
        )

    async def publish(self, key: int, value: str, publisher: int) -> None:
        await self.redis.xadd(f"{self.run}:{key}", {"value": value})

    async def subscribe(self, subscription: Json) -> AsyncIterator[Json]:
        stream, cursor = f"{self.run}:{subscription['key']}", subscription["cursor"] or "0"
        await self.redis.ping()
        yield {"event": "subscribed"}
        while True:
            for _, entries in await self.redis.xread({stream: cursor}, block=1000):
                for cursor, fields in entries:
                    yield {"event": "message", "value": fields["value"], "cursor": cursor}


asyncio.run(serve(RedisStreams))
