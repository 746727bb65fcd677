"""A firedrill client for the model `messages`. Replace its sockets with the library that your apps use."""

import asyncio
from contextlib import closing

from firedrill_exec import Client, Failed, Message, Subscription, serve


class Chat(Client):
    async def send_message(self, message: Message) -> None:
        """Returns when the server has acknowledged the message. Raise Failed only if it can never arrive."""
        try:
            reader, writer = await asyncio.open_connection(*self.address(message.publisher))
        except OSError as error:
            raise Failed(error) from error
        with closing(writer):
            writer.write(f"SEND {message.key} {message.value}\n".encode())
            if await reader.readline() != b"OK\n":
                raise ConnectionError("no acknowledgement")

    async def listen(self, subscription: Subscription) -> None:
        """Returns when the connection ends, and firedrill calls it again. If your library reconnects by itself, keep
        waiting, and report its states with subscription.disconnected, connecting and subscribed."""
        reader, writer = await asyncio.open_connection(*self.address(subscription.node))
        with closing(writer):
            writer.write(f"LISTEN {subscription.key} {subscription.cursor or 0}\n".encode())
            async for line in reader:
                if line == b"OK\n":
                    subscription.subscribed(subscription.node)
                elif line.endswith(b"\n"):
                    number, text = line.decode().split()
                    subscription.message(text, cursor=int(number))


asyncio.run(serve(Chat))
