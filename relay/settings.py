"""Settings of the relay from the environment, with all its limits and their defaults."""

import hashlib
import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, fields

from server.settings import addresses
from server.settings.environment import Environment, Setting, optional
from server.settings.kinds import Secret, Secrets, Size, Whole

MIN_API_KEY = 16  # minimum number of characters in an API key
MIN_METRICS_TOKEN = 32

UNJOINED_LIFE = 600  # seconds until a room without parties expires
LONGEST_WAIT = 30 * 86_400  # maximum seconds for all parties to join a room
FULL_LIFE = {"sign": 120, "reshare": 30 * 86_400, "refresh": 30 * 86_400}  # seconds until a full room expires
OTHER_FULL_LIFE = 86_400
USED_LIFE = 600  # seconds for which the uuid of an ended room can't be used again
# Seconds until an unread inbox expires. The loss of its events does no harm, because vertices also check their sessions
# regularly.
INBOX_LIFE = 600
INBOX_NEWS = 1_000  # approximate number of events that an inbox keeps
LETTERBOX_LETTERS, LETTERBOX_BYTES = 100, 8 << 20  # limits on the unacknowledged letters of one letterbox
ANSWER_LETTER_BYTES = 4 << 20  # bytes of the letters in one answer; a longer answer would delay the next letters


class SettingsError(ValueError):
    """The error for missing or invalid environment variables. The message names them."""


def hash_api_key(api_key: bytes) -> bytes:
    """Return the hash (32 bytes) of an API key. Only hashes are kept in memory."""
    return hashlib.sha256(b"vertex relay api key\0" + api_key).digest()


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """All settings of the relay. `make reference` copies the comments into docs/reference/settings.md."""

    redis_url: str = field(repr=False)
    api_keys: tuple[bytes, ...] = field(repr=False)
    metrics_tokens: tuple[bytes, ...] = field(default=(), repr=False)  # hashed like API keys; at most one
    #: The rooms of one API key. It may have as many letterboxes, of which each peer takes two.
    max_rooms: int = 100_000
    #: One API key's stored messages. The same limit holds for its sent letters, and for its signing messages in each
    #: process.
    max_bytes: int = 256 << 20
    #: The parties of a room.
    max_room_size: int = 64
    #: The length of one message.
    max_message: int = 8 << 20
    #: The messages of a room.
    max_messages: int = 20_000
    #: The length of all messages of a room.
    max_room_bytes: int = 144 << 20
    #: The messages of all signatures in one process.
    max_memory: int = 1 << 30
    #: The length of one request. The proxy must accept it.
    max_body: int = 16 << 20
    #: The length of one response, unless a single message is larger.
    max_answer: int = 16 << 20
    #: One API key's waiting requests in one process.
    max_waiters: int = 1_000

    @classmethod
    def from_env(cls, variables: Mapping[str, str]) -> "Settings":
        """Read the variables of SETTINGS. Raise SettingsError, which names all that can't be used."""
        env = read(variables)
        if env.problems:
            raise SettingsError(env.report())
        for warning in env.warnings:
            logging.getLogger("relay").warning(warning)
        token = env("RELAY_METRICS_TOKEN")
        return cls(
            redis_url=env("RELAY_REDIS_URL"),
            api_keys=tuple(hash_api_key(key.encode()) for key in env("RELAY_API_KEYS")),
            metrics_tokens=(hash_api_key(token.encode()),) if token else (),
            **{limit.name: env(name) for name, limit in _LIMITS.items()},
        )


_LIMITS = {f"RELAY_{each.name.upper()}": each for each in fields(Settings) if each.name.startswith("max_")}
_SIZES = ("max_bytes", "max_message", "max_room_bytes", "max_memory", "max_body", "max_answer")
SETTINGS = {
    #: The accepted API keys, separated by commas. Give each vertex its own, so that none can use up another's limits.
    "RELAY_API_KEYS": Setting(Secrets(MIN_API_KEY), secret=True),
    #: The bearer token of `/metrics`, which is closed without it. It must differ from all API keys.
    "RELAY_METRICS_TOKEN": optional(Secret(MIN_METRICS_TOKEN), secret=True),
    #: The relay's Redis.
    "RELAY_REDIS_URL": Setting(addresses.redis_url, "redis://127.0.0.1:6379/0", secret=True),
    **{name: Setting(Size() if limit.name in _SIZES else Whole(), limit.default) for name, limit in _LIMITS.items()},
}


def read(variables: Mapping[str, str]) -> Environment:
    """Return the values of SETTINGS, and the problems of each variable and of their combination."""
    env = Environment(SETTINGS, variables)
    name = "RELAY_METRICS_TOKEN"
    if env.values.get(name) in env.values.get("RELAY_API_KEYS", ()):
        env.problems[name] = (
            f"{name} is also listed in RELAY_API_KEYS, so it would allow more than reading metrics: generate a "
            "separate token"
        )
    return env


def full_life(kind: str) -> int:
    """Return the seconds until a full room expires. `kind` is its protocol, such as `sign`."""
    return FULL_LIFE.get(kind, OTHER_FULL_LIFE)
