"""Changes of a key's policy and of a user's default policy, and the decisions of two people about them."""

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q, QuerySet

from audit.models import Decision
from audit.services import DecisionKind, Question, owner_actors
from keys.models import ApiUser, KeyShare, Policy, Rule
from keys.policies.admission import check_default_policy, check_policy_of_key
from keys.policies.callers import waiver_sentence
from keys.policies.changes import (
    Authority,
    actor_of,
    change_or_propose,
    count_keys,
    lock_key,
    lock_keys,
    lock_policy,
    lock_user,
    record_change,
)
from keys.policies.content import content_of
from keys.policies.schedules import shortest
from keys.policies.spent import take_over_counts
from keys.policies.waiting import end_refused_sessions
from keys.selectors import public_key_hex
from keys.shares.generations import other_lines
from keys.signals import callers_changed
from vertex.errors import ApiError

_ONE_KEY, _ALL_KEYS = "this key", "every key of this user"


def key_policy_set(
    *, key_id: UUID, policy_id: UUID | None, callers_sign_anything: bool = False, actor: str
) -> Decision | None:
    """Attach a policy to the key of any share. If `policy_id` is None, detach the present policy.

    Two people must decide if the change could allow more calls than before. Return the decision if it still waits for
    the second person, else None. With `callers_sign_anything` the actor confirms the policy's waiver.
    """
    with transaction.atomic():
        share = _key_to_change(key_id, detaches=policy_id is None)
        policy = lock_policy(policy_id) if policy_id is not None else None
        _check_has_waiver(policy, confirmed=callers_sign_anything)
        if policy is None and share.policy_id is None and not share.received_policies:
            raise ApiError("policy_not_found", "this key has no policy")
        if share.policy_id == policy_id and not share.received_policies:
            return None
        keys = with_other_attempts(share)
        if share.policy_id is None and not share.received_policies and not _loosens(keys, policy):
            check_policy_of_key(share, policy)
            attach_to_keys(keys, policy, actor)
            return None
    _check_waiver_confirmed(policy, _ONE_KEY, confirmed=callers_sign_anything)
    return change_or_propose(PolicyOfKey.name, str(key_id), actor, acknowledged=True, policy_id=policy_id)


def user_policy_set(
    *, user_id: UUID, policy_id: UUID | None, callers_sign_anything: bool = False, actor: str
) -> Decision | None:
    """Set a user's default policy. If `policy_id` is None, remove the present one.

    Two people must decide if the change could allow more calls than before. Return the decision if it still waits for
    the second person, else None. With `callers_sign_anything` the actor confirms the policy's waiver.
    """
    with transaction.atomic():
        user, policy = lock_user(user_id), lock_policy(policy_id) if policy_id is not None else None
        _check_has_waiver(policy, confirmed=callers_sign_anything)
        if not _loosens_default(user, policy):
            if user.default_policy_id != policy_id:
                check_default_policy(user, policy)
            _set_default(user, policy, actor)
            return None
    _check_waiver_confirmed(policy, _ALL_KEYS, confirmed=callers_sign_anything)
    return change_or_propose(PolicyOfUser.name, str(user_id), actor, acknowledged=True, policy_id=policy_id)


class PolicyOfKey(DecisionKind):
    name = "policy_of_key"
    title = "Change this key's policy"
    meaning = "Requests for this key will be checked against the new policy instead of the old one."
    done = "The key has the new policy."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        share, policy = self._locked(subject, arguments)
        if policy != share.policy:
            check_policy_of_key(share, policy)
        statement = {
            "key_id": subject,
            "public_key": public_key_hex(share.scheme, share.public_key),
            "user": share.user.name,
            "policy_now": content_of(share.policy) if share.policy is not None else None,
            "policy_then": content_of(policy) if policy is not None else None,
            "policies_of_the_old_quorum": share.received_policies,
        }
        return _question(statement, share.user, waiver_sentence(policy, _ONE_KEY))

    def carry_out(self, decision: Decision) -> None:
        share, policy = self._locked(decision.subject, decision.arguments)
        attach_to_keys(with_other_attempts(share), policy, decision)

    @staticmethod
    def _locked(subject: str, arguments: Mapping[str, Any]) -> tuple[KeyShare, Policy | None]:
        return _key_to_change(UUID(subject), detaches=arguments.get("policy_id") is None), _named(arguments)


class PolicyOfUser(DecisionKind):
    name = "policy_of_user"
    title = "Change this user's default policy"
    meaning = "All of this user's requests will be checked against the new policy instead of the old one."
    done = "The user has the new policy."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        user, policy = lock_user(UUID(subject)), _named(arguments)
        check_default_policy(user, policy)
        statement = {
            "user": user.name,
            "keys": count_keys(user.shares.all(), self.name, subject),
            "policy_now": content_of(user.default_policy) if user.default_policy is not None else None,
            "policy_then": content_of(policy) if policy is not None else None,
        }
        return _question(statement, user, waiver_sentence(policy, _ALL_KEYS))

    def carry_out(self, decision: Decision) -> None:
        _set_default(lock_user(UUID(decision.subject)), _named(decision.arguments), decision)


