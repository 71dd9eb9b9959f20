"""Certificates in the keystore's journal: signed receipts that together prove the outcome of a reshare attempt.

A commit certificate is stored before the old share is erased, a completion certificate before the new share becomes
active. If the database is restored from a backup, the vertex learns the outcomes again from its certificates.
"""

from collections.abc import Iterator, Set
from enum import StrEnum

import msgspec
from django.db import transaction

from keys.receipts import receipts
from keystore import keystore
from reshare.evidence import preimages


class CertificateKind(StrEnum):
    """The outcome that a certificate proves."""

    COMMIT = "commit"
    COMPLETION = "completion"


# The kind of receipts that each kind of certificate contains.
_RECEIPTS = {CertificateKind.COMMIT: receipts.CONFIRMED, CertificateKind.COMPLETION: receipts.DELETED}


class OutcomeCertificate(msgspec.Struct, frozen=True, array_like=True):
    """The receipts that prove the outcome of attempt `rid`, and the attempt's signed description (`preimage`)."""

    rid: bytes
    receipts: tuple[bytes, ...]
    preimage: bytes


def _name(kind: CertificateKind, identity: bytes, gid: bytes) -> str:
    return f"{kind}/{identity.hex()}/{gid.hex()}"


def write(kind: CertificateKind, *, identity: bytes, gid: bytes, rid: bytes) -> None:
    """Store this vertex's receipts that prove the outcome of attempt `rid`. The certificate is durable on return.

    Keep an existing certificate that has all these receipts. It may have more, because a restored database may have
    lost some.
    """
    encoded_receipts = tuple(encoded for encoded, receipt in receipts.find(rid) if receipt.kind == _RECEIPTS[kind])
    preimage = preimages.stored_preimage(rid)
    known = read(kind, identity, gid)
    if preimage is None or (known is not None and known.rid == rid and set(encoded_receipts) <= set(known.receipts)):
        return
    entry = OutcomeCertificate(rid, encoded_receipts, preimage)
    keystore().journal.replace(_name(kind, identity, gid), msgspec.msgpack.encode(entry))


def read(kind: CertificateKind, identity: bytes, gid: bytes) -> OutcomeCertificate | None:
    """Return a party's certificate of this kind about a reshare of the shares `gid`, or None if there is none."""
    data = keystore().journal.read(_name(kind, identity, gid))
    return msgspec.msgpack.decode(data, type=OutcomeCertificate) if data is not None else None


def restore(identity: bytes, gid: bytes) -> None:
    """Copy the receipts of a party's commit and completion certificates from the journal to the database."""
    for kind in CertificateKind:
        certificate = read(kind, identity, gid)
        if certificate is not None:
            with transaction.atomic():
                for encoded in certificate.receipts:
                    receipts.store(encoded, receipts.parse(encoded))


def all_certificates(*, without: Set[str]) -> Iterator[tuple[bytes, bytes, OutcomeCertificate]]:
    """Yield the party's identity, the `gid` and the certificate for every certificate in the journal.

    Leave out those of the generations in `without` (`<identity>/<gid>` in hex).
    """
    for kind in CertificateKind:
        for entry in keystore().journal.list(f"{kind}/"):
            _, identity, gid = entry.split("/")
            is_left_out = f"{identity}/{gid}" in without
            found = None if is_left_out else read(kind, bytes.fromhex(identity), bytes.fromhex(gid))
            if found is not None:
                yield bytes.fromhex(identity), bytes.fromhex(gid), found
