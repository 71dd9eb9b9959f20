"""The access to one vertex: its URL, the tokens, and the options of the connection."""

import ipaddress
import math
import ssl
from dataclasses import dataclass, field
from os import PathLike
from pathlib import Path
from typing import Any

import httpx
from vertex_input import timeouts
from vertex_input.errors import InputError
from vertex_input.files import read_text
from vertex_input.values import unquoted

from vertex_client import arguments, request_ids
from vertex_client.calls import Call, new_idempotency_key
from vertex_client.errors import BadAnswer

TIMEOUT = timeouts.CLIENT_TIMEOUT
CONNECT_TIMEOUT = 5.0
RETRIES = 3
MAX_PORT = 65_535


@dataclass(frozen=True)
class Access:
    """A vertex's URL, the tokens for it, and the client's options.

    Raises ValueError for a bad value, and if tokens would travel unencrypted over a network.
    """

    url: str
    api_key: str | None = field(default=None, repr=False)
    admin_token: str | None = field(default=None, repr=False)
    timeout: float = TIMEOUT
    retries: int = RETRIES
    allow_http: bool = False
    ca_file: str | PathLike[str] | None = None
    retry_for: float = 0.0

    def __post_init__(self) -> None:
        allow_http = arguments.switch("allow_http", self.allow_http)
        clean = {
            "url": _url(self.url, allow_http),
            "api_key": _token("api_key", self.api_key),
            "admin_token": _token("admin_token", self.admin_token),
            "timeout": arguments.seconds("timeout", self.timeout),
            "retries": arguments.count("retries", self.retries),
            "retry_for": arguments.seconds("retry_for", self.retry_for),
            "allow_http": allow_http,
            "ca_file": None if self.ca_file is None else arguments.file("ca_file", self.ca_file).absolute(),
        }
        if not clean["timeout"]:
            raise InputError("timeout must be more than 0 seconds")
        if self.api_key is not None and not clean["api_key"] and clean["admin_token"]:
            raise InputError("api_key is empty: pass the API key, or None to make all calls with the admin token")
        for name, value in clean.items():
            object.__setattr__(self, name, value)

    @property
    def timeouts(self) -> httpx.Timeout:
        """The timeouts of a request, as an object of httpx."""
        longest = None if math.isinf(self.timeout) else self.timeout
        return httpx.Timeout(longest, connect=min(CONNECT_TIMEOUT, self.timeout))

    def trust(self, transport: object) -> ssl.SSLContext | bool:
        """Return the argument `verify` of httpx: only the certificates of `ca_file`, or else the usual authorities."""
        if self.ca_file is None:
            return True
        if transport is not None:
            raise InputError(
                "ca_file has no effect with a custom transport: configure the certificates on the transport"
            )
        try:
            # `ssl` takes only ASCII, and other characters can occur only in comments.
            pem = read_text(Path(self.ca_file)).encode("ascii", "ignore").decode()
            # `ssl` would trust the usual authorities if the text were empty.
            return ssl.create_default_context(cadata=pem or "\n")
        except InputError as error:
            raise InputError(f"ca_file: {error}") from None
        except ssl.SSLError:
            raise InputError(
                f"ca_file: {self.ca_file} contains no certificate, or a damaged one: use a PEM file"
            ) from None

    def request(self, call: Call[Any]) -> httpx.Request:
        """Return the request of a call, with a token. If the call creates something, add an Idempotency-Key."""
        if not call.path.startswith("/"):
            raise BadAnswer("the vertex's link to the next page must begin with /, or it could lead to another host")
        headers = {"User-Agent": "vertex-client", request_ids.HEADER: request_ids.next_request_id()}
        if token := (self.admin_token or self.api_key) if call.as_admin else (self.api_key or self.admin_token):
            headers["Authorization"] = token
        if call.creates:
            headers["Idempotency-Key"] = call.idempotency_key or new_idempotency_key()
        if call.prefer is not None:
            headers["Prefer"] = call.prefer
        return httpx.Request(
            call.method,
            self.url.rstrip("/") + call.path,
            params=dict(call.query) or None,
            json=call.body,
            headers=headers,
            extensions={"timeout": self.timeouts.as_dict()},
        )


def _url(given: object, allow_http: bool) -> str:
    """Return the trimmed URL. No error repeats it, because it may contain a password, or be a misplaced token."""
    text = unquoted(str(given))
    try:
        url = httpx.URL(text)
        valid = url.scheme in ("http", "https") and url.host and (url.port or 0) in range(MAX_PORT + 1)
    except (httpx.InvalidURL, UnicodeError):
        valid = False
    if not valid:
        raise InputError("url is not a valid vertex URL: use https://host[:port]")
    if url.userinfo or "?" in text or "#" in text:
        raise InputError("remove user, password, query and fragment from the vertex's URL")
    if url.scheme == "http" and not allow_http and not _loopback(url.host):
        raise InputError(f"http:// would send tokens to {url.host} unencrypted: use https://, or set allow_http")
    return text


def _loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _token(name: str, given: object) -> str | None:
    """Return the trimmed token. Refuse what a header can't carry, because httpx would print it in its error."""
    if given is None:
        return None
    if isinstance(given, bytes):
        given = given.decode(errors="replace")
    if not isinstance(given, str):
        raise InputError(f"{name} must be text")
    token = unquoted(given)
    for place, character in enumerate(token, 1):
        if not " " <= character <= "~":
            raise InputError(
                f"{name} contains a line break or a non-ASCII character at position {place}: copy it again"
            )
    return token or None
