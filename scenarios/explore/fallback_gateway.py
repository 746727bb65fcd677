"""A gateway with a defect: fallback_gateway.py LISTEN DATABASE SPOOL, each as HOST:PORT."""

import json
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

STORES = sys.argv[2:]


def split(address: str) -> tuple[str, int]:
    """Returns the host and the port."""
    host, port = address.rsplit(":", 1)
    return host, int(port)


def ask(store: str, command: str) -> list[str] | None:
    """Returns the texts in the answer of Redis, or None after an error."""
    try:
        with socket.create_connection(split(store), timeout=0.3) as connection:
            connection.sendall(f"{command}\r\nQUIT\r\n".encode())
            lines = connection.makefile().read().split()
    except OSError:
        return None
    is_complete = len(lines) > 1 and lines[0][0] in ":*" and lines[-1] == "+OK"
    return [line for line in lines if line[0].isalpha()] if is_complete else None


class Handler(BaseHTTPRequestHandler):
    """POST /ROOM/TEXT stores a message, and GET /ROOM lists them."""

    def answer(self, status: int, texts: list[str]) -> None:
        """Sends a list as JSON."""
        body = json.dumps(texts).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        """Writes to the first store that answers."""
        _, room, text = self.path.split("/")
        for store in STORES:
            if ask(store, f"SADD {room} {text}") is not None:
                break
        self.answer(200, [])  # the defect: it also does so if no store has answered

    def do_GET(self) -> None:
        """Reads from both stores."""
        lists = [ask(store, f"SMEMBERS {self.path[1:]}") for store in STORES]
        texts = {text for texts in lists for text in texts or []}
        self.answer(503 if None in lists else 200, sorted(texts))

    def log_message(self, *_: object) -> None:
        """Logs nothing."""


ThreadingHTTPServer(split(sys.argv[1]), Handler).serve_forever()
