"""The ledger by key, with the names that people and programs need."""

import re
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import OuterRef, Q, Subquery

from audit.holdings import Exposure, Remains, exposures
from audit.models import Holding
from audit.names import uuids_in
from keys.models import KeyShare
from keys.names import verified_names
from keys.selectors import fields_of, public_key_hex
from keys.shares.generations import present_share


class KeyLedger(NamedTuple):
    """The ledger of a key. `numbers` has this vertex's number of each generation that it knows, by `gid` in hex."""

    share: KeyShare
    exposure: Exposure
    numbers: dict[str, int]
    names: dict[str, str]  # the verified name of each party's vertex, by keygen id


def ledgers_of(shares: Sequence[KeyShare]) -> list[KeyLedger]:
    """Return the ledger of each share's key."""
    found = exposures([share.identity_id for share in shares])
    rows = [row for each in found.values() for row in each.holdings]
    names = {row.keygen_id: row.holder for row in rows if row.holder} | verified_names({x.keygen_id for x in rows})
    known = KeyShare.objects.filter(identity__in=list(found), gid__in={bytes(row.gid) for row in rows})
    numbers = {bytes(gid or b"").hex(): number for gid, number in known.values_list("gid", "generation")}
    return [KeyLedger(share, found[share.identity_id], numbers, names) for share in shares]


def ledgers_of_keys(key_ids: Collection[UUID]) -> list[KeyLedger]:
    """Return the ledgers of these `Key`s, in the same order."""
    return ledgers_of(list(map(present_share, key_ids)))


def to_data(ledger: KeyLedger) -> dict[str, Any]:
    """Return a key's ledger for the API."""
    share, exposure = ledger.share, ledger.exposure
    return {
        "key_id": str(share.id),
        "name": share.title,
        "public_key": public_key_hex(share.scheme, share.public_key),
        "could_sign": exposure.could_sign,
        "old_quorum": exposure.has_old_quorum,
        "whole_key": exposure.has_whole_key,
        "since": exposure.since,
        "generations": [_generation(each, ledger) for each in exposure.generations],
    }


def _generation(remains: Remains, ledger: KeyLedger) -> dict[str, Any]:
    return {
        "gid": remains.gid,
        "generation": ledger.numbers.get(remains.gid),
        "state": remains.state,
        "threshold": remains.threshold,
        "parties": remains.parties,
        "holdings": [_holding(each, ledger) for each in remains.holdings],
    }


def _holding(row: Holding, ledger: KeyLedger) -> dict[str, Any]:
    return {
        "holding_id": str(row.id),
        "holder": ledger.names.get(row.keygen_id),
        "here": bytes(row.party) == bytes(ledger.share.identity.public),
        **fields_of(row, "keygen_id", "kind", "count", "since", "lost_at"),
    }


def names(ids: Collection[str]) -> dict[str, str]:
    """Return the key's name for the id of each holding, and for each generation (hex) that has had holdings."""
    gids = [bytes.fromhex(each) for each in ids if re.fullmatch("[0-9a-f]{64}", each)]
    first = KeyShare.objects.filter(identity=OuterRef("key_id")).order_by("-created_at").values("name")[:1]
    rows = Holding.objects.filter(Q(id__in=uuids_in(ids)) | Q(origin__in=gids)).annotate(name=Subquery(first))
    found = rows.values_list("id", "origin", "name")
    return {each: name or "a key" for pk, gid, name in found for each in (str(pk), bytes(gid).hex())}
