#!/usr/bin/python3
"""Stands in for a user service, a push provider or an SMS provider.

    provider.py HOST:PORT [FILE-WITH-KEY-AND-CERTIFICATE]

It answers each request with 200. It prints the body of each POST, unless it has seen its `Idempotency-Key` before.
"""

import contextlib
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

keys: set[str] = set()
lock = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(OSError):  # the caller has given up
            super().handle()

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def do_POST(self) -> None:
        body, key = self.rfile.read(int(self.headers["Content-Length"])), self.headers["Idempotency-Key"]
        with lock:
            if key not in keys:
                print("delivered", body.decode(), flush=True)
            if key:
                keys.add(key)
        self.do_GET()

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass


def main(listen: str, certificate: str = "") -> None:
    host, port = listen.rsplit(":", 1)
    ThreadingHTTPServer.request_queue_size = 1000
    server = ThreadingHTTPServer((host, int(port)), Handler)
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
