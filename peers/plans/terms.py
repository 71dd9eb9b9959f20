"""The terms on which this vertex takes its first share of a plan's keys: their owner, their rules and their callers.

`callers` defaults to the chosen policy's callers, then to those that the request proposes, then to a new key's other
holders or a moved key's old callers. It defaults to nobody if no rule checks messages and `callers_sign_anything` is
off. Changing the terms, or creating an API key for the owner, cancels the first operator's approval. The initiator
sends its rules only once, so different rules need a new request.
"""

from collections.abc import Sequence
from uuid import UUID

import msgspec
from django.db.models import Exists, OuterRef, Q

from audit import services as audit
from keys.models import ApiUser, KeyShare, Policy
from keys.policies.content import content_of
from keys.selectors import public_key_hex
from peers.models import PlannedKey
from peers.plans.content import PlanContent
from peers.plans.state import PlanState
from vertex.locks import locked_fairly

MAX_KEYS_A_DAY = 1_000_000
_LEFT = (KeyShare.State.SUPERSEDED, KeyShare.State.ERASED)  # unlike a discarded share, these have been in use


class Terms(msgspec.Struct, frozen=True, omit_defaults=True):
    """The choices of this vertex's operators. None stands for the default.

    * `user_id`: the owner. By default the `former_owner`, or else the user with the initiator's name, which is created
      if there is none. If that user has API keys, operators must choose an owner.
    * `policy_id`: a policy of this vertex.
    * `take_rules`: whether the keys get the rules that the other vertices pass on. By default only without a policy.
    * `decline_rules`: the ids of those of these rules that the keys don't get.
    * `callers`: by default those of the policy, or else `Access.default_callers`, wherever the grant would count.
    * `keys_a_day`: the limit of a standing approval, or 0 for none.
    """

    user_id: UUID | None = None
    policy_id: UUID | None = None
    take_rules: bool | None = None
    callers: list[str] | None = None
    callers_sign_anything: bool = False
    keys_a_day: int = 0
    decline_rules: list[str] = []


def former_owner(plan: PlanContent) -> UUID | None:
    """Return the id of the user that last owned all of a plan's keys, before this vertex left them, or None."""
    wanted = {(key.scheme, bytes.fromhex(key.public_key)) for key in plan.keys if key.public_key}
    stored = [stored for _, key in wanted for stored in (key, b"\2" + key, b"\3" + key)]  # BIP340 omits the prefix
    left = KeyShare.objects.filter(public_key__in=stored, state__in=_LEFT).order_by("created_at")
    owners = {
        (scheme, bytes.fromhex(public_key_hex(scheme, public_key) or "")): None if retired_at else user_id
        for scheme, public_key, user_id, retired_at in left.values_list(
            "scheme", "public_key", "user", "user__retired_at"
        )
    }
    found = {owners.get(key) for key in wanted}
    return found.pop() if len(found) == 1 else None


def default_owner(state: PlanState) -> Q:
    """Return the condition for the user that owns a plan's keys if operators choose none. It may not exist yet."""
    former = former_owner(state.content)
    return Q(id=former) if former else Q(name=state.members.name(state.content.initiator))


def policy_hash(policy: Policy | None) -> str:
    """Return the hash of a policy's content. One operator can change a policy while no key has it."""
    return audit.statement_hash({"policy": content_of(policy) if policy is not None else None}).hex()


def awaited_keys(policy: Policy) -> int:
    """Return how many keys of open moves were approved with this policy, and have no share with it yet.

    A joining vertex creates a move's keys batch by batch, over hours. Meanwhile the policy counts as in use, so it
    takes two operators to loosen it, and the remaining keys follow its changes like those that have moved.
    """
    approved = PlannedKey.objects.filter(policy=policy, plan__kind="move", plan__ended_at=None)
    made = KeyShare.objects.filter(id=OuterRef("share"), policy=policy).exclude(state__in=KeyShare.ENDED)
    return approved.filter(~Exists(made), done=False, refusal__isnull=True).count()


def waiver_condition(callers: Sequence[str]) -> str:
    """Return the sentence that operators confirm before these peers get the waiver."""
    return (
        f"confirm that {', '.join(callers)} can have anything signed, because no rule is required to check their "
        "requests"
    )


def lock_terms(state: PlanState, *terms: Terms) -> None:
    """Lock the peers, owners and policies of these terms, in the order in which a signature locks them."""
    ids = [chosen.policy_id for chosen in terms if chosen.policy_id]
    policies = Policy.objects.filter(id__in=ids)
    named = [*(chosen.callers or () for chosen in terms), *policies.values_list("callers", flat=True)]
    state.lock_peers(name for callers in named for name in callers)
    owners = Q(id__in=[chosen.user_id for chosen in terms]) | default_owner(state)
    list(ApiUser.objects.select_for_update(no_key=True).filter(owners).order_by("id"))
    list(locked_fairly(Policy).filter(id__in=ids).order_by("name"))
