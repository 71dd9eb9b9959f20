"""Kinds of settings: functions that return the value of a text, or raise InputError. `addresses` has further ones."""

import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from vertex_input import files, values
from vertex_input.commands import KEY_DIGITS, words_of
from vertex_input.errors import InputError

from server.settings.environment import about_file, one_line

RELAY_LABEL = "# relay "  # begins the line before the certificates that are trusted for one relay alone
DAY = 86_400


@dataclass(frozen=True)
class Whole:
    """A whole number from `least` to `most`."""

    least: int = 1
    most: int = 1_000_000_000

    def __call__(self, text: str) -> int:
        number = values.whole(text)
        if not self.least <= number <= self.most:
            raise InputError(f"must be from {self.least} to {self.most}")
        return number


@dataclass(frozen=True)
class Size:
    """A number of bytes from `least` to `most_gib` GiB."""

    least: int = 1
    most_gib: int = 1024

    def __call__(self, text: str) -> int:
        size = values.size(text)
        if not self.least <= size <= self.most_gib << 30:
            raise InputError(f"must be from {self.least} bytes to {self.most_gib} GiB")
        return size


@dataclass(frozen=True)
class Duration:
    """A time in seconds, from a millisecond to `most_days`. Zero is refused, because it could mean at once or never."""

    most_days: int = 365

    def __call__(self, text: str) -> float:
        seconds = values.duration(text)
        if not 0.001 <= seconds <= self.most_days * DAY:
            raise InputError(f"must be from 1 ms to {self.most_days} days")
        return seconds


@dataclass(frozen=True)
class Seconds:
    """A time in whole seconds, from one second to `most_days`."""

    most_days: int = 36_500

    def __call__(self, text: str) -> int:
        seconds = values.duration(text)
        if not (1 <= seconds <= self.most_days * DAY and seconds.is_integer()):
            raise InputError(f"must be whole seconds, from 1 s to {self.most_days} days")
        return int(seconds)


@dataclass(frozen=True)
class Choice:
    """One of `words`, in any case. `aliases` maps further words in lower case to those."""

    words: tuple[str, ...]
    aliases: Mapping[str, str] = field(default_factory=dict)

    def __call__(self, text: str) -> str:
        known = {word.lower(): word for word in self.words} | dict(self.aliases)
        if text.lower() not in known:
            raise InputError(f"must be one of {', '.join(self.words)}")
        return known[text.lower()]


@dataclass(frozen=True)
class Secret:
    """A secret of at least `shortest` characters, so that nobody can guess it."""

    shortest: int

    def __call__(self, text: str) -> str:
        if len(text) < self.shortest:
            raise InputError(f"must have at least {self.shortest} characters: use `openssl rand -hex 32`")
        return one_line(text)


@dataclass(frozen=True)
class Secrets:
    """A list of secrets, each of at least `shortest` characters."""

    shortest: int

    def __call__(self, text: str) -> list[str]:
        secrets = values.phrases(text)
        if not secrets or min(map(len, secrets)) < self.shortest:
            raise InputError(f"needs at least one key, each of at least {self.shortest} characters")
        for secret in secrets:
            if secret.startswith("#") and re.search(r"\s", text):
                raise InputError("contains a comment (#), which would be a key: remove it")
            if sum(len(part) >= self.shortest for part in re.split(r"[\s;]", secret)) > 1:
                raise InputError("has a space or a semicolon between keys: separate them with commas")
        return secrets


def hex_key(text: str) -> str:
    """Return a key of 32 bytes as 64 hex digits in lower case."""
    digits = re.sub(r"\s", "", text).lower().removeprefix("0x")
    if not re.fullmatch("[0-9a-f]{64}", digits):
        raise InputError("must be 32 bytes in hex (64 characters, 0-9 and a-f)")
    return digits


def key_command(text: str) -> str:
    """Return a command that prints a key. Other processes can read its arguments, so it must not contain the key."""
    words = words_of(one_line(text))
    if any(re.search(KEY_DIGITS, word) for word in words):
        raise InputError(
            "contains a key: name a program that prints it, such as `sops decrypt FILE`. If these hex digits are "
            "not a key, put the command into a script"
        )
    if {"|", "<", ">", "&&", ";"} & set(words):
        raise InputError("runs with no shell: put pipes and redirections into a script")
    return text


def path(text: str) -> str:
    """Return the path of a file or a directory."""
    if text.startswith("~"):
        raise InputError("begins with ~, which only a shell expands: use the full path")
    if text.startswith("-----BEGIN"):
        raise InputError("must be the path of a file, not its contents")
    return one_line(text)


def certificate_file(text: str) -> str:
    """Return the path of a file that `certificates` can read."""
    file = Path(path(text))
    try:
        certificates(file)
    except InputError as error:
        raise InputError(about_file(file, error)) from None
    return text


def authority_file(text: str) -> str:
    """Return the path of a file that has at least one certificate."""
    if not certificates(file := Path(path(certificate_file(text)))):
        raise InputError(about_file(file, InputError(f"{file} is empty: add PEM certificates to it")))
    return text


def certificates(file: Path) -> str:
    """Return the certificates (PEM) in a file, for `cadata` of the module ssl. The file may be empty."""
    return pem(files.read_text(file), str(file))


def certificates_by_relay(text: str) -> tuple[str, dict[str, str]]:
    """Split certificates at the lines `# relay HOST[:PORT]`. Return those before the first line, and each relay's."""
    unlabelled, *parts = re.split(f"(?m)^{RELAY_LABEL}(.*)\n", text)
    return unlabelled, dict(zip(map(relay_name, parts[::2]), parts[1::2], strict=True))


def relay_name(text: str) -> str:
    """Return the `host[:port]` of a relay's URL or address, without the usual port."""
    return values.unquoted(text).lower().rpartition("://")[2].rstrip("/").removesuffix(":443")


def pem(text: str, name: str) -> str:
    """Return a text with certificates, without blank lines and indentation. `name` names it in the error."""
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    # Only comments between the certificates can have other characters than ASCII.
    text = "".join(f"{line}\n" for line in lines).encode("ascii", "ignore").decode()
    try:
        if lines:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=text)
    except (ssl.SSLError, ValueError):
        raise InputError(f"{name} must contain PEM certificates") from None
    return text
