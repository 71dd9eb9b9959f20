"""Limits on the rate of calls, counted in Redis for all `web` processes together.

A rate is a bucket of `count` calls that refills evenly within `seconds`. Redis stores only the time at which the bucket
will be full again (GCRA). If Redis is down, calls are not limited, because throttles only protect availability. The
limits on passwords protect accounts, so they hold even then.

Failed guesses never block a valid token, so nobody can lock out its owner. Unthrottled guessing is acceptable against
256-bit API keys. We count in a Lua script because DRF's throttles lose counts between processes.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import lru_cache, partial
from ipaddress import IPv6Address, ip_address
from threading import Lock
from typing import Any

import redis
import structlog
from django.conf import settings
from django.http import HttpRequest
from rest_framework.request import Request
from rest_framework.throttling import BaseThrottle

from vertex import redis_commands
from vertex.rates import Rate

logger = structlog.get_logger(__name__)
# Name of the cookie that says which operator last signed in with this browser.
KNOWN = f"vertex_known_{settings.COOKIE_SUFFIX}"
KNOWN_FOR = 365 * 86_400
TIMEOUT = 0.25  # maximum number of seconds to wait for Redis, because throttles must not delay calls
_PASSWORD_TIMEOUT = 5.0  # longer, because a timeout refuses the password
_KNOWN_BROWSER = "password:browser:"
# The wrong passwords from each known browser that Redis could not count.
_uncounted: Counter[str] = Counter()
_uncounted_lock = Lock()
# A Lua script that takes calls from a bucket and returns 0. If the bucket has too few calls, the script takes none and
# returns the microseconds to wait.
# KEYS: the bucket. ARGV: microseconds to refill one call, calls in a full bucket, calls to take (0: only check).
_TAKE = """
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local full = math.max(tonumber(redis.call('GET', KEYS[1]) or '0'), now)
local after = full + ARGV[1] * ARGV[3]
local wait = math.max(full + ARGV[1] * math.max(ARGV[3], 1) - now - ARGV[1] * ARGV[2], 0)
if wait == 0 and tonumber(ARGV[3]) > 0 then
    redis.call('SET', KEYS[1], string.format('%.0f', after), 'PX', math.ceil((after - now) / 1000) + 1)
end
return math.ceil(wait)
"""
# A Lua script that puts one call back into a bucket. It has the same KEYS and ARGV.
_REFUND = """
if redis.call('EXISTS', KEYS[1]) == 1 then
    redis.call('DECRBY', KEYS[1], string.format('%.0f', tonumber(ARGV[1])))
end
return 0
"""


def take_calls(bucket: str, rate: Rate, *, calls: int = 1) -> float:
    """Count calls against the limit `rate` and return 0. If they exceed it, count none and return the seconds to wait.

    `calls=0` returns the seconds until the next call is possible.
    """
    return _run(_TAKE, bucket, rate, calls) or 0.0


def _run(script: str, bucket: str, rate: Rate, calls: int = 1, timeout: float = TIMEOUT) -> float | None:
    """Return the script's result in seconds, or None if Redis is unavailable."""
    arguments = [1e6 * rate.seconds / rate.count, rate.count, calls]
    # The rate is part of the name, so that a changed rate applies at once.
    name = f"{settings.VERTEX_NAME}:rate:{rate.count}/{rate.seconds}:{bucket}"
    try:
        return int(redis_commands.send(("EVAL", script, 1, name, *arguments), timeout=timeout)[0]) / 1e6
    except redis.RedisError:
        logger.exception("throttle_unavailable")
        return None


class TokenThrottle(BaseThrottle):
    """The limit `VERTEX_RATE` on calls with each API key and each operator's token."""

    _wait = 0.0

    def allow_request(self, request: Request, view: Any) -> bool:
        rate: Rate | None = settings.VERTEX_RATE
        name = getattr(request.user, "token_id", None)
        if rate is None or name is None:
            return True
        self._wait = take_calls(f"token:{name}", rate)
        return self._wait == 0

    def wait(self) -> float:
        return self._wait


class GuessThrottle:
    """The limit `VERTEX_GUESS_RATE` on unknown tokens from each address."""

    def __init__(self, request: Request) -> None:
        self._rate: Rate | None = settings.VERTEX_GUESS_RATE
        self._bucket = f"guess:{address_of(request)}"

    def wait(self) -> int:
        """Return the whole seconds until the address may try another token, or 0."""
        return math.ceil(take_calls(self._bucket, self._rate, calls=0)) if self._rate else 0

    def record_wrong_token(self) -> None:
        """Count a wrong token."""
        if self._rate:
            take_calls(self._bucket, self._rate)


