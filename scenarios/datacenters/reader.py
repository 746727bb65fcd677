#!/usr/bin/python3
"""reader.py URL: answers each GET at port 8080 with a query, over a pool of 10 connections to PostgreSQL.

After an error, it connects again, and the driver takes the first server of the URL that answers.
"""

import contextlib
import queue
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

pool: queue.Queue[psycopg2.extensions.connection | None] = queue.Queue()


def query() -> None:
    connection = pool.get(timeout=0.25)
    try:
        if connection is None or connection.closed:
            connection = psycopg2.connect(sys.argv[1])
            connection.autocommit = True
        connection.cursor().execute("SELECT 1")
    finally:
        pool.put(connection)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        try:
            query()
            status = 200
        except (psycopg2.Error, queue.Empty):
            status = 503
        with contextlib.suppress(ConnectionError):  # the client has given up
            self.send_response_only(status)
            self.end_headers()


for _ in range(10):
    pool.put(None)
ThreadingHTTPServer.request_queue_size = 1000
ThreadingHTTPServer(("", 8080), Handler).serve_forever()
