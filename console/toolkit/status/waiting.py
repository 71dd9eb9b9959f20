"""The decisions about a key that wait for this vertex's operators."""

from collections.abc import Collection
from uuid import UUID

from django.db.models import Q
from django.urls import reverse
from django.utils.html import format_html

from audit.holdings import standing
from audit.models import Decision, Deletion
from audit.services import DeleteShare
from console.toolkit.wording.labels import Text
from console.toolkit.wording.parties import keygen_ids
from console.toolkit.wording.summaries import Case, DecisionTexts, readings_of
from keys import clock
from keys.models import KeyShare
from keys.policies.approval_life import RESHARE_LIFE
from keys.policies.call_decisions import ReshareKey
from reshare.ledger.decisions import HOLDER
from reshare.models import Move, Reshare


def waiting_for(
    share: KeyShare, share_ids: Collection[UUID], holders: Collection[str], *, limit: int
) -> list[tuple[Text, str]]:
    """Return the sentence and the URL of a key's oldest open decisions. Requests through one vertex are left out.

    An unused approval of a reshare counts as open, because operators can still revoke it.
    `share_ids` are the key's newest shares, and `holders` the verified names of its present holders.
    """
    moves = Move.objects.filter(keys__share__in=share_ids, keys__refused="", plan=None)
    reshares = Reshare.objects.filter(Q(old_share__in=share_ids) | Q(new_share__in=share_ids))
    rows = (
        found.values_list("id", flat=True) for found in (moves, reshares, standing().filter(key_id=share.identity_id))
    )
    subjects: list[object] = [*share_ids, *(row_id for ids in rows for row_id in ids)]
    subjects += [HOLDER + holder for holder in (*holders, *keygen_ids(share.parties))]
    about = Q(statement__key_id__in=list(map(str, share_ids))) | Q(subject__in=list(map(str, subjects)))
    about |= Q(kind="policy_of_user", subject=str(share.user_id))
    for policy_id in filter(None, (share.policy_id, share.user.default_policy_id)):
        about |= Q(subject__startswith=str(policy_id))
    is_open = Q(state=Decision.State.PROPOSED)
    if share.can_deal:
        approved = Q(kind=ReshareKey.name, state=Decision.State.TAKEN, statement__key_id=str(share.id))
        is_open |= approved & Q(decided_at__gte=clock.now() - RESHARE_LIFE)
    proposals = Decision.objects.filter(about, is_open).order_by("created_at")[:limit]
    deletions = Deletion.objects.filter(key_id__in=share_ids, own=True, state=Deletion.State.PENDING).exclude(
        ready_at=None
    )
    cases = [*(Case(DeleteShare.name, str(row.id), row.statement) for row in deletions), *map(Case.of, proposals)]
    return [(_heading(texts), _url(texts.case)) for texts in readings_of(cases[:limit])]


def _heading(texts: DecisionTexts) -> Text:
    if texts.case.kind == ReshareKey.name and not texts.case.is_open:
        return format_html("{} This is approved, and has not been used yet.", texts.heading)
    return texts.heading


def _url(case: Case) -> str:
    if case.kind == DeleteShare.name:
        return reverse("admin:audit_deletion_change", args=[case.subject])
    return reverse("admin:audit_decision_about", args=[case.kind, case.subject])
