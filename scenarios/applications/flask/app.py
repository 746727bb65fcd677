"""Lists of notes, with Flask, redis-py and Sentinel.

    app.py HOST:PORT SENTINEL,SENTINEL,...

RETRIES is how often redis-py repeats a command after an error of the connection or a timeout.
"""

import os
import sys

from flask import Flask, Response, jsonify, request
from redis.backoff import ConstantBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel


def parse_address(text: str) -> tuple[str, int]:
    host, port = text.split(":")
    return host, int(port)


sentinels = [parse_address(text) for text in sys.argv[2].split(",")]
retry = Retry(ConstantBackoff(0.5), int(os.environ["RETRIES"]))
sentinel = Sentinel(sentinels, socket_timeout=0.5)
primary = sentinel.master_for("notes", retry=retry, decode_responses=True)
app = Flask(__name__)


@app.post("/lists/<name>")
def add_note(name: str) -> Response:
    return jsonify(length=primary.rpush(name, request.get_json()["text"]))


@app.get("/lists/<name>")
def list_notes(name: str) -> Response:
    return jsonify(primary.lrange(name, 0, -1))


app.run(*parse_address(sys.argv[1]))
