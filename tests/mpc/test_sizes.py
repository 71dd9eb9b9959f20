"""Tests that messages have the sizes that docs/internals/cryptography.md states."""

import re
from collections import defaultdict
from pathlib import Path
from typing import Any
from unittest.mock import patch

import msgspec
import pytest

from mpc import channel
from mpc.wire import encode
from tests.mpc.transcripts import SCENARIOS, transcript

pytestmark = pytest.mark.check

PAGE = Path(__file__).parents[2] / "docs" / "internals/cryptography.md"
ROW = re.compile(
    r"^\| [A-Z]\d(?:, [KRS]\d)* \| `(\w+)` \| (?:all|each) \| ([\d,]+|–) \| ([\d,]+|–) \| ([\d,]+|–) \|$", re.MULTILINE
)
COLUMNS = ("ecdsa", "bip340", "ed25519")
Sizes = dict[str, dict[str, int]]


def payload(value: Any) -> int:
    """Return the total number of bytes in all fields of a message."""
    if isinstance(value, bytes):
        return len(value)
    if isinstance(value, msgspec.Struct):
        return sum(payload(getattr(value, name)) for name in value.__struct_fields__)
    return sum(map(payload, value)) if isinstance(value, tuple) else 0


@pytest.fixture(scope="module")
def sent() -> Sizes:
    """Return the largest size of each kind of message in the recorded sessions, by scheme and kind."""
    sizes: dict[str, dict[str, int]] = defaultdict(dict)
    for name in SCENARIOS:
        of_scheme = sizes[name.partition("-")[0]]

        def record_size(message: msgspec.Struct, of_scheme: dict[str, int] = of_scheme) -> bytes:
            kind = type(message).__name__
            if not kind.endswith(("Fields", "Bundle")):  # skip hellos and batches
                of_scheme[kind] = max(payload(message), of_scheme.get(kind, 0))
            return encode(message)

        with patch.object(channel, "encode", record_size):
            transcript(name)
    return sizes


def test_every_message_has_its_documented_size(sent: Sizes) -> None:
    stated: Sizes = {scheme: {} for scheme in COLUMNS}
    for name, *sizes in ROW.findall(PAGE.read_text()):
        for scheme, size in zip(COLUMNS, sizes, strict=True):
            if size != "–":
                stated[scheme][name] = int(size.replace(",", ""))
    assert stated == sent


def test_documented_sums_per_ordered_pair_are_right(sent: Sizes) -> None:
    """Add up the bytes that one party sends to one other party. A broadcast counts once for each receiver."""

    def total(scheme: str, *names: str) -> int:
        return sum(sent[scheme][name] for name in names)

    page = " ".join(PAGE.read_text().split())
    sign = total("ecdsa", "Commitment", "SignExtension", "SignProduct", "SignShare")
    setup = total("ecdsa", "Commitment", "KeygenOpening", "KeygenDeal", "EchoedAnswer", "Puncturing", "Outcome")
    assert f"{sign / 1000:.1f} kB for an ECDSA signature and {setup / 1000:.1f} kB for a set-up" in page
    frost = total("bip340", "FrostCommitment", "FrostShare")
    key = total("bip340", "Commitment", "KeygenOpening", "KeygenDeal", "EchoedOutcome")
    assert f"{frost} B for a BIP340 signature and {key} B for a key" in page
