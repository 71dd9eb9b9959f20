"""The commands `vertex web` and `vertex relay`, which also run as `python -m server web|relay`."""

import argparse
import resource
from functools import partial
from socket import socket
from typing import Any

import uvicorn

from server.connections import REQUEST_TIMEOUT, Connection

_LONGEST_KEEP_ALIVE = 86_400
PROGRAMS: dict[str, dict[str, Any]] = {
    "web": {"app": "vertex.asgi:start", "factory": True, "port": 8000, "lifespan": "off", "log_config": None},
    "relay": {"app": "relay.asgi:application", "port": 8900},
}


def main(arguments: list[str] | None = None, prog: str = "python -m server", program: str | None = None) -> int:
    """Run `web` or `relay` until SIGTERM. Without `program`, the arguments name it."""
    description = "Run an HTTP server: `web` for a vertex's API and console, `relay` for a relay."
    parser = argparse.ArgumentParser(
        prog=prog, description=description, epilog="Settings are read from environment variables."
    )
    if program is None:
        parser.add_argument("program", choices=PROGRAMS)
    parser.add_argument("--host", default="127.0.0.1", help="address to listen on (default: %(default)s)")
    parser.add_argument("--port", type=int, help="port to listen on (default: 8000 for web, 8900 for relay)")
    parser.add_argument("--fd", type=int, help="file descriptor of a listening socket, instead of host and port")
    parser.add_argument("--patience", type=int, default=30, help="seconds to let requests finish after SIGTERM")
    parser.add_argument(
        "--keep-alive",
        type=int,
        default=75,
        metavar="SECONDS",
        help="how long an idle connection stays open, which must be longer than at your proxy (default: %(default)s)",
    )
    given = parser.parse_args(arguments)
    if not REQUEST_TIMEOUT <= given.keep_alive <= _LONGEST_KEEP_ALIVE:
        parser.error(f"--keep-alive must be from {REQUEST_TIMEOUT:.0f} to {_LONGEST_KEEP_ALIVE} seconds")
    if not 0 <= (given.port or 0) < 65_536:
        parser.error("--port must be from 1 to 65535")
    # Raise the limit on open files, because each connection needs a file descriptor.
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    options = PROGRAMS[program or given.program] | {"host": given.host} | ({"port": given.port} if given.port else {})
    config = uvicorn.Config(
        **options,
        http=Connection,
        ws="none",
        timeout_keep_alive=given.keep_alive,
        timeout_graceful_shutdown=given.patience,
        proxy_headers=False,  # the application itself reads these headers, and only from trusted proxies
        server_header=False,
        access_log=False,
    )
    uvicorn.Server(config).run(sockets=None if given.fd is None else [socket(fileno=given.fd)])
    return 0


web = partial(main, program="web")
relay = partial(main, program="relay")

if __name__ == "__main__":
    main()
