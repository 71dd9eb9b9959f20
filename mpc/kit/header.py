"""A kit's header, and the certificate by which all parties of the key have agreed to it. Both are public."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from itertools import accumulate
from typing import Annotated, Final, Literal

from msgspec import Meta

from mpc import proofs
from mpc.errors import Malformed
from mpc.group import Draw, Group
from mpc.hashing import TH
from mpc.identity import Identity, verify
from mpc.schemes import group_of
from mpc.sealing import is_public_key
from mpc.shares import Share, check_quorum
from mpc.sharing import evaluate, ranks
from mpc.wire import MAX_PARTIES, Count, Hash, Identities, Message, Points, Proof, Signature, decode, encode

FORMAT: Final = "vertex-kit/1"
MAX_CUSTODIANS: Final = 7
MAX_NAMED_BYTES: Final = 32_000  # of the certificates that one party names in a reshare, so that its record can be read
OUTSIDE: Final = b""  # the owner of a custodian's key that belongs to no party


class Custodian(Message):
    """A custodian's X25519 key. `owner`: the party whose company has it, or `OUTSIDE`. That is only declared."""

    key: Hash
    owner: Annotated[bytes, Meta(max_length=32)]


Custodians = Annotated[tuple[Custodian, ...], Meta(max_length=MAX_CUSTODIANS)]


class Header(Message):
    """The statement that any `threshold` of the `custodians` can recover a key. They are numbered from 1.

    `gid`, `parties` and `feldman` describe the generation of shares that made the kit.
    """

    format: Literal["vertex-kit/1"]
    sid: Hash
    scheme: str
    gid: Hash
    parties: Identities
    feldman: Points
    chain_code_hash: Hash
    threshold: Count
    custodians: Custodians

    @property
    def id(self) -> bytes:
        """The kit's id, 32 B."""
        return TH("kit/header", encode(self))

    @property
    def terms(self) -> tuple[int, frozenset[tuple[bytes, bytes]]]:
        """The threshold, and each custodian's key and owner. Kits of one key with equal terms are the same risk.

        A party that withholds its consent can complete a certificate alone, in each session that it makes fail. So
        decisions and reshares go by the terms, which operators have approved, and not by the number of certificates.
        """
        return self.threshold, frozenset((each.key, each.owner) for each in self.custodians)

    @property
    def public_key(self) -> bytes:
        """The public key, as the scheme's group encodes it."""
        return self.feldman[0]

    @property
    def group(self) -> Group:
        return group_of(self.scheme)

    def owned_by_leavers(self, quorum: Collection[bytes]) -> int:
        """Return the number of custodians' keys that belong to parties which are not in this quorum."""
        return sum(each.owner != OUTSIDE and each.owner not in quorum for each in self.custodians)


class Consent(Message):
    """One party's agreement to a header: its signature, and a proof that it has its share."""

    signature: Signature
    proof: Proof


class Certificate(Message):
    """A header with the consent of each of its parties, in their order.

    Its proofs together need the private key. So a vertex can accept a certificate from any sender, without knowing the
    parties of that time, and fewer than t parties can't invent one.
    """

    header: Header
    consents: Annotated[tuple[Consent, ...], Meta(max_length=MAX_PARTIES)]


def fewest_owners(threshold: int, owners: Sequence[bytes] | Sequence[str]) -> int:
    """Return the least number of owners that have `threshold` keys. All custodians outside count as one owner."""
    totals = accumulate(sorted(Counter[bytes | str](owners).values(), reverse=True))
    return 1 + sum(total < threshold for total in totals)


def check_custodians(threshold: int, custodians: Sequence[Custodian], parties: Collection[bytes]) -> None:
    """Raise ValueError unless 1 ≤ m ≤ k ≤ 7, the keys are valid and distinct, and each owner is a party or outside."""
    if not 1 <= threshold <= len(custodians) <= MAX_CUSTODIANS:
        raise ValueError(f"a kit needs 1 to {MAX_CUSTODIANS} custodians, and a threshold from 1 to their number")
    if not all(is_public_key(each.key) for each in custodians):
        raise ValueError("a custodian's key is not a valid X25519 public key")
    if len({each.key for each in custodians}) != len(custodians):
        raise ValueError("two custodians have the same key")
    if any(each.owner != OUTSIDE and each.owner not in parties for each in custodians):
        raise ValueError("the owner of a custodian's key is not a party of the key")


def consent_to(header: Header, me: Identity, share: Share, draw: Draw) -> Consent:
    """Return this party's consent."""
    proof = proofs.prove_share(header.group, share.scalar, me.public, header.id, draw)
    return Consent(me.sign("kit/header", header.id), proof)


def check_consent(header: Header, party: bytes, consent: Consent) -> None:
    """Raise Malformed unless this party has agreed to the header with its identity key and its share."""
    group = header.group
    if not verify(party, "kit/header", (header.id,), consent.signature):
        raise Malformed("a party has not signed the kit's header")
    public_share = evaluate(group, list(map(group.decode, header.feldman)), ranks(header.parties)[party])
    if public_share.is_identity or not proofs.verify_share(group, public_share, party, header.id, consent.proof):
        raise Malformed("a party has not proved its share for the kit's header")


def check_certificate(certificate: Certificate) -> Header:
    """Return the certified header. Raises Malformed. The caller must compare its public key with the expected one."""
    header = certificate.header
    try:
        group_of(header.scheme)
        check_quorum(len(header.feldman), header.parties)
        check_custodians(header.threshold, header.custodians, header.parties)
    except ValueError as error:
        raise Malformed(f"the kit's header is invalid: {error}") from error
    if len(certificate.consents) != len(header.parties):
        raise Malformed("the kit's header does not have one signature of each party")
    for party, consent in zip(header.parties, certificate.consents, strict=True):
        check_consent(header, party, consent)
    return header


def certified(encoded: bytes) -> Header:
    """Return the header of an encoded certificate, as `check_certificate` does."""
    return check_certificate(decode(Certificate, encoded))


def certificates_by_id(encoded: Sequence[bytes], public_key: bytes) -> dict[bytes, bytes]:
    """Return one party's list of certificates by their kits' ids. Raises Malformed unless all are for this key."""
    if sum(map(len, encoded)) > MAX_NAMED_BYTES:
        raise Malformed("the certificates of the recovery kits are too long")
    headers = list(map(certified, encoded))
    found = {header.id: each for header, each in zip(headers, encoded, strict=True) if header.public_key == public_key}
    if len(found) != len(encoded):
        raise Malformed("a recovery kit is named twice, or belongs to another key")
    return found
