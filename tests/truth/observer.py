"""Measures the longest outage of a server, independently of firedrill.

observer.py PROTOCOL HOST:PORT [PAUSE_MS]
observer.py PROTOCOL @FILE [PAUSE_MS]        # waits for a file that contains HOST:PORT

Sends requests until its standard input closes. Then it prints the lower and upper bound of the longest outage, in ms,
as JSON: `least` and `most`, and for a partial outage the time from its start to the last error: `errors_for`. It
shares no code with firedrill and connects to the server directly, not through firedrill's link proxies.
"""
import json
import os
import select
import socket
import struct
import sys
import time


def http(link, at):
    link.sendall(b"GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n" % at)
    return link.recv(64).startswith(b"HTTP/1.1 200") or link.recv(64).startswith(b"HTTP/1.0 200")


def redis(link, _):
    link.sendall(b"SET observer 1\r\n")
    return link.recv(64) == b"+OK\r\n"


def postgres(link, _):
    words = b"user\0postgres\0database\0postgres\0\0"
    link.sendall(struct.pack("!ii", len(words) + 8, 196608) + words)
    said = link.recv(4096)
    while said[:1] == b"R" and b"Z\0\0\0\5" not in said:
        more = link.recv(4096)
        if not more:
            return False
        said += more
    return said[:1] == b"R"


def etcd(link, at):
    body = b'{"key": "b2JzZXJ2ZXI=", "value": "MQ=="}'
    head = b"POST /v3/kv/put HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n"
    link.sendall(head % (at, len(body)) + body)
    return link.recv(64).startswith(b"HTTP/1.1 200")


def amqp(link, _):
    link.sendall(b"AMQP\0\0\x09\x01")
    return link.recv(7)[:1] == b"\1"


def asked(protocol, host, port, at):
    try:
        with socket.create_connection((host, port), timeout=1) as link:
            return protocol(link, at)
    except OSError:
        return False


def main():
    protocol, address = globals()[sys.argv[1]], sys.argv[2]
    pause = float(sys.argv[3]) / 1000 if len(sys.argv) > 3 else 0.01
    print("started", flush=True)
    while address.startswith("@"):
        if os.path.exists(address[1:]):
            with open(address[1:]) as file:
                address = file.read().strip()
        elif select.select([sys.stdin], [], [], 0.01)[0]:
            sys.exit("there was never an address in " + address[1:])
    host, port = address.rsplit(":", 1)
    longest, down, served = (0, 0), None, None
    started_at = failed_at = time.monotonic()
    while not select.select([sys.stdin], [], [], pause)[0]:
        began = time.monotonic()
        ok = asked(protocol, host, int(port), address.encode())
        ended = time.monotonic()
        if ok:
            if down:
                # The server was down at least from the first to the last failed request, and at most from the last
                # success before them to the first one after.
                longest = max(longest, (down[1] - down[0], ended - served))
            down, served = None, began
        elif served is not None:
            failed_at = began
            down = (down[0] if down else ended, began)
    errors_for = failed_at - started_at
    print(json.dumps({"least": max(longest[0], 0) * 1000, "most": longest[1] * 1000, "errors_for": errors_for * 1000}))


main()
