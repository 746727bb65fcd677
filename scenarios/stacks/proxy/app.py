"""A stateless API that names the replica that answers."""

import socket

from flask import Flask

api = Flask(__name__)


@api.get("/")
def greet() -> dict[str, str]:
    return {"message": "hello", "replica": socket.gethostname()}


@api.get("/health")
def report_health() -> str:
    return "ok"
