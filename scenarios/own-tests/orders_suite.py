"""A suite for faults-on-request.yaml. Its tests repeat a command for RETRY_SECONDS, and its fixture never does."""

import os
import socket
import time
from collections.abc import Iterator

import pytest

ADDRESS = (os.environ["FIREDRILL_DB_CLIENT_HOST"], int(os.environ["FIREDRILL_DB_CLIENT_PORT"]))
RETRY_SECONDS = float(os.environ.get("RETRY_SECONDS", "30"))


def send(command: str) -> str:
    with socket.create_connection(ADDRESS, timeout=5) as connection:
        connection.sendall(f"{command}\r\n".encode())
        answer = connection.makefile().readline().strip()
    if not answer.startswith(("+", ":")):
        raise ConnectionError(answer or "Redis has closed the connection")
    return answer[1:]


def send_with_retries(command: str) -> str:
    deadline = time.monotonic() + RETRY_SECONDS
    while True:
        try:
            return send(command)
        except OSError:
            if time.monotonic() >= deadline:
                raise
            time.sleep(0.05)


@pytest.fixture(autouse=True)
def empty_database() -> Iterator[None]:
    for _ in range(10):
        send("DEL orders")
        time.sleep(0.03)
    yield
    send("DEL orders")


@pytest.mark.parametrize("shop", range(8))
def test_each_order_is_stored(shop: int) -> None:
    for order in range(30):
        send_with_retries(f"SADD orders {shop}-{order}")
        time.sleep(0.03)
    assert send_with_retries("SCARD orders") == "30"
