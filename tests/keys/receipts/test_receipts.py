"""Tests of receipts: how they are parsed and stored, how many one signer may send, and the proof in a STORED
receipt.
"""

from typing import Any

import msgspec
import pytest
from django.db import transaction

from keys.models import Receipt, Statement
from keys.receipts import receipts
from keys.receipts.receipts import (
    MAX_BYTES,
    MAX_PER_SIGNER,
    BadReceipt,
    find,
    fingerprint,
    issue,
    parse,
    store,
)
from keys.receipts.storage_proofs import issue_keygen_receipt, prove_possession, stored_parties, verify_possession
from mpc.identity import Identity
from tests.life import Vertex, start_blocked
from tests.mpc.simulator import identity, key

RID, GID, DIGEST = bytes([1] * 32), bytes([2] * 32), bytes([3] * 32)
pytestmark = pytest.mark.django_db


def receipt(party: str = "a", kind: str = "CONFIRMED", **changed: Any) -> bytes:
    fields: dict[str, Any] = {"kind": kind, "subject": RID, "gid": GID, "k": 1, "digest": DIGEST}
    return issue(identity(party), **fields | changed)


def signed(payload: bytes, by: Identity) -> bytes:
    return msgspec.msgpack.encode([payload, by.sign(receipts.TAG, payload)])


def payload(**changed: Any) -> bytes:
    fields = {
        "version": 1,
        "kind": "STORED",
        "subject": RID,
        "gid": GID,
        "k": 1,
        "digest": DIGEST,
        "party": identity("a").public,
        "body": {},
    }
    return msgspec.msgpack.encode(list((fields | changed).values()))


def test_receipts_are_deterministic() -> None:
    assert receipt() == receipt()
    found = parse(receipt(body={"b": 1, "a": 2}))
    assert (found.kind, found.subject, found.gid, found.k, found.digest) == ("CONFIRMED", RID, GID, 1, DIGEST)
    assert found.party == identity("a").public
    assert len({fingerprint(receipt()), fingerprint(receipt(k=2)), fingerprint(receipt("b"))}) == 3


@pytest.mark.parametrize(
    "encoded",
    [
        pytest.param(b"", id="empty"),
        pytest.param(b"\xc1", id="not msgpack"),
        pytest.param(b"\x90", id="empty list"),
        pytest.param(msgspec.msgpack.encode([b"x", b"y"]), id="malformed payload"),
        pytest.param(msgspec.msgpack.encode([payload(), bytes(64)]), id="wrong signature"),
        pytest.param(msgspec.msgpack.encode([payload(), b""]), id="no signature"),
        pytest.param(signed(payload(), identity("b")), id="another signer"),
        pytest.param(signed(payload(version=2), identity("a")), id="unknown version"),
        pytest.param(signed(payload(kind="BLESSED"), identity("a")), id="unknown kind"),
        pytest.param(signed(payload(subject=bytes(31)), identity("a")), id="short subject"),
        pytest.param(signed(payload(gid=b""), identity("a")), id="empty gid"),
        pytest.param(signed(payload(digest=bytes(31)), identity("a")), id="short digest"),
        pytest.param(signed(payload(k=-1), identity("a")), id="negative k"),
        pytest.param(signed(payload(k=2**32), identity("a")), id="k too large"),
        pytest.param(signed(payload(party=bytes(31)), identity("a")), id="short party"),
        pytest.param(signed(payload(body=[]), identity("a")), id="body is a list"),
        pytest.param(signed(payload() + b"\0", identity("a")), id="byte after the payload"),
        pytest.param(signed(payload(body={"x": bytes(MAX_BYTES)}), identity("a")), id="too long"),
        pytest.param(receipt() + b"\0", id="byte after the receipt"),
        pytest.param(b"\x91" * 100_000, id="nested too deeply"),
    ],
)
def test_invalid_receipt_is_refused(encoded: bytes) -> None:
    with pytest.raises(BadReceipt):
        parse(encoded)


def test_receipt_with_a_changed_bit_is_refused() -> None:
    whole = receipt()
    for at in range(0, len(whole), 7):
        changed = bytearray(whole)
        changed[at] ^= 1
        with pytest.raises(BadReceipt):
            parse(bytes(changed))


