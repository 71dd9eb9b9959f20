"""The changes of policies that the decision about a move covers, once a key's new quorum can sign."""

from collections.abc import Sequence
from uuid import UUID

from audit.models import Decision
from keys.models import KeyShare
from keys.policies.attaching import discard_received_rules
from keys.policies.changes import Authority
from peers.plans import facts, succession
from peers.plans.state import KeyState, PlanState
from reshare.orders.move_decision import MoveKeys


def complete(state: PlanState, keys: Sequence[KeyState]) -> None:
    """Finish keys whose reshares are complete. This locks shares and policies, so its transaction must do no more."""
    changes = {}
    for key in keys:
        state.update(key, done=True)
        if (share_id := key.seen.new_share_id) is None:
            continue
        if state.joins:
            _drop_declined_rules(state, key, share_id)
        elif any((change := key.moved.values_list("facts__callers", flat=True).get()).values()):
            changes[share_id] = change
    if changes:
        succession.hand_over(state, changes, by=_approval(state))


def _approval(state: PlanState) -> Authority:
    """Return the decision about the plan's move. Without one, the vertex itself may make only changes that protect."""
    taken = Decision.objects.filter(kind=MoveKeys.name, subject=str(state.plan.move_id), state=Decision.State.TAKEN)
    return taken.order_by("decided_at").last() or "system"


def _drop_declined_rules(state: PlanState, key: KeyState, share_id: UUID) -> None:
    """Let a new share sign without the old quorum's rules that operators have read and declined. Others still wait."""
    shares = KeyShare.objects.filter(id=share_id).exclude(received_policies=[])
    for waiting in shares.values_list("received_policies", flat=True):
        read = facts.passed_on(state)[key.index]
        effects = [(rule["kind"], rule["parameters"]) for policy in read for rule in policy["rules"]]
        rules = [(rule["kind"], rule["parameters"]) for policy in waiting for rule in policy["rules"]]
        if all(policy["rules"] for policy in waiting) and all(each in effects for each in rules):
            discard_received_rules(shares, _approval(state))
