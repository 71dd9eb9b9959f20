"""Loopback ports for servers that bind their own socket."""

import socket


def reserve_port() -> int:
    """Return a port that Linux assigns to no other socket while this process runs.

    A socket stays bound to it, but never listens. So connections are refused until a server binds the port with
    SO_REUSEADDR, as all usual servers do. The server can also restart on it.
    """
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port: int = holder.getsockname()[1]
        holder.detach()
        return port
