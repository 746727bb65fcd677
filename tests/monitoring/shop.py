"""A service with Prometheus metrics, and its users, who log each status as an independent observer.

Requests fail while the file `broken` exists. With the file `crashes`, the service exits instead.
"""

import http.server
import os
import sys
import threading
import time
import urllib.error
import urllib.request

port = int(sys.argv[1])
counts = {200: 0, 500: 0}


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status, body = 200, ""
        if os.path.exists("broken") and os.path.exists("crashes"):
            os._exit(1)
        if self.path == "/metrics":
            body = "".join(f'requests_total{{code="{code}"}} {count}\n' for code, count in counts.items())
        else:
            status = 500 if os.path.exists("broken") else 200
            counts[status] += 1
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Shop)
threading.Thread(target=server.serve_forever, daemon=True).start()
while True:
    try:
        print(urllib.request.urlopen(f"http://127.0.0.1:{port}/").status, flush=True)
    except urllib.error.HTTPError as error:
        print(error.code, flush=True)
    time.sleep(0.1)
