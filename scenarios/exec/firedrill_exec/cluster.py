"""What the clients of replicated systems share: their settings, TLS, and the addresses that servers announce."""

import asyncio
import contextlib
import os
import socket
import ssl
import sys
import tempfile
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from . import Client, Json


class ClusterClient(Client):
    """A client whose library finds the servers as it does in production, and reaches only the nodes of the drill."""

    prefix = ""  # of the variables that have its settings

    def __init__(self, hello: Json) -> None:
        super().__init__(hello)
        self.model: str = hello["model"]
        self.timeout: float = hello["timeout_ms"] / 1000
        self.nodes = sorted(node for node, ports in self.endpoints.items() if "client" in ports or not ports)
        self.named_hosts: list[str] = hello.get("named_hosts", [])
        self.announced: dict[tuple[str, int], str] = {}  # the node of each address that a server calls its own
        self.announced |= {self.address(node): node for node in self.named_hosts}
        self.resolve_nodes()
        resolve, connect = socket.getaddrinfo, socket.socket.connect

        def resolve_announced(host: str, port: Any, *arguments: int, **options: int) -> Any:
            return resolve(self.node_at(host, port) or host, port, *arguments, **options)

        def connect_to_announced(sock: socket.socket, address: Any) -> None:
            node = self.announced.get(address[:2])  # asyncio does not resolve an IP address
            connect(sock, self.address(node) if node else address)

        socket.getaddrinfo = resolve_announced  # type: ignore[assignment]
        socket.socket.connect = connect_to_announced  # type: ignore[assignment,method-assign]

    def server(self, node: str, port: int) -> tuple[str, int]:
        """The host and the port by which a library calls a node. TLS checks this host. `port` is the usual one."""
        return self.address(node) if node in self.named_hosts else (node, port)

    def servers(self, nodes: list[str], port: int) -> list[str]:
        return [f"{host}:{number}" for host, number in (self.server(node, port) for node in nodes)]

    def node_at(self, host: str, port: int) -> str | None:
        """The node that announces this address, or whose name is the first part of the host."""
        name = host.split(".")[0]
        return self.announced.get((host, port), name if name in self.nodes else None)

    def require_model(self, *models: str) -> None:
        if self.model not in models:
            sys.exit(f"error: this client does not support the model `{self.model}`; use {' or '.join(models)}")

    def setting(self, name: str, default: str = "", choices: tuple[str, ...] = ()) -> str:
        """Reads a variable of the client's `env`. Exits if its value is not one of the choices."""
        value = os.environ.get(self.prefix + name) or default
        if choices and value not in choices:
            sys.exit(f"error: {self.prefix}{name} is `{value}`; expected one of {', '.join(choices)}")
        return value

    def number(self, name: str, default: int) -> int:
        value = self.setting(name, str(default))
        if not value.isdecimal():
            sys.exit(f"error: {self.prefix}{name} is `{value}`; expected a whole number")
        return int(value)

    def is_on(self, name: str, default: bool) -> bool:
        return self.setting(name, str(default).lower(), ("true", "false")) == "true"

    @contextlib.contextmanager
    def as_file(self, *names: str) -> Iterator[str | None]:
        """Puts these settings into a private temporary file, for a library that reads keys only from files."""
        text = "\n".join(self.setting(name) for name in names)
        with tempfile.NamedTemporaryFile("w") as file:
            print(text, file=file, flush=True)
            yield file.name if text.strip() else None

    def tls(self) -> ssl.SSLContext | None:
        """The context for the settings TLS, TLS_CA, TLS_CERTIFICATE, TLS_KEY and TLS_CHECK_NAME."""
        if not self.is_on("TLS", bool(self.setting("TLS_CA") or self.setting("TLS_CERTIFICATE"))):
            return None
        with self.as_file("TLS_CA") as authority, self.as_file("TLS_CERTIFICATE", "TLS_KEY") as identity:
            try:
                context = ssl.create_default_context(cafile=authority)
                if identity:
                    context.load_cert_chain(identity)
            except ssl.SSLError as error:
                sys.exit(f"error: {self.prefix}TLS_* need PEM text, such as {{file: ca.pem}}: {error}")
        context.check_hostname = self.is_on("TLS_CHECK_NAME", True)
        return context

    async def ask_all(self, ask: Callable[[str], Awaitable[Json]]) -> dict[str, Json]:
        """Asks all nodes at once, and returns the answers that came in time."""
        requests = (asyncio.wait_for(ask(node), min(self.timeout / 2, 1)) for node in self.nodes)
        answers = zip(self.nodes, await asyncio.gather(*requests, return_exceptions=True), strict=True)
        return {node: answer for node, answer in answers if not isinstance(answer, BaseException)}
