"""Version 2 of firedrill's exec protocol (docs/exec-client.md), for Python 3.15. Subclass Client, and call serve."""

import asyncio
import functools
import json
import os
import socket
import stat
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, SupportsFloat, TextIO

Json = Any
READS = {"read", "total", "elements", "read-log", "balances"}


@functools.cache
def take_output() -> TextIO:
    """Reserves the standard output for the protocol. What else is written to it goes to firedrill's log."""
    output = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    return output


# A client may log before it calls `serve`. Of the programs that firedrill starts, clients read from a pipe.
if "FIREDRILL_RUN" in os.environ and stat.S_ISFIFO(os.fstat(0).st_mode):
    take_output()


def to_json(value: object) -> Json:
    """Converts what database drivers return, such as a Decimal, bytes, a set or a UUID."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value).decode(errors="replace")
    if isinstance(value, Iterable):
        return list(value)
    if isinstance(value, SupportsFloat):
        number: Any = value
        return int(number) if number == int(number) else float(number)
    return str(value)


class Failed(Exception):
    """The call did not take effect, and never will. After any other exception, the outcome of a write is unknown."""


@dataclass(frozen=True)
class Message:
    """A message to send. If the system keeps the order only within a connection, give each publisher its own."""

    key: int  # the room, or the recipient
    value: str
    publisher: int
    user: int | None  # the sender, if the drill has users
    region: str | None = None  # if the drill has regions
    entries: Json = None  # those of the region in order, each with `name` and `servers`


class Subscription:
    """One subscriber or device. Its methods report what happens, from any thread."""

    def __init__(self, fields: Json, send: Callable[[Json], None]) -> None:
        self.key: int = fields["key"]  # the room, or the recipient
        self.subscriber: int = fields["subscriber"]  # unique in the drill
        self.user: int | None = fields.get("user")
        self.device: int | None = fields.get("device")  # from 0 for each user
        self.cursor: Json = fields["cursor"]  # that of its last message, or None
        self.node: str | None = fields["node"]  # the node that a load balancer would choose
        self.region: str | None = fields.get("region")
        self.entries: Json = fields.get("entries")  # as in a Message
        self._send = send

    def subscribed(self, node: str | None = None) -> None:
        """The server has confirmed the subscription."""
        self._send({"event": "subscribed", "node": node})

    def message(self, value: str, cursor: Json = None) -> None:
        """A message has arrived."""
        self._send({"event": "message", "value": value, "cursor": cursor})

    def gap(self, reason: str) -> None:
        """The server says that messages are missing."""
        self._send({"event": "gap", "reason": reason})

    def disconnected(self, reason: str) -> None:
        """The connection or an attempt has ended, and the library will try again by itself."""
        self._send({"event": "disconnected", "reason": reason})

    def connecting(self) -> None:
        """The library begins an attempt."""
        self._send({"event": "connecting"})


class Client:
    """Define `async def call(self, call)`, or for the model `messages`, `send_message(message)` and
    `listen(subscription)`. Optional: `read_history(key, user)`, `leader()`, `replica(node, call)`, `standing(node)` and
    `cleanup()`. Methods run concurrently, are cancelled when their request times out, and must never block."""

    members: list[str] | None = None  # the nodes that store data; default: all

    def __init__(self, hello: Json) -> None:
        self.endpoints: dict[str, dict[str, str]] = hello["endpoints"]
        self.keys: int = hello["keys"]
        self.users: int | None = hello.get("users")
        self.run = os.environ["FIREDRILL_RUN"]

    async def start(self) -> None:
        """Creates the connections. Runs in each process, also in one that replaces a failed one during a fault."""

    async def prepare(self) -> None:
        """Creates the initial state. Runs before the load, and again if it raises an exception."""

    def address(self, node: str | int | None = None, port: str = "client") -> tuple[str, int]:
        """The current host and port of a node. A number chooses one of the nodes that have this port, in turn."""
        if not isinstance(node, str):
            nodes = sorted(name for name, ports in self.endpoints.items() if port in ports)
            node = nodes[(node or 0) % len(nodes)] if nodes else "any node"
        if not (address := self.endpoints.get(node, {}).get(port)):
            raise Failed(f"no address for the port {port} of {node}")
        host, _, number = address.rpartition(":")
        return host.strip("[]"), int(number)

    def resolve_nodes(self) -> None:
        """Resolves a node's name, with any port, to its current `client` address, and refuses all other hosts."""
        resolve, connect = socket.getaddrinfo, socket.socket.connect
        # anyio, and so httpx, asks with bytes and ignores the port of the answer. It gets a reserved address instead.
        aliases = {f"240.0.{index // 256}.{index % 256}": node for index, node in enumerate(self.endpoints, 1)}

        def resolve_node(host: str | bytes, port: Any, *arguments: int, **options: int) -> Any:
            name = host.decode() if isinstance(host, bytes) else host
            addresses = (one for ports in self.endpoints.values() for one in ports.values())
            if "client" in self.endpoints.get(name, {}):
                alias = next((one for one, node in aliases.items() if node.encode() == host), None)
                name, port = self.address(name)
                name = alias if alias and ":" not in name else name
            elif {f"{name}:{port}", f"[{name}]:{port}"}.isdisjoint(addresses):
                raise socket.gaierror(socket.EAI_NONAME, f"{name} is not a node with an address")
            return resolve(name, port, *arguments, **options)

        def connect_to_node(sock: socket.socket, address: Any) -> None:
            connect(sock, self.address(aliases[address[0]]) if address[0] in aliases else address)

        socket.getaddrinfo, socket.socket.connect = resolve_node, connect_to_node  # type: ignore[assignment,method-assign]