def provider_wait(request: HttpRequest) -> int:
    """Count an attempt to sign in with the OpenID provider. Return 0, or the seconds to wait if there were too many.

    A browser in which an operator has signed in before has a limit of its own.
    """
    browser, _ = _known(request)
    limit: Rate | None = settings.VERTEX_GUESS_RATE
    return math.ceil(take_calls(f"sign-in:{browser or address_of(request)}", limit)) if limit else 0


class TooManyPasswords(Exception):
    """A password may not be checked now. The message tells the operator when to try again."""


def _wait_text(seconds: float) -> str:
    whole = math.ceil(seconds)
    return f"{math.ceil(whole / 60)} minutes" if whole > 90 else f"{max(whole, 2)} seconds"


@dataclass(slots=True)
class PasswordAttempt:
    """One check of a password. It counts towards the limits unless the caller clears `is_wrong`."""

    is_wrong: bool = True


@contextmanager
def password_attempt(request: HttpRequest, username: str) -> Iterator[PasswordAttempt]:
    """Limit wrong passwords: check the password inside this block. Raise TooManyPasswords if the caller must wait.

    The attempt is counted first and refunded afterwards, so that parallel requests can't exceed the limit.
    """
    attempt = PasswordAttempt()
    with ExitStack() as refunds:
        for bucket, rate in _password_limits(request, username):
            refunds.callback(_count_password(bucket, rate))
        counted = refunds.pop_all()
    try:
        yield attempt
    finally:
        if not attempt.is_wrong:
            counted.close()


def _count_password(bucket: str, rate: Rate) -> Callable[[], object]:
    """Count a password against one limit, and return the function that refunds it. Raise TooManyPasswords.

    While Redis is down, each process counts for the known browsers, so that operators can still reach the console.
    """
    wait = _run(_TAKE, bucket, rate, timeout=_PASSWORD_TIMEOUT)
    if wait:
        raise TooManyPasswords(f"There were too many wrong passwords. Try again in {_wait_text(wait)}.")
    if wait is not None:
        return partial(_run, _REFUND, bucket, rate)
    with _uncounted_lock:
        if not bucket.startswith(_KNOWN_BROWSER) or _uncounted[bucket] >= rate.count:
            raise TooManyPasswords("Passwords can't be checked while Redis is unavailable. Try again when it is back.")
        _uncounted[bucket] += 1
    return partial(_refund_uncounted, bucket)


def _refund_uncounted(bucket: str) -> None:
    with _uncounted_lock:
        _uncounted[bucket] -= 1


def _password_limits(request: HttpRequest, username: str) -> list[tuple[str, Rate]]:
    limit: Rate | None = settings.VERTEX_PASSWORD_RATE
    if limit is None:
        return []
    browser, name = _known(request)
    if browser and name == username:
        return [(_KNOWN_BROWSER + browser, limit)]
    by_address = [(f"sign-in:{address_of(request)}", settings.VERTEX_GUESS_RATE)] if settings.VERTEX_GUESS_RATE else []
    return [*by_address, (f"password:name:{username[:150]}", limit)]


def _known(request: HttpRequest) -> tuple[str, str]:
    """Return a browser's id and its last operator, or empty texts if nobody has signed in with it."""
    browser, _, name = (request.get_signed_cookie(KNOWN, "", salt=KNOWN, max_age=KNOWN_FOR) or "").partition("/")
    return browser, name


def address_of(request: Request | HttpRequest) -> str:
    """Return the caller's IP address, as `address_in` does."""
    return address_in(request.META)


def address_in(environ: Mapping[str, Any]) -> str:
    """Return the caller's IP address. Behind proxies it is the address that the outermost of your own proxies saw.

    For an IPv6 address return its /64 network, because one caller usually has the whole network.
    """
    proxies: int = settings.VERTEX_PROXIES
    hops = [hop.strip() for hop in environ.get("HTTP_X_FORWARDED_FOR", "").split(",")]
    seen = (hops[-min(proxies, len(hops))] if proxies else "") or environ.get("REMOTE_ADDR", "")
    return _network(seen[:64])


@lru_cache(maxsize=1024)
def _network(seen: str) -> str:
    for text in (seen, seen.rpartition(":")[0]):  # some load balancers append the caller's port
        try:
            address = ip_address(text.strip("[]").partition("%")[0])
        except ValueError:
            continue
        if isinstance(address, IPv6Address):
            return str(address.ipv4_mapped or address.exploded[:19])
        return str(address)
    return seen
