"""A chat server to drill until yours takes its place: server.py HOST PORT FOLDER. It has one line for each command.

SEND KEY TEXT      stores a message, and answers OK
LISTEN KEY NUMBER  answers OK, and then sends the messages after that number, as NUMBER TEXT
"""

import asyncio
import sys
from pathlib import Path

host, port, folder = sys.argv[1:]
listeners: dict[asyncio.StreamWriter, str] = {}


async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        async for line in reader:
            command, key, argument = line.decode().split(maxsplit=2)
            file = Path(folder, f"{int(key)}.log")
            stored = file.read_text().splitlines(keepends=True) if file.exists() else []
            if command == "SEND":
                entry = f"{len(stored) + 1} {argument}"
                with file.open("a") as log:
                    log.write(entry)
                for listener in (one for one, other in listeners.items() if other == key):
                    listener.write(entry.encode())
                writer.write(b"OK\n")
            else:
                writer.write("".join(["OK\n", *stored[int(argument) :]]).encode())
                listeners[writer] = key
    except ConnectionError:
        pass
    finally:
        listeners.pop(writer, None)
        writer.close()


async def main() -> None:
    await (await asyncio.start_server(handle, host, int(port))).serve_forever()


asyncio.run(main())
