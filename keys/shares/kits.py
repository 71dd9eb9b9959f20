"""The record of each recovery kit that may exist: in the keystore's journal first, and then in the ledger."""

from collections.abc import Collection
from datetime import datetime, timedelta

import msgspec
from django.db import transaction

from audit import services as audit
from audit.models import Kit
from audit.services.holdings import SHORTEST_PAUSE
from keys import clock
from keystore import keystore
from mpc.kit.header import Header, certified
from mpc.schemes import scheme_of

JOURNAL = "kit/"  # then the kit's id


class Record(msgspec.Struct, frozen=True, array_like=True):
    """A kit in the journal."""

    certificate: bytes
    since: datetime


def record_kit(certificate: bytes) -> Kit:
    """Record a kit, unless it is recorded. Raise Malformed for an invalid certificate. Only workers can call this."""
    header, journal = certified(certificate), keystore().journal
    name = JOURNAL + header.id.hex()
    if (stored := journal.read(name)) is None:
        stored = msgspec.msgpack.encode(Record(certificate, clock.now()))
        journal.replace(name, stored)
    record = msgspec.msgpack.decode(stored, type=Record)
    return _store(header, record)[0]


def store_kit(certificate: bytes) -> bool:
    """Do `record_kit` without the journal, which `reconcile_kits` then updates. Return whether the kit is new."""
    return _store(certified(certificate), Record(certificate, clock.now()))[1]


@transaction.atomic
def _store(header: Header, record: Record) -> tuple[Kit, bool]:
    fields = {"public_key": header.public_key, "certificate": record.certificate, "since": record.since}
    times = {"changed_at": record.since, "due_at": record.since + timedelta(seconds=SHORTEST_PAUSE)}
    kit, is_new = Kit.objects.get_or_create(id=header.id.hex(), defaults=fields | times)
    if is_new:
        data = {
            "public_key": public_key_of(header),
            "threshold": header.threshold,
            "custodians": len(header.custodians),
        }
        audit.record(action="kit.recorded", actor="system", subject=kit.id, data=data)
    return kit, is_new


def reconcile_kits() -> None:
    """Give the journal and the ledger each kit that only the other one has. Only workers can call this."""
    journal = keystore().journal
    journaled = {name.removeprefix(JOURNAL) for name in journal.list(JOURNAL)}
    for kit_id in sorted(journaled ^ set(Kit.objects.values_list("id", flat=True))):
        stored = journal.read(JOURNAL + kit_id)
        known = Kit.objects.get(id=kit_id) if stored is None else msgspec.msgpack.decode(stored, type=Record)
        record_kit(bytes(known.certificate))


def public_key_of(header: Header) -> str:
    """Return a kit's public key as the API has it."""
    return scheme_of(header.scheme).external_key(header.public_key).hex()


def encodings_of(public_key: str) -> list[bytes]:
    """Return the values of `Kit.public_key` that a public key of the API can have. BIP340 omits the first byte."""
    return [prefix + bytes.fromhex(public_key) for prefix in (b"", b"\2", b"\3")]


def certificates_of(public_keys: Collection[str]) -> dict[str, dict[str, str]]:
    """Return the certificates (hex) by their kits' ids, for each of these public keys of the API."""
    named = {encoded: each for each in public_keys for encoded in encodings_of(each)}
    found: dict[str, dict[str, str]] = {each: {} for each in public_keys}
    for kit in Kit.objects.filter(public_key__in=list(named)).order_by("id"):
        found[named[bytes(kit.public_key)]][kit.id] = bytes(kit.certificate).hex()
    return found
