"""Seeded property tests: no value of a setting crashes the reader, or is accepted with another meaning than it has."""

import re
from contextlib import suppress
from fractions import Fraction
from itertools import takewhile

import kombu
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from redis.connection import parse_url

from tests.vertex.settings.spellings import NO, SETTINGS, SPELLINGS, kind_of, meaning
from vertex.back_ends import broker_url
from vertex.rates import Rate

pytestmark = pytest.mark.check

SECONDS = {"": 1, "s": 1, "sec": 1, "ms": Fraction(1, 1000), "m": 60, "min": 60, "minute": 60, "minutes": 60}
SECONDS |= {"h": 3_600, "hour": 3_600, "d": 86_400, "day": 86_400, "w": 604_800}
BYTES = {"": 1, "b": 1, "kb": 1_000, "mb": 1_000_000, "kib": 1_024, "mib": 1_024**2, "gib": 1_024**3}
SWITCH = dict.fromkeys(("1", "true", "yes", "on", "y", "ok"), True)
SWITCH |= dict.fromkeys(("0", "false", "no", "off", "n"), False)

MARKS = st.sampled_from([*" \t\r\n'\"$#,.;:=/@?[]%_-+\\\ufeff\u00a0٣²", ""])
NUMBERS = st.builds(
    "{}{}{}".format,
    st.sampled_from(["", "", "", "", "-", "+", "0", "."]),
    st.integers(0, 300) | st.integers(0, 10**20),
    st.sampled_from(["", "", "", "", ".5", ".25", ".000", ",5", ",000", "_000", "e3"]),
)
UNITS = st.sampled_from([*SECONDS, *BYTES, "M", "MiB", "Min", "k", "y", "%"])
AMOUNTS = st.builds("{}{}{}".format, NUMBERS, st.sampled_from(["", "", " ", "/", " per "]), UNITS)
KNOWN = st.sampled_from([text for table in SPELLINGS.values() for text in table if len(text) < 200])
SPOILT = st.builds(lambda text, at, mark: text[:at] + mark + text[at:], KNOWN | AMOUNTS, st.integers(0, 30), MARKS)
TEXTS = st.builds(str.format, st.sampled_from(["{}", "{}", "'{}'", " {}\r"]), AMOUNTS | SPOILT | SPOILT | st.text())
# Settings whose declarations differ only in the default read all texts alike.
DISTINCT = {(repr(each.kind), each.exact, each.binds): name for name, each in SETTINGS.items()}.values()
seeded = settings(derandomize=True, database=None, deadline=None, max_examples=300)


def bare(text):
    text = text.strip().removeprefix("\ufeff").strip()
    is_quoted = text[:1] in ("'", '"') and text.count(text[0]) == 2 and text.endswith(text[0])
    return text[1:-1].strip() if is_quoted else text


def amount(text, units):
    """Return the amount by Python's own reading of the number, or NO."""
    number = "".join(takewhile(lambda character: not (character.isalpha() or character == " "), text))
    unit = text.removeprefix(number).strip()
    before, _, after = number.lstrip("+").partition(".")
    could_be_thousands = len(after) == 3 and 0 < len(before) <= 3 and not before.startswith("0")
    if number.isascii() and "/" not in number and not could_be_thousands and unit != "M":
        with suppress(ValueError, KeyError):
            return Fraction(number) * units[unit.lower()]
    return NO


def is_meant(name, text, value):
    """Return whether a person who wrote the text meant the value. This uses none of the readers."""
    match kind_of(name):
        case "switch":
            return SWITCH[text.lower()] is value
        case "Whole":
            return text.isascii() and int(text) == value
        case "Size":
            return amount(text, BYTES) == value > 0
        case "Duration" | "peer_timeout":
            return float(amount(text, SECONDS)) == value > 0
        case "Seconds":
            return amount(text, SECONDS) == value > 0
        case "rate" if value is not None:
            count, period = text.replace(" per ", "/").split("/")
            return Rate(int(count), amount(f"1{period.strip()}", SECONDS)) == value
        case "rate":
            return text.lower() in ("off", "none", "unlimited")
        case "Choice":
            return text.lower() == value.lower() or (value == "off" and SWITCH[text.lower()] is False)
        case "hex_key":
            return int("".join(text.split()), 16).to_bytes(32).hex() == value
        case "one_line" | "key_command" | "Secret" | "path" | "mail_url" | "certificate_file" | "authority_file":
            return text == value
        case "http_url" | "public_url":
            return text.lower().replace(":443", "").rstrip("/") == value.lower().replace(":443", "").rstrip("/")
        case "hosts" | "host_patterns" | "items" | "Secrets":
            return all(item.strip("[]").lower() in text.lower() for item in value)
        case "keys_by_host":
            return all(host in text and key in text for host, key in value.items())
        case "nodes_by_chain":
            return len(value) <= text.count("://") and all(url.partition(":")[2] in text for url in value.values())
        case "secret_url":
            return text.lower() == value.lower() and text.partition(":")[2] == value.partition(":")[2]
        case "http_headers":
            lines = (line.partition(":") for line in text.splitlines() if line.strip())
            return {header.strip().lower(): rest.strip() for header, _, rest in lines} == value
        case "fee":
            number, unit = re.fullmatch(r"([0-9.]+)\s*(\w*)", text.lower()).groups()
            return (
                Fraction(number) * {"wei": 1, "gwei": 10**9, "": 10**18, "eth": 10**18, "ether": 10**18}[unit] == value
            )
        case "group_pairs":
            return all(part.lower() in text.lower() for pair in value for part in pair.split("="))
        case "database":
            return value["USER"] in text and ("sslmode" in text) == ("sslmode" in str(value))
        case "redis_url":
            return same_connection(value) and text.lower().startswith("rediss") == value.startswith("rediss")
    raise AssertionError(f"the kind of {name} needs a case here")


def same_connection(url):
    """Return whether Celery and redis-py use the same database with the same password."""
    ours, celerys = parse_url(url), kombu.Connection(broker_url(url))
    if url.startswith("unix"):
        return celerys.hostname.endswith(f"?virtual_host={ours.get('db', 0)}")
    return (celerys.password, int(celerys.virtual_host)) == (ours.get("password"), ours.get("db", 0))


@seeded
@given(TEXTS)
def test_value_is_refused_or_has_the_meaning_that_it_was_written_with(text):
    for name in DISTINCT:
        value = meaning(name, {name: text})
        if value is not NO and bare(text):
            assert is_meant(name, bare(text), value), (name, value)
            if SETTINGS[name].binds:
                assert value == text