def test_receipts_are_stored_once_and_returned_in_order() -> None:
    first, second = receipt(), receipt("b")
    assert [store(each, parse(each)) for each in (first, second, first)] == [True, True, False]
    store(receipt(subject=GID), parse(receipt(subject=GID)))
    assert [encoded for encoded, _ in find(RID)] == [first, second]


def test_number_of_stored_receipts_of_a_signer_is_limited() -> None:
    for number in range(MAX_PER_SIGNER + 10):
        encoded = receipt(kind="DELETED", k=number)
        store(encoded, parse(encoded))
    assert Receipt.objects.count() == MAX_PER_SIGNER
    for other in (receipt("b", "DELETED"), receipt(kind="CONFIRMED")):
        assert store(other, parse(other)), "the limit applies to each signer and kind"


def test_first_preimage_of_a_statement_is_kept() -> None:
    for preimage in (b"first", b"second"):
        receipts.store_statement(subject=RID, digest=DIGEST, preimage=preimage)
    assert [bytes(row.preimage) for row in Statement.objects.all()] == [b"first"]


class TestStored:
    """Tests of STORED receipts, which prove that their signer has its own new share of the key."""

    results = staticmethod(lambda: key("abc", 2))

    def stored(self, party: str, proof: Any, digest: bytes = DIGEST) -> bytes:
        return receipt(party, "STORED", digest=digest, body={"proof": proof})

    def proof(self, party: str, digest: bytes = DIGEST) -> bytes:
        return prove_possession(self.results()[identity(party).public].share, digest)

    def public_share(self, party: str) -> bytes:
        description = self.results()[identity(party).public].share.description()
        return description.public_shares[description.identities.index(identity(party).public)]

    def proof_is_valid(self, encoded: bytes, party: str) -> bool:
        return verify_possession(parse(encoded), scheme="ecdsa", public_share=self.public_share(party))

    def test_proof_is_valid_only_for_its_share_signer_and_digest(self) -> None:
        assert self.proof_is_valid(self.stored("a", self.proof("a")), "a")
        assert not self.proof_is_valid(self.stored("a", self.proof("a", RID)), "a")
        assert not self.proof_is_valid(self.stored("a", self.proof("a"), digest=RID), "a")
        assert not self.proof_is_valid(self.stored("a", self.proof("b")), "a")
        assert not self.proof_is_valid(self.stored("b", self.proof("a")), "a"), (
            "a party can't use the proof of another party"
        )

    @pytest.mark.parametrize("proof", [None, b"", bytes(65), bytes(64), "x" * 65, 7, [1]])
    def test_malformed_proof_is_refused(self, proof: Any) -> None:
        assert not self.proof_is_valid(self.stored("a", proof), "a")

    def test_only_valid_proofs_by_parties_of_the_key_count(self) -> None:
        for encoded in (
            self.stored("a", self.proof("a")),
            self.stored("b", self.proof("a")),
            self.stored("c", self.proof("c", RID), digest=RID),
            self.stored("d", self.proof("a")),
        ):
            store(encoded, parse(encoded))
        shares = {identity(party).public: self.public_share(party) for party in "abc"}
        found = stored_parties(subject=RID, scheme="ecdsa", digest=DIGEST, public_shares=shares)
        assert found == {identity("a").public}

    def test_stored_receipt_is_issued_only_once(self, vertex: Vertex) -> None:
        share = self.results()[identity("a").public].share
        first = issue_keygen_receipt(identity=identity("a"), share=share, sid=RID, digest=DIGEST)
        assert issue_keygen_receipt(identity=identity("a"), share=share, sid=RID, digest=GID) == first
        assert parse(first).digest == DIGEST


@pytest.mark.parametrize("order", ["ab", "ba"])
def test_workers_that_store_the_same_receipts_do_not_deadlock(transactional_db: None, order: str) -> None:
    given = {encoded: parse(encoded) for encoded in map(receipt, order)}
    first, second = receipts.in_storing_order(given.items())
    with transaction.atomic():
        store(*first)
        other = start_blocked(transaction.atomic(lambda: receipts.store_all(given)))
        store(*second)
    other.result()
    assert Receipt.objects.count() == 2
