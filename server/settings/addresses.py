"""Kinds of settings that name servers: hosts, URLs, and the address of Redis."""

import re
from ipaddress import IPv6Address
from urllib.parse import SplitResult, parse_qsl, quote, unquote, urlencode, urlsplit

from vertex_input import values
from vertex_input.errors import InputError

_HOST_AND_PORT = re.compile(r"(\[[0-9a-f:.]+\]|[a-z0-9_-]+(?:\.[a-z0-9_-]+)*\.?)(?::([0-9]{1,5}))?")
ENCODE = (
    "In a user name or password, percent-encode all characters except A-Z a-z 0-9 - . _ ~, "
    "such as % / ? # @ and a space as %25 %2F %3F %23 %40 %20"
)

# The options of a Redis URL, each with the pattern of its values.
_NUMBER, _DECIMAL, _ANY, _SWITCH = "[0-9]{1,9}", r"[0-9]{1,9}(\.[0-9]+)?", ".+", "true|false"
REDIS_OPTIONS = {
    **dict.fromkeys(("db", "health_check_interval", "max_connections"), _NUMBER),
    **dict.fromkeys(("socket_timeout", "socket_connect_timeout"), _DECIMAL),
    **dict.fromkeys(("username", "password", "client_name"), _ANY),
    **dict.fromkeys(("ssl_ca_certs", "ssl_ca_path", "ssl_ca_data", "ssl_certfile", "ssl_keyfile"), _ANY),
    **dict.fromkeys(("ssl_password", "ssl_ciphers"), _ANY),
    **dict.fromkeys(("socket_keepalive", "retry_on_timeout", "ssl_check_hostname"), _SWITCH),
    "ssl_cert_reqs": "required|optional|none",
    "protocol": "2|3",
}


def hosts(text: str) -> list[str]:
    """Return the `host[:port]` of a list, in lower case."""
    # An IPv6 address can lack its brackets, even before a port.
    return [
        item.lower() if _is_ipv6(item) or _is_ipv6(re.sub(r":[0-9]{1,5}$", "", item)) else _host(item, number)
        for number, item in enumerate(values.items(text), 1)
    ]


def host_patterns(text: str) -> list[str]:
    """Return the patterns of a list for Django's ALLOWED_HOSTS: `host`, `.domain` or `*`. Django ignores ports."""
    patterns = []
    for number, item in enumerate(values.items(text), 1):
        if item == "*":
            patterns.append(item)
            continue
        host = _host(f"[{item}]" if _is_ipv6(item) else item.removeprefix("."), number)
        patterns.append(("." if item.startswith(".") else "") + re.sub(r"\.?(:[0-9]+)?$", "", host))
    return patterns


def keys_by_host(text: str) -> dict[str, str]:
    """Return the keys in a list such as `host=key,host:port=key`."""
    keys: dict[str, str] = {}
    for number, item in enumerate(values.phrases(text), 1):
        host, _, key = map(values.unquoted, item.partition("="))
        if not key or re.search(r"[\s;][^\s;=]+=[^=]", key):
            raise InputError(f"must have the form host=key,host=key, but entry {number} does not")
        _host(host, number)
        if keys.setdefault(host, key) != key:
            raise InputError(f"has a second key for the same host in entry {number}: keep only one")
    return keys


def http_url(text: str) -> str:
    """Return a URL such as `https://host`, `http://host:port` or `https://host/path`."""
    parts = _split(text, "https://host[:port]")
    host = parts.netloc.rpartition("@")[2].lower()
    if parts.scheme not in ("http", "https") or not _is_host(host) or re.search(r"""[\s?#"\\]|['/]'$""", text):
        raise _wrong_form(text, "https://host[:port] or http://host[:port], optionally followed by a path")
    return parts.scheme + text[len(parts.scheme) :]


def public_url(text: str) -> str:
    """Return a URL as browsers write it: in lower case, without the usual port, and without a slash at its end."""
    parts = urlsplit(http_url(text))
    host = parts.netloc.lower().removesuffix(":443" if parts.scheme == "https" else ":80")
    return f"{parts.scheme}://{host}{parts.path.rstrip('/')}"


