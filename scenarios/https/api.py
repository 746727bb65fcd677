#!/usr/bin/python3
"""A chat API that keeps its messages in memory, and sends one push notification for each over HTTPS.

    api.py HOST:PORT URL-OF-THE-PROVIDER

It verifies the provider as usual, and knows nothing of firedrill. DEFECT switches on one of: no-wait,
no-idempotency-key.
"""

import json
import os
import ssl
import sys
import threading
import time
import urllib.error
import urllib.request
import uuid
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

DEFECT = os.environ.get("DEFECT", "")
ATTEMPTS = 20
PAUSE_SECONDS = 0.5

messages: list[str] = []
# One opener reads the authorities only once.
opener = urllib.request.build_opener(urllib.request.HTTPSHandler(context=ssl.create_default_context()))


def push(text: str) -> None:
    headers = {} if DEFECT == "no-idempotency-key" else {"Idempotency-Key": str(uuid.uuid4())}
    request = urllib.request.Request(sys.argv[2], json.dumps({"text": text}).encode(), headers)
    for _ in range(ATTEMPTS):
        pause = PAUSE_SECONDS
        try:
            with opener.open(request, timeout=2) as answer:
                answer.read()
                return
        except urllib.error.HTTPError as error:
            with error:
                if DEFECT != "no-wait":
                    pause = float(error.headers.get("Retry-After", pause))
        except (OSError, HTTPException) as error:
            print("push:", error, flush=True)
        time.sleep(pause)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self, content: object) -> None:
        body = json.dumps(content).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        self.answer(messages)

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        messages.append(text)
        threading.Thread(target=push, args=[text], daemon=True).start()
        self.answer({})

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass


if __name__ == "__main__":
    host, port = sys.argv[1].rsplit(":", 1)
    ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
