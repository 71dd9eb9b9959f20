"""The changes that an attacker makes to a message field. They depend on the field's type and on the curve's group."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from mpc.group import SECP256K1, Group
from mpc.wire import SetupKey
from tests.mpc.attacks.encodings import invalid_points, not_reduced, with_other_length
from tests.mpc.attacks.places import ATTACKED
from tests.mpc.simulator import flipped, identity

# Classes of changed values. `lie`: a valid but false value. `invalid`: a value of the right length that is not a point
# or not reduced. `shape`: a value that does not parse.
Class = Literal["lie", "invalid", "shape"]

STRANGER = identity("stranger").public
SETUP_KEY = SetupKey(key=SECP256K1.generator.to_bytes(), zero_commitment=bytes(32))


@dataclass(frozen=True)
class Known:
    """The values of a field that the attacker knows: its own, another party's, and its own from an earlier session."""

    own: Any
    other: Any
    earlier: Any


Change = Callable[[Known], Any]
Changes = dict[Class, Mapping[str, Change]]


@dataclass(frozen=True)
class Manipulation:
    name: str
    kind: Class
    change: Change


def manipulations(field_type: str, group: Group) -> Iterator[Manipulation]:
    """Yield all changes that the tests make to a field."""
    if field_type.endswith(" | None"):
        yield Manipulation("missing", "lie", lambda known: None)
    field_type = field_type.removesuffix(" | None")
    if field_type in ("Opening", "Deal"):  # the tests change the fields inside it instead
        return
    for kind, changes in _BY_FIELD_TYPE[_short(field_type)](field_type, group).items():
        for name, change in changes.items():
            yield Manipulation(name, kind, change)


def _short(field_type: str) -> str:
    """Return the name under which `_BY_FIELD_TYPE` lists the changes for this field type."""
    if not field_type.startswith("Annotated["):
        return field_type
    inner = field_type.removeprefix("Annotated[").split(", Meta")[0]
    return "blob" if "min_length" in field_type and inner == "bytes" else inner


def _replaced(items: tuple[Any, ...], at: int, item: Any) -> tuple[Any, ...]:
    changed = list(items)
    changed[at] = item
    return tuple(changed)


_FROM_ELSEWHERE: Mapping[str, Change] = {"another's": lambda k: k.other, "an earlier one": lambda k: k.earlier}
_WRONG_LENGTHS: Mapping[str, Change] = {
    "cut": lambda k: _cut(k.own),
    "longer": lambda k: k.own + bytes(2),
    "empty": lambda k: b"",
    "text": lambda k: "x" * len(k.own),
}


