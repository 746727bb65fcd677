"""A client for the model `set` on a MongoDB replica set. Its argument is the write concern: 1 or majority."""

import asyncio
import sys
from collections.abc import Awaitable

from firedrill_exec import Client, Json, serve
from pymongo import AsyncMongoClient, timeout
from pymongo.errors import ConnectionFailure

Connection = AsyncMongoClient[Json]


async def finish(work: Awaitable[Json]) -> Json:
    """Lets a call end by the driver's own time-out. If a waiting call is cancelled, the driver can hang for good."""
    with timeout(1):
        return await asyncio.shield(work)


class MongoDB(Client):
    async def start(self) -> None:
        self.resolve_nodes()  # the driver finds the primary by the names of the members, as in production
        self.cluster = Connection(f"mongodb://{','.join(self.endpoints)}/?w={sys.argv[1]}")
        self.nodes = {n: Connection(n, directConnection=True) for n in self.endpoints}

    async def prepare(self) -> None:
        await self.cluster.firedrill[self.run].create_index("key")

    async def call(self, call: Json) -> Json:
        if call["f"] == "elements":
            return await finish(self.elements(self.cluster, call["key"]))
        await finish(self.cluster.firedrill[self.run].insert_one({"key": call["key"], "element": call["element"]}))
        return "done"

    async def replica(self, node: str, call: Json) -> Json:
        return await finish(self.elements(self.nodes[node], call["key"]))

    async def elements(self, connection: Connection, key: int) -> Json:
        return {"values": [found["element"] async for found in connection.firedrill[self.run].find({"key": key})]}

    async def leader(self) -> Json:
        return (await finish(self.cluster.admin.command("hello")))["primary"].split(":")[0]

    async def standing(self, node: str) -> Json:
        newest = (await finish(self.cluster.admin.command("hello")))["lastWrite"]["opTime"]["ts"]
        await asyncio.sleep(0.5)
        try:
            state = await finish(self.nodes[node].admin.command("hello"))
        except ConnectionFailure as error:
            return {"absent": type(error).__name__}
        is_serving = state["isWritablePrimary"] or state["secondary"]
        return "full" if is_serving and state["lastWrite"]["opTime"]["ts"] >= newest else {"behind": "lacks writes"}

    async def cleanup(self) -> None:
        await self.cluster.firedrill[self.run].drop()


asyncio.run(serve(MongoDB))
