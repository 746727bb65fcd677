"""A client for the model `set`. Complete it with the library of your application: see docs/exec-client.md."""

import asyncio
import sys

from firedrill_exec import Client, Json, serve


class MyClient(Client):
    async def start(self) -> None:
        """Creates the library's client. `self.address()` is the current host and port of a node."""
        sys.exit(f"error: complete the methods in {sys.argv[0]}, and remove this line")

    async def prepare(self) -> None:
        """Creates a table or a topic with the name `self.run`. After an exception, firedrill calls it again."""

    async def insert(self, key: int, element: int) -> None:
        """Stores an element under a key, and returns when the system has acknowledged it."""
        raise NotImplementedError

    async def elements(self, key: int) -> list[int]:
        """Returns all elements of a key."""
        raise NotImplementedError

    async def cleanup(self) -> None:
        """Removes what `prepare` has created."""

    async def call(self, call: Json) -> Json:
        if call["f"] == "elements":
            return {"values": await self.elements(call["key"])}
        await self.insert(call["key"], call["element"])
        return "done"


asyncio.run(serve(MyClient))
