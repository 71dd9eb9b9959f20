"""Questions to the operator who runs `init`, and checks of the answers."""

import re
import sys
from collections.abc import Callable
from ipaddress import IPv4Address
from pathlib import Path
from typing import TypeVar
from urllib.parse import urlsplit

import msgspec
from vertex_input import files, values
from vertex_input.errors import InputError

from server.settings.kinds import pem, relay_name

T = TypeVar("T")
_HOST = re.compile(r"(?=.{1,253}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*")


class InvalidAnswer(InputError):
    """An answer or option that can't be used. The message describes a valid one."""


class RelayAccess(msgspec.Struct, frozen=True):
    """The data with which a vertex gets access to a relay.

    The relay's operator sends them to the vertex's operator as JSON.
    """

    relay_url: str
    api_key: str
    certificate: str
    """PEM, or empty if the relay's certificate is from a public authority."""

    @property
    def address(self) -> str:
        """The URL without its scheme."""
        return self.relay_url.partition("://")[2]

    @property
    def name(self) -> str:
        """The text that identifies the relay, whichever way its address is written."""
        return relay_name(self.relay_url)


def ask(option: str, given: str | None, question: str, read: Callable[[str], T], default: str = "") -> T:
    """Return an option's value, parsed by the function `read`. If `given` is None, ask the operator for the value.

    Raise InvalidAnswer if `given` is invalid, or if it is None and there is no terminal.
    """
    if given is not None:
        return read(values.unquoted(given))
    if not sys.stdin.isatty():
        raise InvalidAnswer(f"--{option} is missing: add it ({question})")
    while True:
        answer = values.unquoted(input(f"{question}{f' [{default}]' if default else ''}: "))
        try:
            return read(answer or default)
        except InvalidAnswer as error:
            print(f"  {error}")


def yes_or_no(text: str) -> bool:
    """Parse the answer to a question that has no default. Raise InvalidAnswer for other text."""
    if (answer := text.strip().lower()) not in ("y", "yes", "n", "no"):
        raise InvalidAnswer("answer yes or no")
    return answer.startswith("y")


def url(text: str) -> str:
    """Parse an address like https://host or https://host:port. Raise InvalidAnswer for other text.

    The host is a name or an IPv4 address."""
    found = re.fullmatch(r"https://([^:/]+)(?::([0-9]{1,5}))?/?", text.strip().lower())
    if not (found and _HOST.fullmatch(found[1]) and 0 < int(found[2] or 443) < 65_536):
        shown = "a URL with a user or password" if "@" in text else repr(text)
        raise InvalidAnswer(f"{shown} is not an address like https://host or https://host:port")
    return f"https://{found[1]}:{int(found[2])}" if found[2] else f"https://{found[1]}"


def host_of(address: str) -> str:
    """Return the host of an address that `url` has returned."""
    return urlsplit(address).hostname or ""


def is_address(host: str) -> bool:
    """Return True for an IPv4 address, False for a name."""
    try:
        IPv4Address(host)
    except ValueError:
        return False
    return True


def name(text: str) -> str:
    """Return the name of a vertex. Raise InvalidAnswer if it can't be used in file names, cookies and Redis keys."""
    if not re.fullmatch(r"[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?", text):
        raise InvalidAnswer(f"{text!r} must be 1 to 40 lower-case letters, digits and inner hyphens")
    return text


def names(text: str) -> list[str]:
    """Split a text into names of vertices."""
    found = [name(each) for each in values.items(text)]
    if not found or len(set(found)) < len(found):
        raise InvalidAnswer("list at least one vertex, and each only once")
    return found


def operators(text: str) -> list[str]:
    """Split a text into operators' names. Raise InvalidAnswer for fewer than two, or for a repeated name."""
    found = values.items(text)
    lower = [each.casefold() for each in found]
    if twice := [each for each in found if lower.count(each.casefold()) > 1]:
        raise InvalidAnswer(f"the operator {twice[0]!r} is listed twice: enter two different people, each only once")
    if len(found) < 2 or not all(re.fullmatch(r"[\w.@+-]{1,150}", each) for each in found):
        raise InvalidAnswer(
            "enter the names of two different people, separated by a space, using only letters, digits and @.+-_"
        )
    return found


def relay_access(text: str) -> RelayAccess:
    """Read a RelayAccess from the file with this path. Raise InvalidAnswer if that fails."""
    try:
        access = msgspec.json.decode(files.read_text(Path(text).expanduser()), type=RelayAccess)
        api_key = values.unquoted(access.api_key)
        if not api_key or not api_key.isprintable() or "," in api_key:
            raise InvalidAnswer("its api_key is empty, or contains a comma or an invisible character")
        # Without comments, because those in secrets/relay_certificate assign certificates to relays.
        certificate = re.sub(r"(?m)^#.*\n", "", pem(access.certificate, "its certificate"))
        return RelayAccess(relay_url=url(access.relay_url), api_key=api_key, certificate=certificate)
    except (RuntimeError, ValueError) as error:  # RuntimeError: an unknown home directory, or JSON nested too deeply
        raise InvalidAnswer(f"{text!r} is not a valid relay access file: {error}") from error
