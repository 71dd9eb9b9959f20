"""The decision of two people to give a key to another API user.

The key keeps its own policy and its spending counts. The former owner's default policy no longer applies to it.
"""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from audit.models import Decision
from audit.services import DecisionKind, Question, owner_actors
from keys.accounts.issued import api_keys_issued
from keys.models import ApiUser, KeyShare, ProtocolSession
from keys.policies.admission import check_new_owner
from keys.policies.attaching import apply_policy
from keys.policies.callers import waiver_sentence
from keys.policies.changes import actor_of, change_or_propose, lock_key, lock_user, record_change
from keys.policies.content import content_of
from keys.selectors import public_key_hex
from keys.shares.generations import generations_of
from keys.signals import owner_changed
from vertex.errors import ApiError

# The refusal of a change while a request could still use the key for its former owner.
OPEN_REQUESTS = (
    "this key has unfinished requests. Wait for them, cancel them or revoke the owner's API keys, and try again"
)


def key_owner_set(*, key_id: UUID, user_id: UUID, callers_sign_anything: bool = False, actor: str) -> Decision | None:
    """Give the key of any share to a user. Return the decision if it still waits for the second person, else None.

    With `callers_sign_anything` the actor confirms the waiver of that user's default policy.
    """
    return change_or_propose(OwnerOfKey.name, str(key_id), actor, acknowledged=callers_sign_anything, user_id=user_id)


class OwnerOfKey(DecisionKind):
    """The decision to change a key's owner. The operator who created the new owner can't approve it."""

    name = "owner_of_key"
    title = "Change this key's owner"
    meaning = "The new owner's API keys can then sign with this key, and the former owner's no longer can."
    done = "The key has the new owner."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        share, former, owner = _locked(subject, arguments)
        _check(share, owner)
        statement = {
            "key_id": subject,
            "public_key": public_key_hex(share.scheme, share.public_key),
            "owner_now": former.name,
            "owner_then": owner.name,
            "api_keys_of_owner": api_keys_issued(owner),
            "policy": content_of(share.policy) if share.policy is not None else None,
            "default_policy_now": content_of(former.default_policy) if former.default_policy is not None else None,
            "default_policy_then": content_of(owner.default_policy) if owner.default_policy is not None else None,
        }
        involved = owner_actors(owner.owner_name)
        if waiver := waiver_sentence(owner.default_policy, "this key"):
            return Question({"waiver": waiver, **statement}, former.id, involved, f"confirm that {waiver}")
        return Question(statement, former.id, involved)

    def carry_out(self, decision: Decision) -> None:
        actor = actor_of(decision, loosens=True)
        share, former, owner = _locked(decision.subject, decision.arguments)
        shares = _all_shares(share)
        of_peers = Q(kind="sign", operation=None)
        if ProtocolSession.objects.filter(~of_peers, share__in=shares, finished_at=None).exists():
            raise ApiError("reshare_conflict", OPEN_REQUESTS)
        shares.update(user=owner)
        ApiUser.objects.filter(id=former.id).update(gave_up_keys=True)
        apply_policy(owner.default_policy, shares)
        owner_changed.send(sender=KeyShare, share=share, shares=shares, former=former, owner=owner)
        record_change("key.owner_changed", actor, str(share.id), user=owner.id, before=former.id)


def _locked(subject: str, arguments: Mapping[str, Any]) -> tuple[KeyShare, ApiUser, ApiUser]:
    """Lock and return a key's present share, its owner, and the proposed owner."""
    if "user_id" not in arguments:
        raise ApiError("user_id_not_exists", "no change of this key's owner has been proposed")
    share, wanted = lock_key(UUID(subject)), UUID(arguments["user_id"])
    users = {user_id: lock_user(user_id) for user_id in sorted({share.user_id, wanted})}
    return share, users[share.user_id], users[wanted]


def _check(share: KeyShare, owner: ApiUser) -> None:
    if share.state in KeyShare.ENDED:
        raise ApiError("share_erased", "this key's last share at this vertex has ended, so it needs no owner")
    if share.public_key is None:
        raise ApiError("key_operation_before_keygen", "this key has no share yet: let the other user create a key")
    if owner.id == share.user_id:
        raise ApiError("bad_request_params", f"user_id: {owner.name} already owns this key")
    if owner.retired_at is not None:
        raise ApiError("user_id_not_exists", "user_id: this user is retired. Choose another one")
    if owner.shares.filter(scheme=share.scheme, public_key=share.public_key, state__in=KeyShare.LIVING).exists():
        raise ApiError("bad_request_params", f"user_id: {owner.name} already has another share of this key")
    check_new_owner(share, owner)


def _all_shares(share: KeyShare) -> QuerySet[KeyShare]:
    """Return a key's shares of all generations, so that its history stays in one place."""
    return KeyShare.objects.filter(id__in=list(generations_of(share).values_list("id", flat=True)))