def _cut(item: bytes) -> bytes:
    """Shorten bytes, so that they are too short for a point or proof of any group."""
    return item[: len(item) // 32 * 32 - 1]


def _of_bytes(field_type: str, group: Group) -> Changes:
    return {
        "lie": {
            "first bit": lambda k: flipped(k.own, 0),
            "last bit": lambda k: flipped(k.own),
            "zeros": lambda k: bytes(len(k.own)),
            "ones": lambda k: b"\xff" * len(k.own),
            **_FROM_ELSEWHERE,
        },
        "shape": _WRONG_LENGTHS,
    }


def _of_proof(field_type: str, group: Group) -> Changes:
    return {**_of_bytes(field_type, group), "invalid": {"of another group": lambda k: with_other_length(k.own)}}


def _of_scalar(field_type: str, group: Group) -> Changes:
    return {
        "lie": {
            "one more": lambda k: group.encode_scalar(group.decode_scalar(k.own) + 1),
            "negative": lambda k: group.encode_scalar(-group.decode_scalar(k.own)),
            "zero": lambda k: bytes(32),
            **_FROM_ELSEWHERE,
        },
        "invalid": {"q": lambda k: not_reduced(group), "2^256 - 1": lambda k: b"\xff" * 32},
        "shape": _WRONG_LENGTHS,
    }


def _of_compressed_point(field_type: str, group: Group) -> Changes:
    """Return the changes for a point of the oblivious transfers. It is on secp256k1 and always has 33 bytes."""
    return {
        "lie": {
            "negated": lambda k: group.negate(group.decode(k.own)).to_bytes(),
            "generator": lambda k: group.generator.to_bytes(),
            **_FROM_ELSEWHERE,
        },
        "invalid": {
            name: lambda k, encoding=encoding: encoding(k.own)  # type: ignore[misc]
            for name, encoding in invalid_points(group).items()
        },
        "shape": _WRONG_LENGTHS,
    }


def _of_point(field_type: str, group: Group) -> Changes:
    changes = _of_compressed_point(field_type, group)
    changes["invalid"] = {**changes["invalid"], "of another group": lambda k: with_other_length(k.own)}
    return changes


def _of_blob(field_type: str, group: Group) -> Changes:
    sized = re.search(r"max_length=([\w.]+)", field_type)
    assert sized is not None
    if sized[1] == "8448":  # concatenated points
        return {
            "lie": {"first point negated": lambda k: flipped(k.own, 0), **_FROM_ELSEWHERE},
            "invalid": {
                "first point not on the curve": lambda k: (
                    invalid_points(group)["not on the curve"](k.own[:33]) + k.own[33:]
                ),
                "last point the identity": lambda k: k.own[:-33] + bytes(33),
            },
            "shape": _WRONG_LENGTHS,
        }
    changes = _of_bytes(field_type, group)
    changes["lie"] = {
        "middle bit": lambda k: flipped(k.own, len(k.own) // 64 * 32 - 1),
        "last bit": lambda k: flipped(k.own),
        **_FROM_ELSEWHERE,
    }
    if sized[1] == "PRODUCT_LENGTH":  # concatenated scalars, followed by a hash
        changes["lie"] = {**changes["lie"], "first scalar": lambda k: flipped(k.own, 31)}
        changes["invalid"] = {
            "first scalar q": lambda k: not_reduced(group) + k.own[32:],
            "η is q": lambda k: k.own[:43_776] + not_reduced(group) + k.own[43_808:],
        }
    elif sized[1] == "6144":  # 64 parts of 96 bytes; the receiver ignores the first byte of some, so change all 64
        changes["lie"] = {**changes["lie"], "a correction of each group": _each_96th}
    else:
        changes["lie"] = {**changes["lie"], "first bit": lambda k: flipped(k.own, 0)}
    return changes


def _each_96th(known: Known) -> bytes:
    return bytes(byte ^ (at % 96 == 0) for at, byte in enumerate(known.own))


def _of_free_bytes(field_type: str, group: Group) -> Changes:
    changes: dict[str, Change] = {
        "flipped": lambda k: flipped(k.own) if k.own else b"\0",
        "longer": lambda k: k.own + b"\0",
        "cut": lambda k: k.own[:-1],
        "empty": lambda k: b"",
        **_FROM_ELSEWHERE,
    }
    return {"lie": changes, "shape": {"text": lambda k: "text", "too long": lambda k: bytes(5 * 2**20)}}


def _of_tuple(field_type: str, group: Group) -> Changes:
    """Return the changes for a tuple of points, proofs or identities, whose items all have the same length."""
    lies: dict[str, Change] = {
        "one more": lambda k: (*k.own, k.own[-1]),
        "one less": lambda k: k.own[:-1],
        "none": lambda k: (),
        "swapped": lambda k: k.own[::-1],
        "one twice": lambda k: (k.own[0],) * len(k.own),
        **_FROM_ELSEWHERE,
    }
    invalid: dict[str, Change] = {"zeros in it": lambda k: _replaced(k.own, -1, bytes(len(k.own[0])))}
    if field_type == "Points":
        lies["the last another"] = lambda k: _replaced(k.own, -1, group.generator.to_bytes())
        no_point = invalid_points(group)["not on the curve"]
        invalid["one not on the curve"] = lambda k: _replaced(k.own, 0, no_point(k.own[0]))
    if field_type in ("Points", "Proofs"):
        invalid["one of another group"] = lambda k: _replaced(k.own, 0, with_other_length(k.own[0]))
    if field_type == "Identities":
        lies["a stranger"] = lambda k: tuple(sorted((*k.own[1:], STRANGER)))
    shapes: dict[str, Change] = {
        "too many": lambda k: k.own * 33,
        "an item cut": lambda k: _replaced(k.own, 0, _cut(k.own[0])),
        "an item longer": lambda k: _replaced(k.own, 0, k.own[0] + bytes(2)),
    }
    return {"lie": lies, "invalid": invalid, "shape": shapes}


def _of_count(field_type: str, group: Group) -> Changes:
    return {
        "lie": {
            "one more": lambda k: k.own + 1 if k.own is not None else 3,
            "none": lambda k: 0 if k.own else 7,
            "most": lambda k: 2**31 - 2,
        },
        "shape": {"negative": lambda k: -1, "too large": lambda k: 2**31, "text": lambda k: "2"},
    }


def _of_text(field_type: str, group: Group) -> Changes:
    return {
        "lie": {"another": lambda k: "another", "longer": lambda k: k.own + "x", "none": lambda k: ""},
        "shape": {"too long": lambda k: "x" * 129, "bytes": lambda k: b"x"},
    }


def _of_path(field_type: str, group: Group) -> Changes:
    return {
        "lie": {"another": lambda k: (*k.own, 1), "hardened": lambda k: (2**31 - 1,)},
        "shape": {"too long": lambda k: (0,) * 33, "negative": lambda k: (-1,)},
    }


def _of_receipts(field_type: str, group: Group) -> Changes:
    return {
        "lie": {"one more": lambda k: (*k.own, b"no receipt"), "many": lambda k: (b"x",) * 256},
        "shape": {"too many": lambda k: (b"x",) * 257, "too long": lambda k: (bytes(16_385),)},
    }


def _of_tweak(field_type: str, group: Group) -> Changes:
    """Return the changes for the field `tweak`, a tuple with at most one item. The honest message has one item."""
    return {
        "lie": {
            "none": lambda k: (),
            "no script tree": lambda k: (b"",),
            "another root": lambda k: (flipped(k.own[0]),),
            "no root": lambda k: (k.own[0][:-1],),
        },
        "shape": {"two": lambda k: k.own * 2, "too long": lambda k: (bytes(33),), "no list": lambda k: k.own[0]},
    }


def _of_items(field_type: str, group: Group) -> Changes:
    """Return the changes for a tuple that has one encoded message for each request of a batch."""
    lies: dict[str, Change] = {
        "one more": lambda k: (*k.own, k.own[-1]),
        "one less": lambda k: k.own[:-1],
        "none": lambda k: (),
        "swapped": lambda k: k.own[::-1],
        "one twice": lambda k: (k.own[0],) * len(k.own),
        **_FROM_ELSEWHERE,
    }
    invalid: dict[str, Change] = {
        "one empty": lambda k: _replaced(k.own, -1, b""),
        "one cut": lambda k: _replaced(k.own, -1, k.own[-1][:-1]),
        "one longer": lambda k: _replaced(k.own, -1, k.own[-1] + b"\0"),
    }
    shapes: dict[str, Change] = {
        "too many": lambda k: (b"",) * 1_001,
        "one too long": lambda k: _replaced(k.own, 0, bytes(41_001)),
        "a text": lambda k: _replaced(k.own, 0, "text"),
    }
    return {"lie": lies, "invalid": invalid, "shape": shapes}


def _of_offers(field_type: str, group: Group) -> Changes:
    """Return the changes for the offers in a batch's hello.

    An offer is the hash of a request, or empty if the sender refuses the request.
    """
    lies: dict[str, Change] = {
        "one more": lambda k: (*k.own, k.own[-1]),
        "one less": lambda k: k.own[:-1],
        "swapped": lambda k: k.own[::-1],
        "another request": lambda k: _replaced(k.own, ATTACKED, flipped(k.own[ATTACKED])),
        "one withdrawn": lambda k: _replaced(k.own, ATTACKED, b""),
        "all withdrawn": lambda k: (b"",) * len(k.own),
        **_FROM_ELSEWHERE,
    }
    shapes: dict[str, Change] = {
        "too many": lambda k: (b"",) * 1_001,
        "one too long": lambda k: _replaced(k.own, 0, bytes(33)),
    }
    return {"lie": lies, "shape": shapes}


def _of_setup_key(field_type: str, group: Group) -> Changes:
    """Return the change that adds an oblivious-transfer key to a message without one."""
    return {"lie": {"surplus": lambda k: k.own or SETUP_KEY}}


def _of_certificates(field_type: str, group: Group) -> Changes:
    """Return the changes for a key without recovery kits. tests/mpc/test_kit_reshare.py has keys with kits."""
    return {"lie": {"invented": lambda k: (b"kit",)}, "shape": {"too many": lambda k: (b"",) * 257}}


_BY_FIELD_TYPE: Mapping[str, Callable[[str, Group], Changes]] = {
    "Hash": _of_bytes,
    "IdentityKey": _of_bytes,
    "Proof": _of_proof,
    "Scalar": _of_scalar,
    "Point": _of_point,
    "CompressedPoint": _of_compressed_point,
    "SetupKey": _of_setup_key,
    "blob": _of_blob,
    "bytes": _of_free_bytes,
    "Receipt": _of_free_bytes,
    "Rules": _of_free_bytes,
    "Points": _of_tuple,
    "Proofs": _of_tuple,
    "Identities": _of_tuple,
    "Count": _of_count,
    "int": _of_count,
    "Text": _of_text,
    "Certificates": _of_certificates,
    "Items": _of_items,
    "Offers": _of_offers,
    "tuple[Count, ...]": _of_path,
    "tuple[Receipt, ...]": _of_receipts,
    "tuple[Tweak, ...]": _of_tweak,
}
