"""A client for Kafka, with the models `log` and `set`. It has one topic, and each key is in one partition.

Its settings are variables: see docs/kafka-mongodb-rabbitmq.md. An argument is the default of KAFKA_ACKS.
"""

import asyncio
import contextlib
import json
import statistics
import sys
from collections.abc import AsyncIterator, Iterable

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition, errors
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.conn import AIOKafkaConnection, create_conn
from aiokafka.protocol.admin import DescribeConfigsRequest
from aiokafka.protocol.fetch import FetchRequest
from aiokafka.protocol.metadata import MetadataRequest
from aiokafka.record.memory_records import MemoryRecords
from firedrill_exec import Failed, Json, serve
from firedrill_exec.cluster import ClusterClient

PORT = 9092
BROKER_RESOURCE = 4
FETCH_BYTES = 2**24
ADMIN_TIMEOUT_MS = 20_000
RACK = "firedrill"  # a follower of Redpanda answers only a client that names one


def check(code: int, message: str | None = None) -> None:
    """Raises the error of a response."""
    if code:
        raise errors.for_code(code)(message or "")


def to_reply(call: Json, records: Iterable[Json]) -> Json:
    own = (one for one in records if int(one.key) == call["key"] and one.offset >= call.get("from", 0))
    return {"messages" if call["f"] == "read-log" else "values": [json.loads(one.value) for one in own]}


