#!/usr/bin/python3
"""A small chat API that stores its messages in PostgreSQL.

    api.py HOST:PORT DATABASE-HOST:PORT,...

POST /rooms/ROOM/messages   stores {"text": "..."}, and answers 201 after the commit
GET  /rooms/ROOM/messages   answers {"messages": [{"id": 1, "text": "..."}]}
GET  /health                answers 200

With DATABASE_FILE, the addresses in that file replace those of the argument, for each new connection.
With FORMAT=2, it is a second version. That stores each text in an envelope, which the first version cannot read.
With DRAIN_SECONDS, it fails its health check for that long after SIGTERM, and ends only then.
services.py describes its calls to other services.
"""

import contextlib
import json
import os
import re
import signal
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import psycopg2
import services

SCHEMA = """
    SELECT pg_advisory_xact_lock(1);
    CREATE TABLE IF NOT EXISTS messages (id bigserial, room text, text text, PRIMARY KEY (room, id))
"""
INSERT = "INSERT INTO messages (room, text) VALUES (%s, %s) RETURNING id"
SELECT = "SELECT id, text FROM messages WHERE room = %s ORDER BY id"
ENVELOPE = "v2:"
HAS_ENVELOPES = os.environ.get("FORMAT") == "2"
draining = threading.Event()


class Database:
    """A pool of connections to the server that accepts writes."""

    def __init__(self, addresses: str) -> None:
        self.addresses = addresses
        self.idle: list[psycopg2.extensions.connection] = []
        self.slots = threading.Semaphore(10)
        self.retry_at = 0.0

    def url(self) -> str:
        with contextlib.suppress(KeyError, FileNotFoundError), open(os.environ["DATABASE_FILE"]) as file:
            self.addresses = file.read().strip()
        # The timeouts end the wait for a server that is dead or cut off.
        return (
            f"postgresql://chat@{self.addresses}/chat"
            "?target_session_attrs=read-write&connect_timeout=2&tcp_user_timeout=2000"
            "&keepalives_idle=1&keepalives_interval=1"
        )

    def connection(self) -> psycopg2.extensions.connection:
        try:
            return self.idle.pop()
        except IndexError:
            return self.connect()

    def connect(self) -> psycopg2.extensions.connection:
        # Without a pause, the attempts of all requests would slow down the standbys during a failover.
        if time.monotonic() < self.retry_at:
            raise psycopg2.OperationalError("no server accepted writes just now")
        try:
            connection = psycopg2.connect(self.url())
        except psycopg2.Error:
            self.retry_at = time.monotonic() + 0.5
            raise
        connection.autocommit = True
        return connection

    def query(self, statement: str, *values: str) -> list[tuple[Any, ...]]:
        """Commits a statement. Never repeats it, because a commit may succeed without an answer."""
        if not self.slots.acquire(timeout=0.25):
            raise psycopg2.OperationalError("all connections are busy")
        try:
            connection = self.connection()
            with connection.cursor() as cursor:
                cursor.execute(statement, values)
                rows = cursor.fetchall() if cursor.description else []
            self.idle.append(connection)
            return rows
        except psycopg2.Error:
            self.idle.clear()  # they lead to the same server
            raise
        finally:
            self.slots.release()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    database: Database

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # the client has given up
            super().handle()

    def do_GET(self) -> None:
        self.answer()

    def do_POST(self) -> None:
        self.answer()

    def answer(self) -> None:
        try:
            status, result = self.route()
        except (ValueError, KeyError, TypeError):
            status, result = 400, {"error": 'expected {"text": "..."}'}
        except psycopg2.Error:
            status, result = 503, {"error": "the database is not available"}
        body = json.dumps(result).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def route(self) -> tuple[int, object]:
        body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
        if self.path == "/health":
            return 503 if draining.is_set() else 200, {}
        room = re.fullmatch("/rooms/([^/]+)/messages", self.path)
        if not room:
            return 404, {"error": "not found"}
        if self.command == "POST":
            text = str(json.loads(body)["text"])
            services.look_up_profile()
            rows = self.database.query(INSERT, room[1], ENVELOPE + text if HAS_ENVELOPES else text)
            services.notify(text)
            return 201, {"id": rows[0][0]}
        rows = self.database.query(SELECT, room[1])
        if not HAS_ENVELOPES and any(text.startswith(ENVELOPE) for _, text in rows):
            return 500, {"error": "unknown format of a message"}
        return 200, {"messages": [{"id": number, "text": text.removeprefix(ENVELOPE)} for number, text in rows]}

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass


def drain(*_: object) -> None:
    draining.set()
    threading.Timer(float(os.environ["DRAIN_SECONDS"]), os._exit, [0]).start()


def main(listen: str, databases: str) -> None:
    Handler.database = Database(databases)
    while True:
        try:
            Handler.database.query(SCHEMA)
            break
        except psycopg2.Error as error:
            print("waiting for the database:", error, file=sys.stderr)
            time.sleep(1)
    if "DRAIN_SECONDS" in os.environ:
        signal.signal(signal.SIGTERM, drain)
    host, port = listen.rsplit(":", 1)
    ThreadingHTTPServer.request_queue_size = 1000
    ThreadingHTTPServer((host, int(port)), Handler).serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
