"""An API that writes notes to PostgreSQL, and reads them from a view in memory that a listener keeps current."""

import os
import select
import threading
import time
from contextlib import closing

import psycopg2
from flask import Flask, abort, request

api = Flask(__name__)
view: dict[int, tuple[str, str]] = {}  # The room and the text of each note, by its ID.
loaded = threading.Event()


def connect() -> psycopg2.extensions.connection:
    """Opens a connection with TCP keepalives, which detect a dead database host in about 3 s."""
    db = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2, keepalives_idle=2, keepalives_interval=1,
                          tcp_user_timeout=3000, options="-c statement_timeout=3s")
    db.autocommit = True
    return db


@api.post("/rooms/<room>/notes")
def add_note(room: str) -> tuple[str, int]:
    if not isinstance(text := request.get_json().get("text"), str):
        abort(400)
    with closing(connect()) as db, db.cursor() as cursor:
        cursor.execute("with note as (insert into notes (room, text) values (%s, %s) returning id) "
                       "select pg_notify('notes', id::text) from note", [room, text])
    return "", 201


@api.get("/rooms/<room>/notes")
def list_notes(room: str) -> dict[str, list[dict[str, str]]]:
    if not loaded.wait(2):
        abort(503)
    return {"notes": [{"text": text} for note_room, text in view.copy().values() if note_room == room]}


@api.get("/health")
def report_health() -> tuple[str, int]:
    return ("ok", 200) if loaded.is_set() else ("loading", 503)


def follow_notes() -> None:
    while True:
        try:
            with closing(connect()) as db, db.cursor() as cursor:
                # Listen before loading, so that no note falls between the two.
                cursor.execute("listen notes")
                cursor.execute("select id, room, text from notes order by id")
                while True:
                    view.update({note_id: (room, text) for note_id, room, text in cursor})
                    loaded.set()
                    while not db.notifies:
                        select.select([db], [], [])
                        db.poll()
                    cursor.execute("select id, room, text from notes where id = %s", [db.notifies.pop(0).payload])
        except psycopg2.Error as error:
            api.logger.warning("listener failed: %s", error)
        if os.environ.get("DEFECT") == "no-relisten":
            return
        time.sleep(1)


threading.Thread(target=follow_notes, daemon=True).start()
