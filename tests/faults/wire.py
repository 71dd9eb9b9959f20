"""A proxy on a loopback port in front of PostgreSQL or Redis. It can silence connections and change its server."""

import socket
import threading
from contextlib import suppress
from dataclasses import dataclass
from typing import Self

Address = tuple[str, int] | str  # host and port, or the path of a Unix socket


@dataclass(slots=True)
class _Link:
    """A client's connection, and the proxy's connection to the server for it."""

    client: socket.socket
    server: socket.socket
    is_silent: bool


class Wire:
    """A proxy that listens on `port` until `close`. New connections lead to `target`, which may be changed.

    A silent connection stays open at both ends and acknowledges packets, but passes nothing on, not even its end.
    """

    def __init__(self, target: Address) -> None:
        self.target = target
        self.silences_new = False  # whether new connections are silent from their start
        self._links: list[_Link] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def silence(self) -> None:
        """Silence all connections that exist now, for good."""
        for link in self._links:
            link.is_silent = True

    def close(self) -> None:
        _end(self._listener)
        self._thread.join()
        for link in self._links:
            _end(link.client, link.server)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                self._link(self._listener.accept()[0])

    def _link(self, client: socket.socket) -> None:
        target = self.target
        server = socket.socket(socket.AF_UNIX if isinstance(target, str) else socket.AF_INET)
        try:
            server.connect(target)
        except OSError:
            _end(client, server)
            return
        self._links.append(link := _Link(client, server, self.silences_new))
        for source, sink in ((client, server), (server, client)):
            if sink.family == socket.AF_INET:
                with suppress(OSError):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=_pass_on, args=(link, source, sink), daemon=True).start()


def _pass_on(link: _Link, source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            if not link.is_silent:
                sink.sendall(data)
    if not link.is_silent:
        _end(source, sink)


def _end(*sockets: socket.socket) -> None:
    for each in sockets:
        with suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
        each.close()
