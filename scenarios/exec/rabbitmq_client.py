"""A client for RabbitMQ. With the model `queue`, each key is a queue. The model `set` uses one stream, because only
a stream can be read at each replica.

Its settings are variables: see docs/kafka-mongodb-rabbitmq.md. The leader and the members come from the management
plugin, at the nodes' port `management`.
"""

import asyncio
import base64
import contextlib
import json
import statistics
import uuid
from collections.abc import AsyncIterator
from typing import NamedTuple
from urllib.parse import quote

import aio_pika
from aio_pika.abc import AbstractChannel, AbstractConnection
from firedrill_exec import Failed, Json, serve
from firedrill_exec.cluster import ClusterClient

PORT = 5672
RECONNECT_SECONDS = 0.2
STREAM_PREFETCH = 1000


class Session(NamedTuple):
    connection: AbstractConnection
    publisher: AbstractChannel
    consumer: AbstractChannel  # on a shared channel, a request that hangs would hold back all messages


class RabbitMQ(ClusterClient):
    prefix = "RABBITMQ_"

    async def start(self) -> None:
        self.require_model("queue", "set")
        self.queue_type = self.setting("QUEUE_TYPE", "quorum", ("quorum", "classic"))
        self.queues = [f"{self.run}-{key}" for key in range(self.keys)]
        if self.model == "set":
            self.queue_type, self.queues = "stream", self.queues[:1]
        self.has_confirms, self.is_persistent = self.is_on("CONFIRMS", True), self.is_on("PERSISTENT", True)
        self.user, self.password = self.setting("USER", "guest"), self.setting("PASSWORD", "guest")
        self.vhost, self.context = self.setting("VHOST", "/"), self.tls()
        self.has_management_tls = self.is_on("MANAGEMENT_TLS", bool(self.context))
        self.has_management = any("management" in ports for ports in self.endpoints.values())
        self.names: dict[str, str] = {}  # the node of each name such as rabbit@host
        self.current: Session | None = None
        self.connecting: asyncio.Task[None] | None = None
        self.closing: set[asyncio.Task[None]] = set()
        self.attempts, self.get_lock = 0, asyncio.Lock()

    async def connect(self, node: str) -> AbstractConnection:
        host, port = self.server(node, PORT)
        return await aio_pika.connect(
            host=host,
            port=port,
            login=self.user,
            password=self.password,
            virtualhost=self.vhost,
            ssl=bool(self.context),
            ssl_context=self.context,
        )

    def close(self, connection: AbstractConnection) -> None:
        """Does not wait, because the node may not answer."""
        task = asyncio.create_task(connection.close())
        self.closing.add(task)
        task.add_done_callback(self.closing.discard)

    @contextlib.asynccontextmanager
    async def channel_at(self, node: str) -> AsyncIterator[AbstractChannel]:
        connection = await self.connect(node)
        try:
            yield await connection.channel()
        finally:
            self.close(connection)

    async def declare(self, channel: AbstractChannel) -> None:
        for name in self.queues:
            await channel.declare_queue(name, durable=True, arguments={"x-queue-type": self.queue_type})

    async def reconnect(self) -> None:
        """Connects to the next node, and declares the queues, as an application does."""
        node = self.nodes[self.attempts % len(self.nodes)]
        await asyncio.sleep(RECONNECT_SECONDS if self.attempts else 0)
        self.attempts += 1
        with contextlib.ExitStack() as on_error:
            async with asyncio.timeout(self.timeout):
                connection = await self.connect(node)
                on_error.callback(self.close, connection)
                confirms = self.has_confirms
                channel = await connection.channel(publisher_confirms=confirms, on_return_raises=confirms)
                await self.declare(channel)
                self.current = Session(connection, channel, await connection.channel())
            on_error.pop_all()

    @contextlib.asynccontextmanager
    async def channel(self, is_consumer: bool = False) -> AsyncIterator[AbstractChannel]:
        """A channel of the load. After an error or a time-out, the next call uses another node."""
        async with contextlib.AsyncExitStack() as held:
            try:
                # A call that has used up its time would time out on a good connection, and end it.
                async with asyncio.timeout(self.timeout / 2):
                    if is_consumer:
                        await held.enter_async_context(self.get_lock)
                    while not (current := self.current) or current.publisher.is_closed:
                        if not self.connecting or self.connecting.done():
                            self.connecting = asyncio.create_task(self.reconnect())
                        await asyncio.shield(self.connecting)
            except (Exception, asyncio.CancelledError) as error:
                raise Failed(f"not sent: {error!r}") from error
            try:
                yield current.consumer if is_consumer else current.publisher
            except BaseException:
                if self.current is current:
                    self.current = None
                    self.close(current.connection)
                raise

    async def prepare(self) -> None:
        # A queue gets replicas only on the nodes that have already joined the cluster.
        async with self.channel_at(self.nodes[0]) as first:
            exchange = await first.declare_exchange(self.run)
            try:
                for node in self.nodes:
                    await self.check_node(node)
            finally:
                await exchange.delete()
            await self.declare(first)
        if self.has_management:
            state = await self.queue_state(self.nodes[0])
            self.members = [node for name, node in self.names.items() if name in state.get("members", self.names)]

    async def check_node(self, node: str) -> None:
        async with self.channel_at(node) as channel:
            try:
                await channel.get_exchange(self.run)
            except aio_pika.exceptions.ChannelNotFoundEntity as error:
                raise Failed(f"{node} is not in a cluster with {self.nodes[0]}") from error
        if self.has_management:
            await self.learn_name(node)
            await self.management(node, "nodes")  # needs the tag `monitoring`

    async def cleanup(self) -> None:
        async with self.channel() as channel:
            for name in self.queues:
                await channel.queue_delete(name)

    async def call(self, call: Json) -> Json:
        if call["f"] == "dequeue":
            return {"value": await self.dequeue(self.queues[call["key"]])}
        async with self.channel() as channel:
            if call["f"] == "elements":
                return await self.read_stream(channel, call["key"])
            await self.publish(channel, call["key"], call["element"])
            return "done"

    async def publish(self, channel: AbstractChannel, key: int, element: Json) -> None:
        message = aio_pika.Message(json.dumps([key, element]).encode(), delivery_mode=2 if self.is_persistent else 1)
        await channel.default_exchange.publish(message, self.queues[key % len(self.queues)])

    async def dequeue(self, name: str) -> Json:
        """A channel has one request at a time. Those that still wait have certainly taken no message."""
        async with self.channel(is_consumer=True) as channel:
            queue = await channel.get_queue(name, ensure=False)
            message = await queue.get(fail=False, timeout=None)
            if not message:
                return None
            await message.ack()
            return json.loads(message.body)[1]

    async def read_stream(self, channel: AbstractChannel, key: int) -> Json:
        """Reads the replica on the channel's node. A stream does not tell its end, so this appends a marker."""
        marker, values = uuid.uuid4().hex, list[int]()
        await self.publish(channel, key, marker)
        await channel.set_qos(STREAM_PREFETCH)
        stream = await channel.get_queue(self.queues[0], ensure=False)
        messages: asyncio.Queue[Json] = asyncio.Queue()

        async def receive(message: Json) -> None:
            messages.put_nowait(json.loads(message.body))
            await message.ack()

        consumer = await stream.consume(receive, arguments={"x-stream-offset": "first"})
        while (found := await messages.get()) != [key, marker]:
            if found[0] == key and isinstance(found[1], int):
                values.append(found[1])
        await stream.cancel(consumer)
        return {"values": values}

    async def replica(self, node: str, call: Json) -> Json:
        async with self.channel_at(node) as channel:
            return await self.read_stream(channel, call["key"])

    async def management(self, node: str, path: str) -> Json:
        host, port = self.address(node, "management")
        name = host if node in self.named_hosts else node
        tls: Json = {"ssl": self.context, "server_hostname": name} if self.has_management_tls else {}
        reader, writer = await asyncio.open_connection(host, port, **tls)
        with contextlib.closing(writer):
            login = base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
            headers = f"Host: {name}\r\nAuthorization: Basic {login}"
            request = f"GET /api/{path}?disable_stats=true HTTP/1.0\r\n{headers}\r\n\r\n"
            writer.write(request.encode())
            head, _, body = (await reader.read()).decode().partition("\r\n\r\n")
        if head.split()[1:2] != ["200"]:
            raise Failed(f"the management API of {node} refused /api/{path}: {body}")
        return json.loads(body)

    async def learn_name(self, node: str) -> None:
        if node not in self.names.values():
            self.names[(await self.management(node, "overview"))["node"]] = node

    async def queue_state(self, node: str) -> Json:
        await self.learn_name(node)
        name = self.setting("WATCHED_QUEUE", self.queues[0])
        return await self.management(node, f"queues/{quote(self.vhost, safe='')}/{quote(name, safe='')}")

    async def leader(self) -> Json:
        """Returns the node of the first queue, according to most nodes."""
        if len(self.nodes) == 1:
            return self.nodes[0]
        leaders = [state.get("leader") or state["node"] for state in (await self.ask_all(self.queue_state)).values()]
        return self.names.get(statistics.mode(leaders)) if leaders else None

    async def standing(self, node: str) -> Json:
        if not self.has_management:
            return {"unknown": "the target has no port `management`"}
        states = await self.ask_all(self.queue_state)
        if node not in states:
            try:
                await asyncio.wait_for(self.management(node, "whoami"), 0.7)
            except (OSError, Failed):
                return {"absent": "does not answer"}
            return {"behind": "does not report its queue, as when it waits for a silent peer"}
        for other, state in states.items():
            if node not in map(self.names.get, state.get("online", self.names)):
                return {"behind": f"its replica is offline according to {other}"}
        # After a long partition, the queues may work again while the nodes remain separate clusters.
        for other in await self.management(node, "nodes"):
            if self.names.get(other["name"]) in states and not other["running"]:
                return {"behind": f"is no longer in one cluster with {other['name']}"}
        return "full"


asyncio.run(serve(RabbitMQ))
