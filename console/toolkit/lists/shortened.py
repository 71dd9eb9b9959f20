"""The whole ids and addresses for a shortened one, such as `02a1b2c3d4…e5f6a7`. Queries read ranges of indexes."""

import re
from collections.abc import Iterator
from typing import Any
from uuid import UUID

from django.apps import apps
from django.db.models import BinaryField, UUIDField

from audit.searching import stored_id
from keys.models import NamedAddress
from keys.shares.address_index import keys_by_address
from mpc.identity import encode_keygen_id

_SHORTENED = re.compile(r"([0-9a-z-]{6,100}) ?(?:…|\.{2,3}) ?([0-9a-z-]*)", re.ASCII | re.IGNORECASE)
_BEGINNING = re.compile(r"((?:0x)?[0-9a-f]{8,30})()", re.ASCII | re.IGNORECASE)
_BATCH = 20  # rows of one query. The next one skips the repetitions of the last value
_READ = 500  # maximum number of values with the same beginning that are read from one column
_PUBLIC_KEY = "keys.KeyShare.public_key"
_PARTIES = ("keys.PartyIdentity.public", "peers.PeerParty.party", "audit.Deletion.party")
_COLUMNS = (
    *(f"audit.{model}.id" for model in ("Decision", "Deletion", "Holding", "Kit")),
    *(f"keys.{model}.id" for model in ("ApiUser", "KeyShare", "Policy", "ProtocolSession", "Rule")),
    *("keys.WebhookDelivery.id", "keys.WebhookEndpoint.id", "keys.KeyShare.gid", "keys.ProtocolSession.room"),
    *(f"reshare.Reshare.{field}" for field in ("id", "rid", "gid", "new_gid")),
    *("reshare.Move.id", "peers.Plan.id", "wallets.Payment.id", "audit.Event.hash", "audit.Event.subject"),
    _PUBLIC_KEY,
)


def whole_forms(text: str) -> list[str]:
    """Return the known ids and addresses with both ends of a shortened text, or with this beginning in hex."""
    if (ends := _SHORTENED.fullmatch(text) or _BEGINNING.fullmatch(text)) is None:
        return []
    found = {*_beginning_with(ends[1].lower())}
    for start in {ends[1], ends[1].lower().removeprefix("0x")}:  # in base58, the case matters
        found.update(_values("wallets.PaymentTerm.text", start))
    # Of several spellings, one with capitals sorts last and stays.
    unique = {stored_id(value) or value.lower(): value for value in sorted(found, reverse=True)}
    return sorted(value for stored, value in unique.items() if stored.endswith(ends[2].lower()))


def _beginning_with(start: str) -> Iterator[str]:
    yield from keys_by_address(start)
    yield from NamedAddress.objects.filter(address__istartswith=start).values_list("address", flat=True)
    if (found := re.fullmatch("(0x|vtx1)?([0-9a-f][0-9a-f-]*)", start)) is None:
        return
    if found[1] == "vtx1":
        yield from (encode_keygen_id(bytes.fromhex(party)) for name in _PARTIES for party in _values(name, found[2]))
        return
    for name in _COLUMNS:
        yield from _values(name, found[2])
    for parity in ("02", "03"):  # a BIP340 key is shown without its first byte
        yield from (public_key[2:] for public_key in _values(_PUBLIC_KEY, parity + found[2]))


def _values(column: str, start: str) -> list[str]:
    """Return the values of a column whose text begins with `start`, which is hex unless the column has texts."""
    label, _, name = column.rpartition(".")
    model, digits = apps.get_model(label), start.replace("-", "")
    field = model._meta.get_field(name)
    ends: tuple[Any, Any] = start, start + "z" * 20
    if isinstance(field, UUIDField):
        ends = UUID(digits.ljust(32, "0")[:32]), UUID(digits.ljust(32, "f")[:32])
    elif isinstance(field, BinaryField):
        ends = bytes.fromhex(digits + "0" * (len(digits) % 2)), bytes.fromhex(digits.ljust(128, "f"))
    rows = model._default_manager.filter(**{f"{name}__range": ends}).order_by(name).values_list(name, flat=True)
    found = batch = list(rows[:_BATCH])
    while len(batch) == _BATCH and len(found) < _READ:
        batch = list(rows.filter(**{f"{name}__gt": batch[-1]})[:_BATCH])
        found = [*found, *batch]
    texts = (bytes(value).hex() if isinstance(field, BinaryField) else str(value) for value in found)
    return [text for text in texts if text.startswith(start)]
