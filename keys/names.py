"""Names of keys, users, policies, rules, webhooks and parties, and the function that names a party."""

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from django.conf import settings
from django.db import transaction
from django.utils.text import get_text_list

from audit import peer_names
from audit import services as audit
from audit.names import RemovedName, ReportedName, TypedName, is_removed, uuids_in
from keys.cards.signed import grouped_digits
from keys.models import ApiUser, KeyShare, PartyName, Policy, Rule, WebhookEndpoint
from mpc.identity import PUBLIC_BYTES, decode_keygen_id

_GID = re.compile("[0-9a-f]{64}")
_NAMED = ((ApiUser, "name"), (Policy, "name"), (Rule, "name"), (WebhookEndpoint, "url"))


def names(ids: Collection[str]) -> dict[str, str]:
    """Return the names that this app knows for these ids. A party's verified name replaces a typed one."""
    found: dict[str, str] = {}
    if uuids := uuids_in(ids):
        for model, field in _NAMED:
            found |= {str(pk): name for pk, name in model.objects.filter(pk__in=uuids).values_list("pk", field)}
        shares = KeyShare.objects.filter(pk__in=uuids).only("name", "scheme", "created_at")
        found |= {str(share.pk): share.title for share in shares}
    parties = {keygen_id: public for keygen_id in ids if (public := _public_of(keygen_id)) is not None}
    if parties:
        rows = PartyName.objects.filter(party__in=list(parties.values())).values_list("party", "name", "reported_by")
        typed = {bytes(party): ReportedName.of(name, by) if by else TypedName(name) for party, name, by in rows}
        found |= {keygen_id: typed[public] for keygen_id, public in parties.items() if public in typed}
    verified = verified_names(parties)
    return found | {party: RemovedName(name) if is_removed(name) else name for party, name in verified.items()}


def generation_names(ids: Collection[str]) -> dict[str, str]:
    """Return the key's name for those ids that are the `gid` of a share here."""
    gids = [bytes.fromhex(text) for text in ids if _GID.fullmatch(text)]
    shares = KeyShare.objects.filter(gid__in=gids).only("gid", "name", "scheme", "created_at")
    return {bytes(share.gid or b"").hex(): share.title for share in shares}


def verified_names(parties: Collection[str]) -> dict[str, str]:
    """Return the names of those parties that belong to a peer or to this vertex, with at most one query.

    The party of a removed peer has a name like "c (removed)".
    """
    holders = peer_names.holders_of(parties, with_removed=True)
    return {party: name or settings.VERTEX_NAME for party, name in holders.items()}


def parties_called(name: str) -> set[bytes]:
    """Return the unverified parties to which an operator or a move has given the name of this peer or removed peer.

    A joining vertex knows an absent leaver's party only in this way. A move with several of them gives each all names.
    """
    plain = name.partition(" (removed")[0].lower()
    rows = PartyName.objects.filter(name__icontains=plain).values_list("party", "name")
    parties = {bytes(party).hex() for party, given in rows if plain in given.lower().split(" or ")}
    return set(map(bytes.fromhex, parties - verified_names(parties).keys()))


def party_digits(keygen_id: str) -> str:
    """Return the 30 digits of a party. All vertices show the same ones, so two people can compare them by telephone."""
    return grouped_digits(keygen_id.encode())


def unverified_label(keygen_id: str) -> str:
    """Return the short label of a party without a name. It tells holders apart, but only all digits identify one."""
    return f"unverified holder {party_digits(keygen_id).split()[0]}"


def plain_names(parties: Iterable[str], names: Mapping[str, str], word: str = "and") -> str:
    """Return the vertices of some keygen ids as plain text, such as "a, b and c". `names` are the verified ones."""
    return str(get_text_list(sorted({names.get(party) or unverified_label(party) for party in parties}), word))


def add_party_names(answers: Sequence[dict[str, Any]], parties: Callable[[dict[str, Any]], Iterable[str]]) -> None:
    """Add the field `party_names` to each answer, with one query for all. `parties` returns an answer's keygen ids."""
    mentioned = [list(parties(answer)) for answer in answers]
    known = verified_names({party for keygen_ids in mentioned for party in keygen_ids})
    for answer, ids in zip(answers, mentioned, strict=True):
        answer[peer_names.FIELD] = {party: known[party] for party in ids if party in known}


def _public_of(text: str) -> bytes | None:
    """Decode a party's identity (32 bytes) from a keygen id or from hex. Return None if the text is neither."""
    with suppress(ValueError):
        return bytes.fromhex(text) if len(text) == 2 * PUBLIC_BYTES else decode_keygen_id(text)
    return None


@transaction.atomic
def party_name(*, keygen_id: str, name: str, actor: str) -> None:
    """Name the vertex behind a party, or remove its name if `name` is empty. Do nothing if the name stays the same.

    Raise ValueError if `keygen_id` is not a valid keygen id.
    """
    party = decode_keygen_id(keygen_id)
    row = PartyName.objects.select_for_update().filter(party=party).first()
    if name == (row.name if row is not None else ""):
        return
    if name:
        PartyName.objects.update_or_create(party=party, defaults={"name": name, "reported_by": ""})
    elif row is not None:
        row.delete()
    audit.record(action="party.named", actor=actor, subject=keygen_id, data={"name": name})


def store_reported_name(parties: Iterable[str], name: str, *, reporter: str) -> None:
    """Store the name that a peer reports for the vertex of these keygen ids. An earlier name stays."""
    if len(name) <= (PartyName._meta.get_field("name").max_length or 0):
        rows = [
            PartyName(party=decode_keygen_id(keygen_id), name=name, reported_by=reporter)
            for keygen_id in sorted(parties)
        ]
        PartyName.objects.bulk_create(rows, ignore_conflicts=True)