class Kafka(ClusterClient):
    prefix = "KAFKA_"

    async def start(self) -> None:
        self.require_model("log", "set")
        self.acks = self.setting("ACKS", "".join(sys.argv[1:2]) or "all", ("0", "1", "all"))
        if self.acks == "0" and self.model == "log":
            sys.exit("error: with KAFKA_ACKS 0, a write gets no offset; use the model `set`")
        self.is_idempotent = self.is_on("IDEMPOTENCE", False)
        if self.is_idempotent and self.acks != "all":
            sys.exit("error: KAFKA_IDEMPOTENCE needs KAFKA_ACKS all")
        self.replication = self.number("REPLICATION", min(len(self.nodes), 3))
        self.min_insync = self.number("MIN_INSYNC_REPLICAS", 0)
        self.watched_topic = self.setting("WATCHED_TOPIC", self.run)
        tls, user = self.tls(), self.setting("USER")
        self.options = {
            "request_timeout_ms": int(self.timeout * 1500),
            "security_protocol": ("SASL_" if user else "") + ("SSL" if tls else "PLAINTEXT"),
            "ssl_context": tls,
            "sasl_mechanism": self.setting("SASL_MECHANISM", "PLAIN", ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")),
            "sasl_plain_username": user,
            "sasl_plain_password": self.setting("PASSWORD"),
        }
        self.brokers: dict[int, str] = {}
        self.connections: dict[str, AIOKafkaConnection] = {}
        self.node_locks = {node: asyncio.Lock() for node in self.nodes}
        self.partition_locks = [asyncio.Lock() for _ in range(self.keys)]
        self.start_lock, self.is_connected = asyncio.Lock(), False

    async def connect(self) -> None:
        """Starts the producer and the consumers, unless they run."""
        async with self.start_lock:
            if self.is_connected:
                return
            await self.ask_all(self.metadata)
            options = self.options | {"bootstrap_servers": self.servers(self.nodes, PORT), "metadata_max_age_ms": 2000}
            acks = "all" if self.acks == "all" else int(self.acks)
            self.producer = AIOKafkaProducer(acks=acks, enable_idempotence=self.is_idempotent, **options)
            self.consumers = [AIOKafkaConsumer(fetch_max_wait_ms=20, **options) for _ in range(self.keys)]
            await asyncio.gather(*(client.start() for client in [self.producer, *self.consumers]))
            self.is_connected = True

    @contextlib.asynccontextmanager
    async def admin(self) -> AsyncIterator[AIOKafkaAdminClient]:
        options = self.options | {"request_timeout_ms": ADMIN_TIMEOUT_MS}
        admin = AIOKafkaAdminClient(bootstrap_servers=self.servers(self.nodes, PORT), **options)
        try:
            await admin.start()
            yield admin
        finally:
            await admin.close()

    async def prepare(self) -> None:
        for node in self.nodes:
            await self.metadata(node)
            if node not in self.brokers.values():
                raise Failed(f"{node} is not among the brokers that it announces")
        settings = {"min.insync.replicas": str(self.min_insync)} if self.min_insync else {}
        async with self.admin() as admin:
            topic = NewTopic(self.run, self.keys, self.replication, topic_configs=settings)
            _, code, message = (await admin.create_topics([topic])).topic_errors[0]
        if code != errors.TopicAlreadyExistsError.errno:
            check(code, message)
        await self.connect()
        await self.producer.partitions_for(self.run)
        replicas = {broker for one in await self.partitions(self.nodes[0]) for broker in one["replicas"]}
        self.members = [node for broker, node in self.brokers.items() if broker in replicas]

    async def cleanup(self) -> None:
        async with self.admin() as admin:
            _, code = (await admin.delete_topics([self.run])).topic_error_codes[0]
        if code != errors.UnknownTopicOrPartitionError.errno:
            check(code)

    async def call(self, call: Json) -> Json:
        await self.connect()
        number = call["key"] % self.keys
        if call["f"] in ("append", "insert"):
            value = json.dumps(call.get("message", call.get("element"))).encode()
            sent = await self.producer.send_and_wait(self.run, value, b"%d" % call["key"], number)
            return {"offset": sent.offset} if call["f"] == "append" else "done"
        partition, consumer, first = TopicPartition(self.run, number), self.consumers[number], call.get("from", 0)
        async with self.partition_locks[number]:
            if not consumer.assignment():
                consumer.assign([partition])
            end = (await consumer.end_offsets([partition]))[partition]
            consumer.seek(partition, min(first, end))
            return to_reply(call, [await consumer.getone() for _ in range(first, end)])

    async def ask(self, node: str, request: Json) -> Json:
        """Sends a request to one broker, on a connection that the load does not use."""
        async with self.node_locks[node]:
            connection = self.connections.pop(node, None)
            if not connection or not connection.connected():
                connection = await create_conn(*self.server(node, PORT), **self.options)
            try:
                response = await connection.send(request)
            except BaseException:
                connection.close()
                raise
            self.connections[node] = connection
            return response

    async def metadata(self, node: str) -> Json:
        """Returns a node's view of the cluster, and learns which broker that node is."""
        request = MetadataRequest([self.watched_topic], allow_auto_topic_creation=False)
        view = (await self.ask(node, request)).to_object()
        for broker in view["brokers"]:
            number, address = broker["node_id"], (broker["host"], broker["port"])
            known = self.brokers.get(number) or self.node_at(*address)
            if known or len(view["brokers"]) == len(self.nodes) == 1 or await self.is_broker(node, number):
                self.brokers[number] = self.announced[address] = known or node
        return view

    async def is_broker(self, node: str, number: int) -> bool:
        """A broker describes only its own settings."""
        response = await self.ask(node, DescribeConfigsRequest([(BROKER_RESOURCE, str(number), ["broker.id"])]))
        code = response.resources[0][0]
        if code != errors.InvalidRequestError.errno:
            check(code, f"cannot ask {node} for its number")
        return not code

    async def partitions(self, node: str) -> Json:
        topic = (await self.metadata(node))["topics"][0]
        check(topic["error_code"], self.watched_topic)
        return sorted(topic["partitions"], key=lambda one: one["partition"])

    async def leader(self) -> Json:
        """Returns the first partition's leader according to most brokers. One that is cut off names an old leader."""
        leaders = [view[0]["leader"] for view in (await self.ask_all(self.partitions)).values()]
        return self.brokers.get(statistics.mode(leaders)) if leaders else None

    async def standing(self, node: str) -> Json:
        views = await self.ask_all(self.partitions)
        if node not in views:
            return {"absent": "does not answer"}
        for partition in (one for view in views.values() for one in view):
            if node in map(self.brokers.get, set(partition["replicas"]) - set(partition["isr"])):
                return {"behind": f"not an in-sync replica of partition {partition['partition']}"}
        return "full"

    async def replica(self, node: str, call: Json) -> Json:
        number, offset, records = call["key"] % self.keys, call.get("from", 0), list[Json]()
        holders = self.producer.client.cluster._partitions[self.run][number].replicas
        if node not in map(self.brokers.get, holders):
            return await self.call(call)  # it has no copy that could differ
        while True:
            request = FetchRequest(0, 0, FETCH_BYTES, 0, [(self.run, [(number, offset, FETCH_BYTES)])], RACK)
            _, partitions = (await self.ask(node, request)).topics[0]
            _, code, end, *_, data = partitions[0]
            check(code)
            batches = MemoryRecords(data)
            while batches.has_next():
                batch = batches.next_batch()
                records.extend(batch)
                offset = batch.next_offset
            if offset >= end:
                return to_reply(call, records)


asyncio.run(serve(Kafka))
