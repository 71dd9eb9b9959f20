"""Tests of signed texts (EIP-191)."""

import pytest

from transactions.effects import Effect, Reading, Unreadable
from transactions.ethereum import MAX_SIZE, read, text_message

PREFIX = b"\x19Ethereum Signed Message:\n"
READABLE = {
    "empty": "",
    "lines and tabs": "Sign in\r\n\tNonce: 7\n",
    "digits at the start": "1234567890",
    "nine bytes": "0" * 9,
    "other scripts and spaces": "Grüße\u00a0שלום\u3000你好",
    "emoji with variation selectors": "\u2764\ufe0f 1\ufe0f\u20e3 \U0001f680",
    "31 bytes": "a" * 31,
    "32 characters in 33 bytes": "é" + "a" * 31,
    "63 hex digits": "a" * 63,
    "a hash in a sentence": "Commit " + "ab" * 32,
}
UNREADABLE = {
    "32 bytes of letters": b"a" * 32,
    "a hash in hex": b"aB" * 32,
    "a hash in hex with 0x": b"0x" + b"01" * 32,
    "not UTF-8": b"caf\xe9",
    "a surrogate": b"\xed\xa0\x80",
    "NUL": b"a\0",
    "an escape sequence": b"\x1b[2J",
    "delete": b"a\x7f",
    "a C1 control": "a\x85".encode(),
    "a bidirectional override": "pay \u202e001".encode(),
    "a bidirectional isolate": "pay \u2066".encode(),
    "a zero-width space": "a\u200bb".encode(),
    "a byte-order mark": "\ufeffa".encode(),
    "a soft hyphen": "a\u00adb".encode(),
    "a tag character": "a\U000e0041".encode(),
    "a line separator": "a\u2028b".encode(),
    "a Hangul filler": "a\u3164".encode(),
    "a private character": "a\ue000".encode(),
    "a variation selector after a letter": "a\ufe0f".encode(),
    "repeated variation selectors": "\u2764\ufe0f\ufe0e".encode(),
    "a supplementary variation selector": "a\U000e0100".encode(),
}
REFUSED = {
    "no length": (PREFIX + b"hello", "length"),
    "nothing after the prefix": (PREFIX, "length"),
    "too short a length": (PREFIX + b"4hello", "length"),
    "too long a length": (PREFIX + b"6hello", "length"),
    "a leading zero": (PREFIX + b"05hello", "length"),
    "a sign": (PREFIX + b"+5hello", "length"),
    "the length in characters": (PREFIX + "1é".encode(), "length"),
    "too large": (text_message(b"a" * MAX_SIZE), "the limit for a text is 131,072"),
}


@pytest.mark.parametrize("text", READABLE.values(), ids=READABLE)
def test_readable_text_is_a_text(text: str) -> None:
    assert read(text_message(text.encode())) == Reading(form="text", effects=(Effect(kind="text"),), text=text)


@pytest.mark.parametrize("content", UNREADABLE.values(), ids=UNREADABLE)
def test_hash_or_hidden_content_is_other(content: bytes) -> None:
    assert read(text_message(content)) == Reading(form="text", effects=(Effect(kind="other", type="eip191"),))


@pytest.mark.parametrize(("message", "fault"), REFUSED.values(), ids=REFUSED)
def test_refusal_of_a_text_names_the_fault(message: bytes, fault: str) -> None:
    with pytest.raises(Unreadable, match=fault):
        read(message)
