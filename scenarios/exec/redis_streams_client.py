"""A client for the model `messages` on one Redis server. Each channel is a stream."""

import asyncio
from typing import Any

from firedrill_exec import Client, Message, Subscription, serve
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

    async def send_message(self, message: Message) -> None:
        await self.redis.xadd(f"{self.run}:{message.key}", {"value": message.value})

    async def listen(self, subscription: Subscription) -> None:
        stream, cursor = f"{self.run}:{subscription.key}", subscription.cursor or "0"
        await self.redis.ping()
        subscription.subscribed()
        while True:
            for _, entries in await self.redis.xread({stream: cursor}, block=1000):
                for cursor, fields in entries:
                    subscription.message(fields["value"], cursor)

    async def read_history(self, key: int, user: int | None) -> list[str]:
        return [fields["value"] for _, fields in await self.redis.xrange(f"{self.run}:{key}")]


asyncio.run(serve(RedisStreams))
