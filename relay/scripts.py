"""The Lua scripts in `relay/lua`. They run on redis-py's connections, because its client takes twice the CPU time."""

import asyncio
import hashlib
from pathlib import Path
from typing import Any

import hiredis
from redis import exceptions
from redis.asyncio import ConnectionPool

from relay.settings import INBOX_LIFE, INBOX_NEWS, LETTERBOX_BYTES, LETTERBOX_LETTERS, UNJOINED_LIFE
from relay.wire import FAILURE_SLOT, LETTER_LIFE, RELEASES_DIFFER

TIMEOUT = 5.0  # seconds after which a script fails
CONNECTIONS = 64
ROOM_FORMAT = 2  # version of a room's fields in Redis; `room.lua` also reads rooms without a number


def _script(*parts: str) -> tuple[str, str]:
    """Return the hash by which Redis knows the script that consists of these files, and its text."""
    text = f"local INBOX_LIFE, INBOX_NEWS, UNJOINED_LIFE = {INBOX_LIFE}, {INBOX_NEWS}, {UNJOINED_LIFE}\n"
    text += f"local ROOM_FORMAT, RELEASES_DIFFER = {ROOM_FORMAT}, '{RELEASES_DIFFER}'\n"
    text += f"local FAILURE_SLOT = '{FAILURE_SLOT}'\n"
    text += f"local LETTERBOX_LETTERS, LETTERBOX_BYTES = {LETTERBOX_LETTERS}, {LETTERBOX_BYTES}\n"
    text += f"local LETTER_LIFE = {LETTER_LIFE}\n"
    text += "".join((Path(__file__).with_name("lua") / f"{part}.lua").read_text() for part in parts)
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest(), text


_SCRIPTS = {name: _script("common", "room", name) for name in ("make", "join", "exchange", "refuse", "done", "parties")}
_SCRIPTS |= {name: _script("common", "letters", name) for name in ("post", "register", "registered")}
_SCRIPTS |= {
    "inbox": _script("common", "letters", "deliver", "inbox"),
    "ping": _script("ping"),
    "load": _script("load"),
}


def split_refusal(stored: bytes) -> tuple[str | None, str | None]:
    """Return error type and party of a refusal, as the function `refusal` of `room.lua` has joined them."""
    err_type, _, party = stored.decode().partition(" ")
    return err_type or None, party or None


class Scripts:
    """The connections to Redis on which a process runs scripts."""

    def __init__(self, url: str) -> None:
        pool = ConnectionPool.from_url(url, protocol=2, socket_timeout=None)
        self._idle: asyncio.LifoQueue[Any] = asyncio.LifoQueue()
        for _ in range(CONNECTIONS):  # each connects when it is first used
            self._idle.put_nowait(pool.make_connection())

    async def run(self, name: str, key: str, *arguments: str | int | bytes) -> Any:
        """Run a script and return its result. Raise RedisError or TimeoutError."""
        digest, text = _SCRIPTS[name]
        async with asyncio.timeout(TIMEOUT):
            connection = await self._idle.get()
            try:
                return await _call(connection, "EVALSHA", digest, 1, key, *arguments)
            except (exceptions.NoScriptError, exceptions.ConnectionError, exceptions.ReadOnlyError):
                # All scripts are idempotent but `post`, and a letter may arrive twice.
                return await _call(connection, "EVAL", text, 1, key, *arguments)
            finally:
                self._idle.put_nowait(connection)

    async def close(self) -> None:
        while not self._idle.empty():
            await self._idle.get_nowait().disconnect()


async def _call(connection: Any, *command: Any) -> Any:
    """Send a command and return its answer. redis-py closes the connection if this is interrupted."""
    await connection.send_packed_command(hiredis.pack_command(command), check_health=False)
    try:
        return await connection.read_response()
    except exceptions.ReadOnlyError:  # after a failover, a new connection can lead to the new primary
        await connection.disconnect()
        raise
