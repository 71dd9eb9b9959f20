"""The paths of journal records in Vault's KV mount: ``<kind>/<two hex digits>/<the rest of the name>``.

KV decrypts each name that it lists. So each kind of record has a folder, which a hash divides into 256 small ones.
The storage `file` makes a file name of each encrypted part of a path, which limits a part to about 100 characters. So
digests are written in base64, and a rest that is still too long continues in subfolders.

A folder per party would need one call per key at startup. A journal in layout 1 is migrated all at once, because
reading two layouts would double the lookups that find nothing.
"""

import base64
import hashlib
import re

from keystore.sealing import flat_name, journal_name

_KIND = 32  # the most characters of a name's first word that its folder takes
_PART = 96
_NO_REST = "="
_DIGEST = re.compile(r"(?<=\.)[0-9a-f]{64}(?=\.|\Z)")
_PACKED = re.compile(r"~([A-Za-z0-9_-]{43})")


def kind_of(name: str) -> str:
    """Return the folder of all records whose names begin with the same word as this one."""
    return name.partition("/")[0][:_KIND]


def path_of(name: str) -> str:
    """Return the path of a record. Raises InvalidName."""
    kind = kind_of(name)
    rest = _DIGEST.sub(_packed, flat_name(name).removeprefix(kind)) or _NO_REST
    parts = (rest[start : start + _PART] for start in range(0, len(rest), _PART))
    return "/".join((kind, hashlib.sha256(name.encode()).hexdigest()[:2], *parts))


def name_at(path: str) -> str:
    """Return the name of the record for which `path_of` returns this path."""
    kind, *below = path.split("/")
    return journal_name(kind + _PACKED.sub(_unpacked, "".join(below[1:]).removeprefix(_NO_REST)))


def _packed(digest: re.Match[str]) -> str:
    return "~" + base64.urlsafe_b64encode(bytes.fromhex(digest[0])).decode().rstrip("=")


def _unpacked(packed: re.Match[str]) -> str:
    return base64.urlsafe_b64decode(packed[1] + "=").hex()
