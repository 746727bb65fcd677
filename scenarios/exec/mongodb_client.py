"""A client for MongoDB, with the model `set`. It has one collection, on a replica set or a single server.

Its settings are variables: see docs/kafka-mongodb-rabbitmq.md. An argument is the default of MONGODB_WRITE_CONCERN.
"""

import asyncio
import sys
from collections.abc import Awaitable

from firedrill_exec import Failed, Json, serve
from firedrill_exec.cluster import ClusterClient
from pymongo import AsyncMongoClient, timeout
from pymongo.asynchronous.collection import AsyncCollection
from pymongo.errors import OperationFailure

Connection = AsyncMongoClient[Json]
READ_PREFERENCES = ("primary", "primaryPreferred", "secondary", "secondaryPreferred", "nearest")
PORT = 27017
ADMIN_SECONDS = 10
STATUS_SECONDS = 0.7


async def finish(work: Awaitable[Json], seconds: float) -> Json:
    """Lets a call end by the driver's own time-out. If a waiting call is cancelled, the driver can hang for good."""
    with timeout(seconds):
        return await asyncio.shield(work)


class MongoDB(ClusterClient):
    prefix = "MONGODB_"

    async def start(self) -> None:
        self.require_model("set")
        concerns = ("majority", *(str(count) for count in range(len(self.nodes) + 1)))
        concern = self.setting("WRITE_CONCERN", "".join(sys.argv[1:2]) or "majority", concerns)
        self.options: Json = {
            "w": concern if concern == "majority" else int(concern),
            "readConcernLevel": self.setting("READ_CONCERN", "local", ("local", "majority", "linearizable")),
            "readPreference": self.setting("READ_PREFERENCE", "primary", READ_PREFERENCES),
        }
        if self.setting("JOURNAL"):
            self.options["journal"] = self.is_on("JOURNAL", True)
        self.direct = {node: self.connect([node], directConnection=True) for node in self.nodes}
        self.cluster = self.connect(self.nodes, **self.options)

    def connect(self, nodes: list[str], **options: Json) -> Connection:
        if user := self.setting("USER"):
            options |= {"username": user, "password": self.setting("PASSWORD")}
            options["authSource"] = self.setting("AUTH_SOURCE", "admin")
        with self.as_file("TLS_CA") as authority, self.as_file("TLS_CERTIFICATE", "TLS_KEY") as identity:
            if tls := self.tls():
                options |= {"tls": True, "tlsCAFile": authority, "tlsCertificateKeyFile": identity}
                options["tlsAllowInvalidHostnames"] = not tls.check_hostname
            return Connection(self.servers(nodes, PORT), **options)

    def collection(self, connection: Connection) -> AsyncCollection[Json]:
        return connection[self.setting("DATABASE", "firedrill")][self.run]

    async def state(self, node: str, seconds: float = STATUS_SECONDS) -> Json:
        """Returns what a node says about itself, and learns the address that it announces."""
        state = await finish(self.direct[node].admin.command("hello"), seconds)
        if "me" in state:
            host, _, port = state["me"].lower().rpartition(":")
            self.announced[host, int(port)] = node
        return state

    async def prepare(self) -> None:
        self.members = []
        for node in self.nodes:
            state = await self.state(node, self.timeout)
            if state.get("isreplicaset"):
                raise Failed(f"{node} is in no replica set yet; if nothing runs rs.initiate(), do that in `initialize`")
            if state["isWritablePrimary"] or state["secondary"]:
                self.members.append(node)
            elif not state.get("arbiterOnly"):
                raise Failed(f"{node} is neither primary nor secondary yet")
        await finish(self.collection(self.cluster).create_index("key"), ADMIN_SECONDS)

    async def cleanup(self) -> None:
        await finish(self.collection(self.cluster).drop(), ADMIN_SECONDS)

    async def call(self, call: Json) -> Json:
        if call["f"] == "elements":
            return await finish(self.elements(self.cluster, call["key"]), self.timeout)
        collection, document = self.collection(self.cluster), {"key": call["key"], "element": call["element"]}
        write = collection.delete_one(document) if call["f"] == "remove" else collection.insert_one(document)
        await finish(write, self.timeout)
        return "done"

    async def replica(self, node: str, call: Json) -> Json:
        server = self.direct[node]
        try:
            return await finish(self.elements(server, call["key"]), self.timeout)
        except OperationFailure:
            # A server that recovers its users after a restart ends their logins, and the driver keeps the connections.
            if self.direct[node] is server:
                self.direct[node] = self.connect([node], directConnection=True)
                await server.close()
            raise

    async def elements(self, connection: Connection, key: int) -> Json:
        return {"values": [found["element"] async for found in self.collection(connection).find({"key": key})]}

    async def leader(self) -> Json:
        """Returns the primary of the latest election. One that is cut off does not step down at once."""
        states = await self.ask_all(self.state)
        primaries = [node for node, state in states.items() if state["isWritablePrimary"]]
        return max(primaries, key=lambda node: str(states[node].get("electionId")), default=None)

    async def standing(self, node: str) -> Json:
        states = await self.ask_all(self.state)
        if node not in states:
            return {"absent": "does not answer"}
        written = [state["lastWrite"]["opTime"]["ts"] for state in states.values() if "lastWrite" in state]
        await asyncio.sleep(0.5)
        state = await self.state(node)
        if not state["isWritablePrimary"] and not state["secondary"]:
            return {"behind": "neither primary nor secondary"}
        if written and state["lastWrite"]["opTime"]["ts"] < max(written):
            return {"behind": "lacks writes"}
        return "full"


asyncio.run(serve(MongoDB))
