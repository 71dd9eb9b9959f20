"""The file of receipts, which people carry between vertices that are no peers.

It is one JSON object with `format` and `entries`, and has bytes in base64.
"""

from collections.abc import Collection, Iterable
from datetime import timedelta
from typing import Annotated, Any
from uuid import UUID

import msgspec
from django.db.models import F, Q
from vertex_input.errors import InputError
from vertex_input.files import decode
from vertex_input.inputs import is_json, mail_damage

from audit.holdings import SHORTEST_PAUSE
from audit.models import Holding
from keys.models import KeyShare
from keys.receipts.receipts import MAX_RECEIPTS
from reshare.evidence.preimages import verified_statement
from reshare.ledger.entries import GenerationEvidence, LedgerEntry
from reshare.ledger.keystore_copies import claims_to_carry
from reshare.ledger.kits import shares_with_kits
from reshare.possession import carried_reports
from vertex.errors import ApiError

FORMAT = "vertex-receipts/1"
MAX_ENTRIES = 1_000
# The file for a vertex, and the answer with its further receipts, must both fit into VERTEX_MAX_BODY.
FILE_BYTES, ANSWER_BYTES = 1_400_000, 1_900_000


def accounts_to_carry(key_ids: Collection[UUID]) -> list[GenerationEvidence]:
    """Return the generations of which another vertex may lack something, those with holdings first."""
    rows = Holding.objects.filter(key_id__in=key_ids).values_list("key_id", "origin")
    was_late = Q(ended_at__gt=F("since") + timedelta(seconds=SHORTEST_PAUSE))
    groups = (
        rows.filter(ended_at=None).order_by("-is_old", "since"),
        shares_with_kits().filter(identity__in=key_ids, state__in=KeyShare.SIGNING).values_list("identity", "gid"),
        rows.order_by("key_id", "-since").distinct("key_id"),
        rows.filter(Q(declaration__isnull=False) | was_late).order_by("-since"),
    )
    return list(
        dict.fromkeys(
            GenerationEvidence(key_id, bytes(gid or b"")) for group in groups for key_id, gid in group[:MAX_ENTRIES]
        )
    )


def write(accounts: Iterable[GenerationEvidence], limit: int = FILE_BYTES) -> dict[str, Any]:
    """Return a file's JSON. `is_whole` is false if not all accounts fit, so that the exchange must be repeated."""
    accounts = list(accounts)
    claims = claims_to_carry({account.key_id for account in accounts})
    entries: list[LedgerEntry] = []
    size, is_whole = len(msgspec.json.encode(claims)), True
    for account in accounts:
        more = [entry for entry in account.entries(with_open=True) if entry not in entries]
        size += len(msgspec.json.encode(more))
        if entries and (size > limit or len(entries) + len(more) >= MAX_ENTRIES):
            is_whole = False
            break
        entries += more
    if entries and claims:
        entries.append(LedgerEntry(entries[0].gid, erasures=claims))
    return {"format": FORMAT, "is_whole": is_whole, "entries": msgspec.to_builtins(entries)}


def read(data: bytes) -> list[LedgerEntry]:
    """Return the entries of a saved file, not verified yet. Raise ApiError `bad_receipt` with the cause.

    The answer of `GET /reshares/{id}/receipts` and the text on a reshare's page are such files too.
    """
    try:
        text = decode(data, "the file").strip()
    except InputError as error:
        raise _refusal(str(error)) from error
    if not text:
        raise _refusal("the file is empty: download it again")
    if not is_json(text) and (cause := mail_damage(text.splitlines())):
        raise _refusal(f"the file can't be read: {cause}")
    if not text.startswith("{"):
        preimage, *receipts = text.split()
        return _of_bundle(preimage, receipts)
    if '"vertex-moves/' in text or '"move_id"' in text:
        raise _refusal("this file is a proof for auditors: use the receipts file from the key's page instead")
    try:
        return entries_in(msgspec.json.decode(text))
    except (msgspec.DecodeError, RecursionError) as error:
        raise _refusal(f"the file is truncated or damaged ({error}): download it again") from error


def entries_in(content: dict[str, Any]) -> list[LedgerEntry]:
    """Return the entries in a file's JSON, like `read`."""
    if "format" not in content and "receipts" in content:
        return _of_bundle(content.get("preimage"), content["receipts"])
    if content.get("format") != FORMAT:
        is_newer = str(content.get("format")).startswith("vertex-receipts/")
        raise _refusal("the file has a newer format: upgrade Vertex" if is_newer else "this is not a receipts file")
    try:
        entries = msgspec.convert(
            content.get("entries"), Annotated[list[LedgerEntry], msgspec.Meta(max_length=MAX_ENTRIES)]
        )
    except (msgspec.ValidationError, UnicodeError) as error:
        raise _refusal(f"the file has damaged entries or too many entries ({error}): download it again") from error
    if not entries:
        raise _refusal("the file contains no receipts because its keys have never been reshared or copied")
    return list(entries)


def _of_bundle(preimage: Any, receipts: Any) -> list[LedgerEntry]:
    if preimage in (None, "-"):
        raise _refusal("the description of the reshare (preimage) is missing: use the form on the reshare's page")
    try:
        described, signed = bytes.fromhex(preimage), list(map(bytes.fromhex, receipts))
    except (ValueError, TypeError) as error:
        raise _refusal("this is not a receipts file, or it is truncated") from error
    if len(signed) > MAX_RECEIPTS:
        raise _refusal(f"the file has more than {MAX_RECEIPTS} receipts for a single reshare")
    signed, reports = carried_reports.split(signed)
    return [LedgerEntry(verified_statement(described).old.gid, described, signed, reports=reports)]


def _refusal(text: str) -> ApiError:
    return ApiError("bad_receipt", text)