def _key_to_change(share_id: UUID, *, detaches: bool) -> KeyShare:
    """Lock and return the present share of a share's key. Raise `share_erased` if no share is left to protect.

    The erased shares of an earlier membership keep their policy in use. So they are next once the key has none.
    """
    share = lock_key(share_id)
    if detaches:
        return share if share.policy_id is not None or share.received_policies else lock_keys([share_id])[0]
    if share.state in KeyShare.ENDED:
        raise ApiError(
            "share_erased", "this vertex no longer holds a share of this key: attach the policy on a vertex that does"
        )
    return share


def _question(statement: dict[str, Any], user: ApiUser, waiver: str) -> Question:
    """Return the question about a policy of this user or of one of its keys. A waiver is stated, and is a condition."""
    if not waiver:
        return Question(statement, user.id, owner_actors(user.owner_name))
    return Question({"waiver": waiver, **statement}, user.id, owner_actors(user.owner_name), f"confirm that {waiver}")


def _check_has_waiver(policy: Policy | None, *, confirmed: bool) -> None:
    if confirmed and (policy is None or not policy.callers_sign_anything):
        text = "callers_sign_anything: the policy doesn't have this permission, which only create-policy can set"
        raise ApiError("bad_request_params", f"{text}. Omit this field")


def _check_waiver_confirmed(policy: Policy | None, keys: str, *, confirmed: bool) -> None:
    """Raise ApiError if a call counts as the answer of one of two operators, and doesn't confirm the policy's waiver.

    This needs no lock, because an existing policy never gets a waiver.
    """
    if settings.VERTEX_TWO_PERSON and not confirmed and (waiver := waiver_sentence(policy, keys)):
        text = f'under this policy {waiver}. To confirm, retry the request with "callers_sign_anything": true'
        raise ApiError("bad_request_params", text)


def _loosens(shares: Sequence[KeyShare], policy: Policy | None) -> bool:
    """Return whether a policy has grants, or lacks a rule or the schedule of one that these keys' shares have."""
    if policy is None or policy.has_grants:
        return True
    generations = KeyShare.objects.filter(identity__in=[share.identity_id for share in shares]).exclude(
        state__in=KeyShare.ENDED
    )
    before = Policy.objects.filter(id__in=generations.values("policy"))
    days = shortest(policy.refresh_every_days, *before.values_list("refresh_every_days", flat=True))
    lost = Rule.objects.filter(policies__in=before).exclude(policies=policy)
    return days != policy.refresh_every_days or lost.exists()


def _loosens_default(user: ApiUser, policy: Policy | None) -> bool:
    return policy != user.default_policy and (user.default_policy is not None or policy is None or policy.has_grants)


def with_other_attempts(share: KeyShare) -> list[KeyShare]:
    """Return a locked key, and the shares of this vertex's other attempts to join it, which may still become active.

    A share with a policy of its own keeps it. One with received rules doesn't sign before a policy is attached to it.
    """
    waiting = Q(state__in=(KeyShare.State.QUARANTINED, KeyShare.State.PARKED), predecessor=None, generation__gt=1)
    return [share, *KeyShare.objects.filter(other_lines(share), waiting, policy=share.policy_id, received_policies=[])]


def attach_to_keys(shares: Sequence[KeyShare], policy: Policy | None, by: Authority) -> None:
    """Give locked keys a policy, or detach their policies. Raise ApiError if that needs a decision, and has none."""
    actor = actor_of(by, loosens=_loosens(shares, policy))
    # Update all shares of each party, because a reshare may just have made a new one with the old policy.
    generations = KeyShare.objects.filter(identity_id__in=[share.identity_id for share in shares])
    generations.update(policy=policy, received_policies=[])
    apply_policy(policy, generations)
    for share in shares:
        if policy is not None:
            record_change("policy.attached", actor, str(share.id), policy=policy.id, before=share.policy_id)
        else:
            record_change("policy.detached", actor, str(share.id), before=share.policy_id)


def discard_received_rules(shares: QuerySet[KeyShare], by: Authority) -> None:
    """Let shares sign without the rules that their old quorum has sent."""
    actor_of(by, loosens=True)
    shares.update(received_policies=[])


def apply_policy(policy: Policy | None, shares: QuerySet[KeyShare]) -> None:
    """Do what follows for shares that have just got this policy, or have lost theirs."""
    take_over_counts(policy.rules.all() if policy is not None else (), shares)
    callers_changed.send(sender=Policy, shares=shares)
    end_refused_sessions(shares)


def _set_default(user: ApiUser, policy: Policy | None, by: Authority) -> None:
    before, actor = user.default_policy_id, actor_of(by, loosens=_loosens_default(user, policy))
    user.default_policy = policy
    user.save(update_fields=["default_policy"])
    apply_policy(policy, KeyShare.objects.filter(user=user))
    record_change(
        "policy.of_user", actor, str(user.id), policy=policy.id if policy is not None else None, before=before
    )


def _named(arguments: Mapping[str, Any]) -> Policy | None:
    """Return the policy that a proposal names, or None if it proposes to remove the present one."""
    if "policy_id" not in arguments:
        raise ApiError("policy_not_found", "no policy change has been proposed")
    return lock_policy(UUID(arguments["policy_id"])) if arguments["policy_id"] is not None else None