def redis_url(text: str) -> str:
    """Return the URL of Redis as redis-py reads it. Celery's spellings are understood too."""
    if text.lower().startswith(("sentinel", "redis+sentinel", "rediss+sentinel")):
        raise InputError("points to a Sentinel, which is not supported: use an address that always reaches the primary")
    form = "redis://:password@host:port/number, rediss://… or unix:///path?db=number"
    parts = _split(text, f"of a Redis URL: {form}")
    scheme = "unix" if parts.scheme in ("redis+socket", "socket") else parts.scheme
    host = parts.netloc.rpartition("@")[2].lower()
    if scheme == "unix":
        usable = not host and len(parts.path) > 1
    else:
        usable = _is_host(f"localhost{host}" if host[:1] in ("", ":") else host)
        usable &= scheme in ("redis", "rediss") and bool(re.fullmatch("(/[0-9]{0,9})?/?", parts.path))
    if not usable or "#" in text:
        raise InputError(f"must be a Redis URL: {form}. {ENCODE}")
    options = _redis_options(parts.query)
    if scheme != "rediss" and any(name.startswith("ssl_") for name in options):
        raise InputError("has TLS options but does not use TLS: start it with rediss://")
    if scheme != "unix" and parts.path.strip("/") and int(parts.path.strip("/")) != int(options.get("db", -1)) >= 0:
        raise InputError("has two different database numbers: remove the db option")
    return f"{scheme}://{parts.netloc}{parts.path}" + (f"?{urlencode(options, quote_via=quote)}" if options else "")


def check_login(url: str) -> None:
    """Raise InputError if a URL's user or password evidently has a `?` or a `%` that is not encoded."""
    if re.search(r"://[^/?@]*\?[^=]*@", url):  # the user would be taken for the host
        raise InputError(f"has a ? before its host. {ENCODE}")
    if "\N{REPLACEMENT CHARACTER}" in unquote(url.rpartition("@")[0]):
        raise InputError(f"has an invalid % escape. {ENCODE}")


def _wrong_form(url: str, form: str) -> InputError:
    return InputError(f"must have the form {form}" + (f". {ENCODE}" if "@" in url else ""))


def _split(text: str, form: str) -> SplitResult:
    """Split a URL. The error shows `form`, because Python's own would repeat a part of a password."""
    check_login(text)
    try:
        if re.fullmatch(r"[A-Za-z][\w+]*://[^\t\r\n]*", text):
            return urlsplit(text)
    except ValueError:
        pass
    raise _wrong_form(text, form)


def _redis_options(query: str) -> dict[str, str]:
    options: dict[str, str] = {}
    for number, (written, value) in enumerate(parse_qsl(query, keep_blank_values=True), 1):
        name = "db" if written == "virtual_host" else written
        if name not in REDIS_OPTIONS:
            raise InputError(
                f"has an unknown query option at position {number}. Supported options: {', '.join(REDIS_OPTIONS)}"
            )
        plain = value.lower().removeprefix("cert_") if name == "ssl_cert_reqs" else value
        if REDIS_OPTIONS[name] == _SWITCH and value.lower() in values.ON + values.OFF:
            plain = str(values.switch(value)).lower()
        if not re.fullmatch(REDIS_OPTIONS[name], plain, re.DOTALL) or options.setdefault(name, plain) != plain:
            raise InputError(f"has an invalid or conflicting value for the option {name}")
    return options


def _host(item: str, number: int) -> str:
    if not _is_host(item.lower()):
        raise InputError(
            f"must list hosts as host or host:port, without https://, path or *, but entry {number} is invalid"
        )
    return re.sub(r":0+(?=[0-9]+$)", ":", item.lower())


def _is_host(text: str) -> bool:
    found = _HOST_AND_PORT.fullmatch(text)
    if found is None or (text.startswith("[") and not _is_ipv6(found[1][1:-1])):
        return False
    return 0 < int(found[2] or 1) < 65_536


def _is_ipv6(text: str) -> bool:
    try:
        IPv6Address(text)
    except ValueError:
        return False
    return True
