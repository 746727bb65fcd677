"""Version 2 of firedrill's exec protocol (docs/exec-client.md), for Python 3.11. Subclass Client, and call serve."""

import asyncio
import json
import os
import socket
import sys
import time
from collections.abc import Callable
from typing import Any

Json = Any
READS = {"read", "total", "elements", "read-log", "balances"}


class Failed(Exception):
    """The call did not take effect, and never will. After any other exception, the outcome of a write is unknown."""


class Client:
    """Define `async def call(self, call)`, or for the model `messages`, `publish(key, value, publisher)` and
    `subscribe(subscription)`, which yields events. Optional: `leader()`, `replica(node, call)`, `standing(node)` and
    `cleanup()`. Methods run concurrently, are cancelled when their request times out, and must never block."""

    members: list[str] | None = None  # the nodes that store data; default: all

    def __init__(self, hello: Json) -> None:
        self.endpoints: dict[str, dict[str, str]] = hello["endpoints"]
        self.keys: int = hello["keys"]
        self.run = os.environ["FIREDRILL_RUN"]

    async def start(self) -> None:
        """Creates the connections. Runs in each process, also in one that replaces a failed one during a fault."""

    async def prepare(self) -> None:
        """Creates the initial state. Runs once, before the load."""

    def resolve_nodes(self) -> None:
        """Resolves a node's name, with any port, to its current `client` address, and refuses all other names."""
        resolve = socket.getaddrinfo

        def resolve_node(host: str, _port: object, *arguments: int, **options: int) -> Any:
            if not (address := self.endpoints.get(host, {}).get("client")):
                raise socket.gaierror(socket.EAI_NONAME, f"{host} is not a node with an address")
            host, _, port = address.rpartition(":")
            return resolve(host.strip("[]"), port, *arguments, **options)

        socket.getaddrinfo = resolve_node  # type: ignore[assignment]


async def standing(client: Any, node: str) -> Json:
    try:
        return await asyncio.wait_for(client.standing(node), 2)
    except Exception as error:
        return {"unknown": repr(error)}


async def answer(client: Any, request: Json, send: Callable[[Json], None]) -> Json:
    match request:
        case {"ping": True} | {"cancel": _}:
            return {"ok": "done"}
        case {"call": call} if "replica" not in request:
            return {"ok": await client.call(call)}
        case {"publish": message}:
            await client.publish(message["key"], message["value"], request["process"])
            return {"ok": "done"}
        case {"subscribe": subscription}:
            async for event in client.subscribe(subscription):
                send(event)
            return {"fail": "the subscription ended"}
        case {"replica": node, "call": call} if hasattr(client, "replica"):
            return {"ok": await client.replica(node, call)}
        case {"leader": True} if hasattr(client, "leader"):
            return {"leader": await client.leader()}
        case {"standings": True} if hasattr(client, "standing"):
            tasks = {node: asyncio.create_task(standing(client, node)) for node in client.endpoints}
            return {"standings": {node: await task for node, task in tasks.items()}}
        case {"prepare": True}:
            await client.prepare()
            return {"ok": "done", "version": 2, "members": client.members, "cleanup": hasattr(client, "cleanup")}
        case {"cleanup": True}:
            await client.cleanup()
            return {"ok": "done"}
    return {"unsupported": True}


async def serve(client_class: type[Client]) -> None:
    """Answers firedrill's requests until it closes the input. `print` then writes to firedrill's log."""
    output, sys.stdout, lines = sys.stdout, sys.stderr, asyncio.StreamReader(limit=2**24)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    client = client_class(json.loads(await lines.readline())["hello"])
    await client.start()
    subscriptions: dict[int, asyncio.Task[None]] = {}

    async def respond(request: Json) -> None:
        def send(fields: Json) -> None:
            output.write(json.dumps({"id": request["id"], **fields}) + "\n")
            output.flush()

        seconds = request["deadline_ms"] / 1000 - time.time() if "deadline_ms" in request else 29
        try:
            if seconds <= 0 and "process" in request:
                raise Failed("the call timed out before the client could start it")
            async with asyncio.timeout(None if "subscribe" in request else seconds):
                result = await answer(client, request, send)
        except (Exception, asyncio.CancelledError) as error:
            is_write = "publish" in request or "call" in request and request["call"]["f"] not in READS
            outcome = "unknown" if is_write and not isinstance(error, Failed) else "fail"
            result = {outcome: f"{type(error).__name__}: {error}"[:300].rstrip(": ")}
        subscriptions.pop(request["id"], None)
        send(result)

    async with asyncio.TaskGroup() as tasks:
        while line := await lines.readline():
            request = json.loads(line)
            client.endpoints = request.get("endpoints", client.endpoints)
            if cancelled := subscriptions.pop(request.get("cancel"), None):
                asyncio.get_running_loop().call_soon(cancelled.cancel)  # a task that has not started cannot answer
            task = tasks.create_task(respond(request))
            if "subscribe" in request:
                subscriptions[request["id"]] = task
        os._exit(0)  # a library's threads must not keep the process alive
