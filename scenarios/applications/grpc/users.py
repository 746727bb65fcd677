"""A gRPC server with one call and one stream.

    users.py HOST:PORT

DEFECT=abrupt-stop: SIGTERM ends the process before it has answered its calls.
"""

import os
import signal
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc


def get_user(name: bytes, _context: grpc.ServicerContext) -> bytes:
    time.sleep(0.2)  # the application's work
    return name


def watch_users(_request: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
    while context.is_active():
        yield b"unchanged"
        time.sleep(1)


methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
    "Get": grpc.unary_unary_rpc_method_handler(get_user),
    "Watch": grpc.unary_stream_rpc_method_handler(watch_users),
}
server = grpc.server(ThreadPoolExecutor(64), [grpc.method_handlers_generic_handler("Users", methods)])
server.add_insecure_port(sys.argv[1])
server.start()
if os.environ.get("DEFECT") != "abrupt-stop":
    signal.signal(signal.SIGTERM, lambda *_: server.stop(grace=3))
server.wait_for_termination()
