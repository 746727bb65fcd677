"""A shop and its payment service: services.py shop ADDRESS PAYMENTS_ADDRESS, or services.py payments ADDRESS.

The shop repeats a charge that gets no answer. With DEFECT=new-key, each attempt has an idempotency key of its own.
Both keep their data in memory, and list it at GET /.
"""

import json
import os
import sys
import time
import urllib.request
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

role, address = sys.argv[1:3]
direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# The shop has the state of each order, and the payment service the order of each idempotency key.
rows: dict[str, str] = {}


def charge(order: str) -> None:
    while True:
        key = str(uuid.uuid4()) if os.environ.get("DEFECT") == "new-key" else order
        try:
            direct.open(f"http://{sys.argv[3]}/", json.dumps({"key": key, "order": order}).encode(), timeout=1).close()
            return
        except OSError as error:
            print(f"warning: charge of order {order} failed, trying again: {error}", flush=True)
            time.sleep(0.2)


class Handler(BaseHTTPRequestHandler):
    def answer(self, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        self.answer(dict(rows))

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if role == "shop":
            rows[request["order"]] = "open"
            charge(request["order"])
            rows[request["order"]] = "paid"
        else:
            rows[request["key"]] = request["order"]
        self.answer({})

    def log_message(self, format: str, *args: object) -> None:
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 512


host, port = address.rsplit(":", 1)
Server((host, int(port)), Handler).serve_forever()
