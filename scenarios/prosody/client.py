"""A client for direct messages over XMPP, with slixmpp. User 3 is u3@chat.test, and each device is a resource."""

import asyncio
import secrets
import ssl
from typing import Any

from firedrill_exec import Client, Failed, Message, Subscription, serve
from slixmpp import JID, ClientXMPP
from slixmpp.exceptions import IqError

DOMAIN = "chat.test"
# Otherwise each connection loads all certificates of the machine, and blocks the others meanwhile.
TLS = ssl.create_default_context()


class Xmpp(Client):
    async def start(self) -> None:
        self.senders: dict[int, Any] = {}

    async def prepare(self) -> None:
        """Registers the users (XEP-0077)."""
        for user in range(self.users or 0):
            reader, writer = await asyncio.open_connection(*self.address())
            writer.write(
                f"<stream:stream to='{DOMAIN}' version='1.0' xmlns='jabber:client' "
                "xmlns:stream='http://etherx.jabber.org/streams'><iq type='set' id='1'><query "
                f"xmlns='jabber:iq:register'><username>u{user}</username><password>{self.run}</password></query></iq>"
                "</stream:stream>".encode()
            )
            answer = await reader.read()
            writer.close()
            if b"type='result'" not in answer and b"conflict" not in answer:
                raise Failed(f"cannot register u{user}: {answer[-200:]!r}")

    async def log_in(self, user: int | None, resource: str, node: str | int | None) -> Any:
        options = {"feature_mechanisms": {"unencrypted_plain": True, "use_mech": "PLAIN"}}
        xmpp: Any = ClientXMPP(f"u{user}@{DOMAIN}/{resource}", self.run, plugin_config=options, ssl_context=TLS)
        xmpp.enable_direct_tls = xmpp.enable_starttls = False
        xmpp.enable_plaintext = True
        xmpp.register_plugin("xep_0199")
        events: asyncio.Queue[str] = asyncio.Queue()
        for name in ["session_start", "connection_failed", "failed_all_auth", "disconnected"]:
            xmpp.add_event_handler(name, lambda _, name=name: events.put_nowait(name))
        xmpp.connect(*self.address(node))
        try:
            if (event := await events.get()) != "session_start":
                raise Failed(f"cannot log in: {event}")
        except BaseException:
            xmpp.cancel_connection_attempt()
            xmpp.abort()
            raise
        return xmpp

    async def send_message(self, message: Message) -> None:
        xmpp = self.senders.pop(message.publisher, None)
        if xmpp is None or not xmpp.is_connected():
            xmpp = await self.log_in(message.user, secrets.token_hex(4), message.publisher)
        xmpp.send_message(mto=JID(f"u{message.key}@{DOMAIN}"), mbody=message.value, mtype="chat")
        try:
            # The server handles stanzas in order. So when it answers this ping, an app shows the message as sent.
            await xmpp.plugin["xep_0199"].send_ping(JID(DOMAIN))
        except (IqError, asyncio.CancelledError):
            xmpp.abort()
            raise
        self.senders[message.publisher] = xmpp

    async def listen(self, subscription: Subscription) -> None:
        xmpp = await self.log_in(subscription.user, f"device{subscription.device}", subscription.node)
        xmpp.add_event_handler("message", lambda stanza: subscription.message(stanza["body"]))
        # Messages reach a device only after its presence, which the server sends back to it.
        xmpp.add_event_handler(
            "presence_available", lambda stanza: subscription.subscribed() if stanza["from"] == xmpp.boundjid else None
        )
        closed = xmpp.disconnected
        xmpp.send_presence()
        try:
            await asyncio.shield(closed)
        finally:
            await xmpp.disconnect()


asyncio.run(serve(Xmpp))