async def standing(client: Any, node: str) -> Json:
    try:
        return await asyncio.wait_for(client.standing(node), 2)
    except Exception as error:
        return {"unknown": repr(error)}


async def answer(client: Any, request: Json, send: Callable[[Json], None]) -> Json:
    place = {name: request[name] for name in ("region", "entries") if name in request}
    match request:
        case {"ping": True} | {"cancel": _}:
            return {"ok": "done"}
        case {"call": call} if "replica" not in request:
            return {"ok": await client.call(call | place)}
        case {"publish": fields}:
            message = Message(fields["key"], fields["value"], request["process"], fields.get("user"), **place)
            await client.send_message(message)
            return {"ok": "done"}
        case {"subscribe": fields}:
            await client.listen(Subscription(fields, send))
            return {"fail": "the subscription ended"}
        case {"history": fields}:
            return {"texts": list(await client.read_history(fields["key"], fields.get("user")))}
        case {"replica": node, "call": call} if hasattr(client, "replica"):
            return {"ok": await client.replica(node, call)}
        case {"leader": True} if hasattr(client, "leader"):
            return {"leader": await client.leader()}
        case {"standings": True} if hasattr(client, "standing"):
            tasks = {node: asyncio.create_task(standing(client, node)) for node in client.endpoints}
            return {"standings": {node: await task for node, task in tasks.items()}}
        case {"prepare": True}:
            await client.prepare()
            abilities = {"cleanup": hasattr(client, "cleanup"), "history": hasattr(client, "read_history")}
            return {"ok": "done", "version": 2, "members": client.members, **abilities}
        case {"cleanup": True}:
            await client.cleanup()
            return {"ok": "done"}
    return {"unsupported": True}


async def serve(client_class: type[Client]) -> None:
    """Answers firedrill's requests until it closes the input."""
    output, lines = take_output(), asyncio.StreamReader(limit=2**24)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    client = client_class(json.loads(await lines.readline())["hello"])
    await client.start()
    subscriptions: dict[int, asyncio.Task[None]] = {}
    lock = threading.RLock()
    logged: set[type] = set()

    async def respond(request: Json) -> None:
        is_answered = False

        def send(fields: Json) -> None:
            with lock:
                if not is_answered:  # a library may call back after its subscription has ended
                    output.write(json.dumps({"id": request["id"], **fields}, default=to_json) + "\n")
                    output.flush()

        seconds = request["deadline_ms"] / 1000 - time.time() if "deadline_ms" in request else 29
        try:
            if seconds <= 0 and "process" in request:
                raise Failed("the call timed out before the client could start it")
            async with asyncio.timeout(None if "subscribe" in request else seconds):
                result = await answer(client, request, send)
        except (Exception, asyncio.CancelledError) as error:
            if not isinstance(error, (Failed, OSError, asyncio.CancelledError, *logged)):
                logged.add(type(error))
                traceback.print_exc()
            is_write = "publish" in request or "call" in request and request["call"]["f"] not in READS
            outcome = "unknown" if is_write and not isinstance(error, Failed) else "fail"
            result = {outcome: f"{type(error).__name__}: {error}"[:300].rstrip(": ")}
        subscriptions.pop(request["id"], None)
        with lock:
            send(result)
            is_answered = True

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
