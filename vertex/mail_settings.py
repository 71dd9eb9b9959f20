"""The URL of the mail server, and mail addresses. No error repeats a part of the URL, because it has a password."""

import re
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from vertex_input.errors import InputError

from server.settings.addresses import ENCODE, check_login
from vertex.chain_settings import is_exposed

MAX_ADDRESS = 254
DAILY_LIMIT = 500  # mails; that of a trial account at Google Workspace
_ADDRESS = re.compile(
    r"[\w#$&'*+/=^{|}~-]+(\.[\w#$&'*+/=^{|}~-]+)*@[A-Za-z0-9-]{1,63}(\.[A-Za-z0-9-]{1,63})*", re.ASCII
)
_SCHEMES = {"smtp": "starttls", "smtp+tls": "starttls", "smtps": "implicit", "smtp+ssl": "implicit"}
_PORTS = {"starttls": 587, "implicit": 465, "off": 25}
_FORM = f"needs a URL such as smtp://user:password@host:587?from=vertex@example.org, or smtps:// for port 465. {ENCODE}"


@dataclass(frozen=True, slots=True)
class MailServer:
    """An SMTP server, and the sender's address. `tls` is `starttls`, `implicit` or `off`.

    `helo` is the name with which the vertex greets, or empty. `daily_limit` is the provider's limit of mails.
    """

    host: str
    port: int
    tls: str
    sender: str
    helo: str
    daily_limit: int
    user: str = field(repr=False)
    password: str = field(repr=False, compare=False)


def is_address(text: str) -> bool:
    """Return whether a text is one mail address in ASCII, without a display name."""
    return len(text) <= MAX_ADDRESS and _ADDRESS.fullmatch(text) is not None


def is_full_name(host: str) -> bool:
    """Return whether a text is a host name with a domain, and no IP address."""
    return re.fullmatch(r"([A-Za-z0-9-]{1,63}\.)+[A-Za-z][A-Za-z0-9-]{0,62}", host) is not None


def mail_url(text: str) -> str:
    """Return the URL of a mail server unchanged. Raise InputError if it is invalid."""
    mail_server(text)
    return text


def mail_server(url: str) -> MailServer:
    """Return the server that a URL names. Raise InputError if it is invalid, or sends plaintext to another host."""
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", parts.port
    except ValueError:
        raise InputError(_FORM) from None
    is_plain = re.fullmatch(r"[!-~]+", url) and "#" not in url and re.fullmatch(r"[\w.:-]+", host)
    if not is_plain or parts.scheme not in _SCHEMES or parts.path not in ("", "/") or port == 0:
        raise InputError(_FORM)
    check_login(url)
    user, password = unquote(parts.username or ""), unquote(parts.password or "")
    if bool(user) != bool(password) or not (user + password).isascii():
        raise InputError(f"needs both a user and a password in ASCII, or neither. {ENCODE}")
    options, tls = _options(parts.query), _SCHEMES[parts.scheme]
    if "tls" in options:
        if (parts.scheme, options["tls"]) != ("smtp", "off") or is_exposed(url):
            raise InputError("may have tls=off only with smtp:// and a server on loopback: remove the tls option")
        tls = "off"
    if not is_address(sender := options.get("from", user)):
        raise InputError(
            "needs the sender's address, without a name: end it with ?from=vertex@example.org, "
            "and join further options with &"
        )
    if "helo" in options and not is_full_name(options["helo"]):
        raise InputError("needs a fully qualified host name in its helo option, such as helo=vertex.example.org")
    if not re.fullmatch(r"[1-9][0-9]{1,8}", limit := options.get("daily_limit", str(DAILY_LIMIT))):
        raise InputError("needs a number from 10 to 999999999 in its daily_limit option, such as daily_limit=2000")
    return MailServer(host, port or _PORTS[tls], tls, sender, options.get("helo", ""), int(limit), user, password)


def _options(query: str) -> dict[str, str]:
    pairs = [each.partition("=") for each in query.split("&") if each]
    options = {name: unquote(value) for name, _, value in pairs}  # a plus is part of an address, and no space
    if len(options) != len(pairs) or options.keys() - {"from", "tls", "helo", "daily_limit"}:
        raise InputError("has an unknown or repeated option: use only from, tls, helo and daily_limit")
    return options
