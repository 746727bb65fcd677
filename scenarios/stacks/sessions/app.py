"""An API with a login and bearer tokens. The only account is `demo`, with the password `demo-password`."""

import os
import secrets

import redis
from flask import Flask, abort, request

IN_MEMORY = os.environ.get("DEFECT") == "sessions-in-memory"
SESSION_SECONDS = 24 * 60 * 60

api = Flask(__name__)
store = redis.Redis.from_url(os.environ["REDIS_URL"], socket_connect_timeout=1, socket_timeout=1, decode_responses=True)
local_sessions: dict[str, str] = {}


@api.before_request
def count_request() -> None:
    """Counts the users' requests. A failure of the counter does not fail the request."""
    if request.path == "/health":
        return
    try:
        store.incr("requests")
    except redis.RedisError as error:
        api.logger.warning("request not counted: %s", error)


@api.post("/login")
def log_in() -> dict[str, str]:
    credentials = request.get_json()
    if credentials.get("user") != "demo" or credentials.get("password") != "demo-password":
        abort(401)
    token = secrets.token_urlsafe()
    if IN_MEMORY:
        local_sessions[token] = credentials["user"]
    else:
        store.set(f"session:{token}", credentials["user"], ex=SESSION_SECONDS)
    return {"token": token}


@api.get("/me")
def show_user() -> dict[str, str]:
    scheme, _, token = request.headers.get("Authorization", "").partition(" ")
    if scheme != "Bearer":
        abort(401)
    user = local_sessions.get(token) if IN_MEMORY else store.get(f"session:{token}")
    if user is None:
        abort(401)
    return {"user": str(user)}


@api.get("/health")
def report_health() -> str:
    return "ok"


@api.errorhandler(redis.RedisError)
def report_outage(error: redis.RedisError) -> tuple[str, int]:
    api.logger.warning("Redis failed: %s", error)
    return "try again later", 503
