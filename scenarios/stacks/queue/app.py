"""An API that queues notes in Redis. Run as a script, it is the worker that moves them into PostgreSQL."""

import json
import os
import signal
import threading
import uuid
from contextlib import closing

import psycopg2
import redis
from flask import Flask, abort, request

api = Flask(__name__)
queue = redis.Redis.from_url(os.environ["REDIS_URL"], socket_connect_timeout=2, socket_timeout=2)


def connect() -> psycopg2.extensions.connection:
    return psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2, keepalives_idle=2, keepalives_interval=1,
                            tcp_user_timeout=3000, options="-c statement_timeout=3s")


@api.post("/rooms/<room>/notes")
def add_note(room: str) -> tuple[str, int]:
    text = request.get_json().get("text")
    # A character that PostgreSQL rejects, such as NUL, would block the queue.
    if not isinstance(text, str) or not (room + text).isprintable():
        abort(400)
    queue.rpush("notes", json.dumps([str(uuid.uuid4()), room, text]))
    return "", 202


@api.get("/rooms/<room>/notes")
def list_notes(room: str) -> dict[str, list[dict[str, str]]]:
    with closing(connect()) as db, db.cursor() as cursor:
        cursor.execute("select text from notes where room = %s", [room])
        return {"notes": [{"text": text} for (text,) in cursor]}


@api.get("/health")
def report_health() -> str:
    return "ok"


def store_batch() -> None:
    """Stores the queued notes. Each stays in Redis until its commit, so the next batch repeats a failed one."""
    for _ in range(queue.llen("notes")):
        queue.lmove("notes", "processing", "LEFT", "RIGHT")
    batch = queue.lrange("processing", 0, -1)
    if not batch:
        return
    with closing(connect()) as db, db.cursor() as cursor:
        cursor.executemany("insert into notes values (%s, %s, %s) on conflict do nothing", map(json.loads, batch))
        db.commit()
    for note in batch:
        queue.execute_command("LREM", "processing", 1, note)  # type: ignore[no-untyped-call]


if __name__ == "__main__":
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.wait(2):
        try:
            store_batch()
        except (redis.RedisError, psycopg2.Error) as error:
            api.logger.warning("batch failed, retrying in 2 s: %s", error)
