"""The record of each recovery kit that may exist: in the keystore's journal first, and then in the ledger."""

from collections.abc import Collection
from datetime import datetime, timedelta

import msgspec
from django.db import transaction
from django.db.models import Q

from audit import services as audit
from audit.holdings import SHORTEST_PAUSE
from audit.models import Kit
from keys import clock
from keys.models import ApiUser, KeyShare
from keys.shares.queries import has_kits
from keystore import keystore
from mpc.kit.header import Header, certified
from mpc.schemes import scheme_of

JOURNAL = "kit/"  # then the kit's id


class KitRecord(msgspec.Struct, frozen=True, array_like=True):
    """A kit in the journal."""

    certificate: bytes
    since: datetime


def record_kit(certificate: bytes) -> Kit:
    """Record a kit, unless it is recorded. Raise Malformed for an invalid certificate. Only workers can call this."""
    header, journal = certified(certificate), keystore().journal
    name = JOURNAL + header.id.hex()
    if (stored := journal.read(name)) is None:
        stored = msgspec.msgpack.encode(KitRecord(certificate, clock.now()))
        journal.replace(name, stored)
    record = msgspec.msgpack.decode(stored, type=KitRecord)
    return _store(header, record)[0]


def store_kit(certificate: bytes) -> bool:
    """Do `record_kit` without the journal, which `reconcile_kits` then updates. Return whether the kit is new."""
    return _store(certified(certificate), KitRecord(certificate, clock.now()))[1]


@transaction.atomic
def _store(header: Header, record: KitRecord) -> tuple[Kit, bool]:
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
        known = (
            read_kits(Q(id=kit_id), user=None)[0] if stored is None else msgspec.msgpack.decode(stored, type=KitRecord)
        )
        record_kit(bytes(known.certificate))


def public_key_of(header: Header) -> str:
    """Return a kit's public key as the API has it."""
    return scheme_of(header.scheme).external_key(header.public_key).hex()


def encodings_of(public_key: str) -> list[bytes]:
    """Return the values of `Kit.public_key` that a public key of the API can have. BIP340 omits the first byte."""
    return [prefix + bytes.fromhex(public_key) for prefix in (b"", b"\2", b"\3")]


def read_kits(wanted: Q, *, user: ApiUser | None) -> list[Kit]:
    """Return the kits that meet a condition and that an API user may see, the oldest first. Nothing else reads kits.

    `user` is None for operators, and for this vertex's own checks. A user sees the kits of the keys of which it has had
    a share. Anybody can invent a backup for a public key, so a restored share counts once operators have agreed to it.
    """
    kits = list(Kit.objects.filter(wanted).order_by("since", "id"))
    if user is None or not kits:
        return kits
    shares = user.shares.filter(public_key__in={bytes(kit.public_key) for kit in kits}).distinct()
    held = set(shares.filter(Q(backed_up_at=None) | Q(suspended="")).values_list("public_key", flat=True))
    parties = set(shares.values_list("identity__public", flat=True))
    return [kit for kit in kits if kit.public_key in held or parties.intersection(kit.header.parties)]


def certificates_of(public_keys: Collection[str], *, user: ApiUser | None) -> dict[str, dict[str, str]]:
    """Return the certificates (hex) of `read_kits` by their kits' ids, for each of these public keys of the API."""
    named = {encoded: public_key for public_key in public_keys for encoded in encodings_of(public_key)}
    found: dict[str, dict[str, str]] = {public_key: {} for public_key in public_keys}
    for kit in sorted(read_kits(Q(public_key__in=list(named)), user=user), key=lambda kit: kit.id):
        found[named[bytes(kit.public_key)]][kit.id] = bytes(kit.certificate).hex()
    return found


def certificates_of_share(share: KeyShare) -> dict[str, str]:
    """Return the certificates (hex) of a share's key by their kits' ids, for a reshare in which the share is dealt."""
    public_key = bytes(share.public_key or b"").hex()
    if not has_kits(encodings_of(public_key)):  # as with most keys, and each step of a dealer asks
        return {}
    return certificates_of([public_key], user=None)[public_key]
