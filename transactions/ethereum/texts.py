"""Signed texts (EIP-191, version 0x45), and the decision whether a person can read one."""

import re
import unicodedata

from transactions.effects import Effect, Reading, Unreadable
from transactions.ethereum.addresses import WORD
from transactions.ethereum.rlp import MAX_SIZE

PREFIX = b"\x19Ethereum Signed Message:\n"
_HASH_IN_HEX = re.compile("(0[xX])?[0-9a-fA-F]{64}")
# Letters and marks that are drawn as nothing (Unicode's Default_Ignorable_Code_Point). The last line allows one
# variation selector after a character that may be an emoji.
_INVISIBLE = re.compile(
    r"[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u3164\ufe00-\ufe0d\uffa0\U000e0100-\U000e01ef]"
    r"|(?<![\u203c-\u3299\U0001f000-\U0001faff©®])[\ufe0e\ufe0f](?!\u20e3)"
)


def text_message(text: bytes) -> bytes:
    """Return the message whose Keccak-256 `personal_sign` signs."""
    return b"%b%d%b" % (PREFIX, len(text), text)


def read_text(message: bytes) -> Reading:
    """Return the reading of a message that begins with `PREFIX`. Raise Unreadable if it has a wrong length."""
    if len(message) > MAX_SIZE:
        raise Unreadable(f"the message has {len(message):,} bytes, and the limit for a text is {MAX_SIZE:,}")
    text = _readable(_content(message[len(PREFIX) :]))
    effect = Effect(kind="other", type="eip191") if text is None else Effect(kind="text")
    return Reading(form="text", effects=(effect,), text=text)


def _content(rest: bytes) -> bytes:
    """Return the bytes after their decimal length. They may begin with digits too, but at most one split fits."""
    for digits in range(1, len(str(len(rest))) + 1):
        if rest[:digits] == b"%d" % (len(rest) - digits):
            return rest[digits:]
    raise Unreadable("the text (EIP-191) is not preceded by its length in bytes, in decimal without leading zeros")


def _readable(content: bytes) -> str | None:
    """Return the text, or None if it may be a hash, such as that of a Safe's transaction, or can hide something."""
    try:
        text = content.decode()
    except UnicodeDecodeError:
        return None
    if len(content) == WORD or _HASH_IN_HEX.fullmatch(text) or _INVISIBLE.search(text):
        return None
    # Control, format, private and unassigned characters are not printable. Bidirectional overrides are of the format.
    visible = (each.isprintable() or each in "\n\r\t" or unicodedata.category(each) == "Zs" for each in set(text))
    return text if all(visible) else None
