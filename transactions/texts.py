"""The decision whether a person can read a signed text. All chains' readers use it."""

import re
import unicodedata

_HASH = 32  # bytes
_HASH_IN_HEX = re.compile(b"(0[xX])?[0-9a-fA-F]{64}")
# Letters and marks that are drawn as nothing (Unicode's Default_Ignorable_Code_Point). The last line allows one
# variation selector after a character that may be an emoji.
_INVISIBLE = re.compile(
    r"[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u3164\ufe00-\ufe0d\uffa0\U000e0100-\U000e01ef]"
    r"|(?<![\u203c-\u3299\U0001f000-\U0001faff©®])[\ufe0e\ufe0f](?!\u20e3)"
)


def readable_text(content: bytes) -> str | None:
    """Return the text, or None if it may be a hash, such as that of a Safe's transaction, or can hide something."""
    return None if len(content) == _HASH or _HASH_IN_HEX.fullmatch(content) else visible_text(content)


def visible_text(content: bytes) -> str | None:
    """Return the text, or None if it is not UTF-8 or has a character that a person can't see."""
    try:
        text = content.decode()
    except UnicodeDecodeError:
        return None
    # Control, format, private and unassigned characters are not printable. Bidirectional overrides are of the format.
    visible = (each.isprintable() or each in "\n\r\t" or unicodedata.category(each) == "Zs" for each in set(text))
    return text if all(visible) and not _INVISIBLE.search(text) else None
