"""What a change of a key's owner, or the retirement of an API user, means for requests through this vertex."""

from typing import Any

from django.db.models import QuerySet

from keys.models import ApiKey, ApiUser, KeyShare
from keys.policies.owners import OPEN_REQUESTS
from peers.models import Plan, PlannedKey, SigningRequest, StandingApproval
from peers.plans.standing import end_standing_approval
from vertex.errors import ApiError


def on_owner_changed(shares: QuerySet[KeyShare], former: ApiUser, **_: Any) -> None:
    """Refuse the change while a request of the former owner could still be signed, or move the key."""
    revoked = ApiKey.objects.filter(user=former, revoked_at__isnull=False, replaced_by="").values("public_id")
    if SigningRequest.objects.filter(share__in=shares).exclude(operation__token__in=revoked).exists():
        raise ApiError("reshare_conflict", OPEN_REQUESTS)
    planned = PlannedKey.objects.filter(share__in=shares, refusal__isnull=True, done=False)
    if planned.filter(plan__asked_by=f"user:{former.id}", plan__ended_at=None).exists():
        raise ApiError("reshare_conflict", OPEN_REQUESTS)


def on_user_retired(user: ApiUser, actor: str, **_: Any) -> None:
    """Let no approval give a retired user another share. An open plan then leaves out its remaining keys."""
    Plan.objects.filter(owner=user, ended_at=None).update(owner=None)
    for standing_id in StandingApproval.objects.filter(user=user).values_list("id", flat=True):
        end_standing_approval(standing_id, actor)
