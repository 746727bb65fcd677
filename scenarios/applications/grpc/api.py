"""An HTTP API that calls its gRPC servers in turn, and keeps a few streams open.

    api.py HOST:PORT SERVER,SERVER
"""

import contextlib
import json
import sys
import threading
import time

import grpc
from flask import Flask

# A Python server that begins to stop answers CANCELLED to the calls that are on their way to it.
retry = {
    "retryableStatusCodes": ["CANCELLED"],
    "maxAttempts": 3,
    "initialBackoff": "0.05s",
    "maxBackoff": "0.05s",
    "backoffMultiplier": 1,
}
config = {"methodConfig": [{"name": [{"service": "Users", "method": "Get"}], "retryPolicy": retry}]}
options = [
    ("grpc.lb_policy_name", "round_robin"),
    ("grpc.default_authority", "users"),
    ("grpc.service_config", json.dumps(config)),
]
channel = grpc.insecure_channel(f"ipv4:{sys.argv[2]}", options)
get: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary("/Users/Get")
watch: grpc.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream("/Users/Watch")
app = Flask(__name__)


@app.get("/")
def show_user() -> bytes:
    return get(b"user", timeout=2)


def watch_users() -> None:
    while True:
        time.sleep(3)
        with contextlib.suppress(grpc.RpcError):
            list(watch(b""))


for _ in range(4):
    threading.Thread(target=watch_users, daemon=True).start()
grpc.channel_ready_future(channel).result()
host, port = sys.argv[1].split(":")
app.run(host, int(port))
