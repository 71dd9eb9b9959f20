"""The erased shares that may survive in copies of their holders' keystores, and the decision that rules this out.

A holder covers an erasure in its DELETED receipt, or in a later claim (`keys.erasures.facts`). Until then the share's
ended holding still counts here, but raises no alarm. `reshare.proofs.keystore_copies` reads the same from a proof.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from typing import Any
from uuid import UUID

import msgspec
from django.db.models import Count, Exists, F, Func, IntegerField, JSONField, Min, OuterRef, Q, QuerySet, Value
from django.db.models.fields.json import KT
from django.db.models.functions import Cast

from audit.declarations import UNCOPIED, WHOLE_KEY
from audit.models import Decision, Holding
from audit.searching import cleaned
from audit.services import DecisionKind, Question
from audit.spans import span_of
from keys import clock
from keys.erasures.facts import Claim
from keys.erasures.queries import store_claims
from keys.erasures.uncopied import declare_uncopied, uncovered_shares
from keys.models import ErasureClaim, PartyIdentity, Receipt
from keys.receipts.receipts import MAX_RECEIPTS
from keys.receipts.signed import DELETED, STORED, parse_unverified
from keys.receipts.signers import signer_of
from reshare.models import Reshare
from vertex.errors import ApiError

_FLAG = msgspec.msgpack.encode(UNCOPIED) + msgspec.msgpack.encode(True)  # as it occurs in an encoded receipt


def _claims() -> Any:
    """Return a query of all claims, with `covered_at` for filters."""
    return ErasureClaim.objects.alias(json=Cast("encoded", JSONField()), covered_at=KT("json__facts__snapshots__time"))


def _is_uncovered() -> Q:
    """Return the condition for an erased share or a deleted automatic backup that its holder has not covered.

    A party can have had two vertices, or a forger, so all its receipts or all its claims must agree.
    """
    deletions = Receipt.objects.filter(kind=DELETED, gid=OuterRef("origin"), party=OuterRef("party"))
    deletions = deletions.alias(
        flag_at=Func(Value(_FLAG), "encoded", function="position", arg_joiner=" IN ", output_field=IntegerField())
    )
    claims = _claims().filter(gid=OuterRef("gid"), party=OuterRef("party"))
    by_receipt = Q(Exists(deletions), ~Exists(deletions.filter(flag_at=0)))
    by_claim = Q(Exists(claims), ~Exists(claims.filter(covered_at__isnull=True)))
    # A new share that has ended without a declaration was never stored.
    was_stored = Q(kind=Holding.Kind.SHARE) | Q(kind=Holding.Kind.PARKED, declaration__isnull=False)
    was_written = Q(kind=Holding.Kind.AUTOMATIC, uncopied=False)
    return Q(Q(was_stored, ~by_receipt, ~by_claim) | was_written, is_old=True, ended_at__isnull=False)


def uncovered_holdings(key_ids: Collection[UUID], later_keys: Mapping[UUID, UUID]) -> dict[UUID, list[Holding]]:
    """Return the uncovered erasures of each of these keys, the oldest first. The arguments are those of `exposures`."""
    found = defaultdict[UUID, dict[tuple[bytes, bytes, str], Holding]](dict)
    rows = Holding.objects.filter(_is_uncovered(), key_id__in=[*key_ids, *later_keys, *later_keys.values()])
    for row in rows.defer("declaration").order_by("ended_at", "party"):
        found[later_keys.get(row.key_id, row.key_id)][row.place] = row
    return {key_id: list(found[later_keys.get(key_id, key_id)].values()) for key_id in key_ids}


def keys_in_copies() -> QuerySet[Holding, dict[str, Any]]:
    """Return the `key_id` of each generation that copies of keystores could help to sign."""
    rows = Holding.objects.filter(_is_uncovered() | Q(ended_at=None)).exclude(kind__in=WHOLE_KEY)
    generations: Any = rows.values("key_id", "gid").annotate(
        parties=Count("party", distinct=True), needed=Min("threshold"), erased=Count("ended_at")
    )
    return generations.filter(parties__gte=F("needed"), erased__gt=0).values("key_id")


def claims_to_carry(key_ids: Collection[UUID]) -> list[Claim]:
    """Return this vertex's newest claims that cover erasures of these keys, for holders that get no letters."""
    parties = PartyIdentity.objects.filter(id__in=key_ids).values("public")
    own = _claims().filter(signer=ErasureClaim.OWN, party__in=parties, covered_at__isnull=False).order_by("-at")
    newest = own.values_list("encoded", flat=True)[:MAX_RECEIPTS]
    return [msgspec.json.decode(encoded, type=Claim) for encoded in newest]


def take_claims(claims: Iterable[Claim]) -> int:
    """Store the claims from a file that their shares' own vertices have signed. Return the number of new ones."""
    by_signer = defaultdict(list)
    for claim in claims:
        if (signer := claim.signer()) is not None and signer == _vertex_of(claim):
            by_signer[signer].append(claim)
    return sum(store_claims(signed, signer) for signer, signed in by_signer.items())


def _vertex_of(claim: Claim) -> str | None:
    """Return the digits of the other vertex that has erased an old share or stored an unused one, if that is known."""
    gid, party = bytes.fromhex(claim.gid), bytes.fromhex(claim.party)
    if PartyIdentity.objects.filter(public=party).exists():
        return None
    making = Reshare.objects.filter(new_gid=gid, completed_at=None).values("rid")
    stated = Receipt.objects.filter(Q(kind=DELETED, gid=gid) | Q(kind=STORED, subject__in=making), party=party)
    first = stated.order_by("id").values_list("encoded", flat=True).first()
    return None if first is None else signer_of(parse_unverified(bytes(first)))


def time_in(text: str) -> datetime:
    """Return the start of a typed day or time. Raise ApiError."""
    try:
        return span_of(cleaned(text))[0]
    except ValueError as error:
        text = "this is not a valid time. Use a format such as 2026-01-31 or 2026-01-31 14:05Z"
        raise ApiError("bad_request_params", text) from error


class KeystoreUncopied(DecisionKind):
    """The decision that no copy of this vertex's keystore from before a time exists. Its subject is that time."""

    name = "keystore_uncopied"
    title = "Rule out copies of the keystore"
    meaning = (
        "This vertex will sign that the shares it erased before this time are in no copy of its keystore, and other "
        "holders and auditors will rely on it. Remember disk snapshots, machine images, clones, and the backups of "
        "your provider, HSM or Vault."
    )
    done = "Statement recorded. This vertex will sign it and send it to its peers."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        before = time_in(subject)
        shown = f"{before:%Y-%m-%d %H:%M:%S} UTC"
        if before > clock.now():
            raise ApiError("bad_request_params", f"{shown} is in the future: choose a time that has passed")
        if not (shares := uncovered_shares(before).count()):
            raise ApiError("bad_request_params", f"no share that was erased here before {shown} needs this statement")
        condition = f"confirm that no snapshot, backup or other copy of the keystore from before {shown} exists"
        return Question({"before": shown, "erased_shares": shares}, condition=condition)

    def carry_out(self, decision: Decision) -> None:
        declare_uncopied(time_in(decision.subject))


KEYSTORE_UNCOPIED = KeystoreUncopied()
