"""The size of each protocol message. Steps are named as in docs/internals/cryptography.md.

Sizes are payload bytes at t = t' = 2, without msgpack's lengths. Each further coefficient adds 98 to an opening, 96 on
Ed25519. A `Promise` also contains the dealer's receipt, and the certificates of the key's kits. A `Part` is listed for
one custodian. R2's messages are smaller from a party that doesn't deal or departs, and I2 sends the same two.

An encoded item has L bytes: its fields, 2 to 4 bytes for each length, and 1. A bundle of k items takes at most
k·(L + 3) + 4.
"""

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
COLUMNS = ("ecdsa", "bip340", "ed25519")
MESSAGES = {
    "Commitment": (32, 32, 32),  # K1, S1, to all
    "KeygenOpening": (260, 260, 256),  # K2, to all
    "KeygenDeal": (129, 64, 64),  # K2, to each
    "EchoedAnswer": (8_512, None, None),  # K3, R3, to each
    "Puncturing": (6_144, None, None),  # K4, R4, to each
    "EchoedOutcome": (None, 129, 128),  # K4, to all
    "Outcome": (97, 97, 96),  # K4, R5, to all
    "Promise": (32, 32, 32),  # R1, to all
    "ReshareOpening": (260, 260, 256),  # R2, to all
    "ReshareDeal": (129, 64, 64),  # R2, to each
    "SignExtension": (4_720, None, None),  # S1, to each
    "SignProduct": (44_068, None, None),  # S2, to each
    "SignShare": (64, None, None),  # S4, to all
    "FrostCommitment": (None, 66, 64),  # F1, to all
    "FrostShare": (None, 64, 64),  # F2, to all
    "ImportCommitment": (32, 32, 32),  # I1, to all
    "ExportReady": (32, 32, 32),  # X1, to all
    "ExportShare": (32, 32, 32),  # X2, to each
    "Consent": (129, 129, 128),  # C1, to all
    "Part": (18_545, 18_545, 18_544),  # C2, to each
    "KitDigest": (32, 32, 32),  # C3, to all
}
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
    for name, sizes in MESSAGES.items():
        for scheme, size in zip(COLUMNS, sizes, strict=True):
            if size is not None:
                stated[scheme][name] = size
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
