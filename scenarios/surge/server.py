#!/usr/bin/env python3
"""A web server that answers one request at a time, each in 20 ms, also if its client has given up.

Usage: server.py HOST PORT LIMIT. It refuses requests while LIMIT are waiting; with 0, its queue has no limit.
"""

import asyncio
import contextlib
import sys

SERVICE_TIME = 0.02


async def serve(host: str, port: int, limit: int) -> None:
    loop = asyncio.get_running_loop()
    busy_until = 0.0

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal busy_until
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while await reader.readuntil(b"\r\n\r\n"):
                wait = max(busy_until - loop.time(), 0)
                status = b"503 Full"
                if limit == 0 or wait < limit * SERVICE_TIME:
                    busy_until, status = loop.time() + wait + SERVICE_TIME, b"200 OK"
                    await asyncio.sleep(wait + SERVICE_TIME)
                writer.write(b"HTTP/1.1 " + status + b"\r\nContent-Length: 0\r\n\r\n")

    await (await asyncio.start_server(answer, host, port, backlog=1024)).serve_forever()


asyncio.run(serve(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
