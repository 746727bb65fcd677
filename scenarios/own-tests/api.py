"""Stores contacts: PUT /contacts/NUMBER, and GET /contacts for their count."""

import os
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

RETRY_SECONDS = float(os.environ["RETRY_SECONDS"])


def query(statement: str, *values: str) -> str:
    """Repeats a statement while the database is away, so each one must be safe to repeat."""
    deadline = time.monotonic() + RETRY_SECONDS
    while True:
        try:
            with closing(psycopg2.connect(host="db", connect_timeout=2)) as db, db, db.cursor() as cursor:
                cursor.execute(statement, values)
                return str(cursor.fetchall()[0][0]) if cursor.description else ""
        except (psycopg2.OperationalError, psycopg2.InterfaceError):
            if time.monotonic() >= deadline:
                raise
            time.sleep(0.2)


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        self.answer("INSERT INTO contacts VALUES (%s) ON CONFLICT DO NOTHING", self.path.rpartition("/")[2])

    def do_GET(self) -> None:
        self.answer("SELECT count(*) FROM contacts")

    def answer(self, statement: str, *values: str) -> None:
        try:
            body = query(statement, *values)
        except psycopg2.Error as error:
            self.log_error("error: %s", str(error).splitlines()[0])
            self.send_error(503)
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.encode())


query("CREATE TABLE IF NOT EXISTS contacts (number bigint PRIMARY KEY)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
