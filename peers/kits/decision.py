"""The decision about a plan's kits. No policy and no standing approval can replace it."""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db.models import Q

from audit import services as audit
from audit.models import Decision
from audit.services import Question
from keys.kits.custodians import fingerprint
from keys.models import KeyShare
from keys.shares.kits import read_kits
from peers.kits.checks import enrolled_of
from peers.kits.custodians import described
from peers.models import Plan
from peers.plans import facts
from peers.plans.decisions import PlanDecision, check_open, locked
from peers.plans.waking import wake
from vertex.errors import ApiError

COST = (
    "Enough custodians can recover the private key offline, without any vertex, policy or approval. "
    "No reshare and no new kit revokes that. Only moving the funds does."
)
FEW_OWNERS = "confirm that fewer companies can recover these keys than must sign with them"


class MakeKit(PlanDecision):
    """The decision to release this vertex's part of each kit of a plan."""

    name = "kit"
    title = "Make this recovery kit"
    meaning = "With a kit and its custodians, the funds survive the loss of all vertices."
    done = "The kit is made when all vertices have approved. Then download it, and let the custodians drill it."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        state = locked(subject)
        if state is None or state.plan.kind != "kit":
            raise ApiError("not_found", "nobody has asked for this kit")
        if state.plan.approved_at is not None:
            raise ApiError("already_voted", "this kit is approved already")
        check_open(state)
        plan, idle, enrolled = state.content, state.in_stage("idle"), enrolled_of(state)
        if len(enrolled) < len(plan.custodians):
            raise ApiError("already_voted", "this request ends, because one of its custodians was removed")
        shares = (
            KeyShare.objects.select_related("user__owner").defer("sealed_share").in_bulk([x.share_id for x in idle])
        )
        earlier = _kits_by_key([bytes(share.public_key or b"") for share in shares.values()])
        keys = [
            {"name": share.title, "scheme": share.scheme, "public_key": plan.keys[key.index].public_key}
            | {"kits": earlier[bytes(share.public_key or b"")]}
            for key in idle
            for share in [shares[key.share_id]]
        ]
        statement = {
            "cost": COST,
            "threshold": plan.kit_threshold,
            "custodians": [described(enrolled[each.key], state.members) for each in plan.custodians],
            "fewest_owners": plan.fewest_owners,
            "few_owners": plan.few_owners,
            "keys": keys,
            "key_threshold": plan.old_threshold,
            "vertices": facts.digits_by_name(state),
            "asked_by": state.plan.asked_by,
            "until": facts.quorums_of(state)["until"],
            "digest": state.digest.hex(),
        }
        users = {share.user for share in shares.values()}
        involved = frozenset[str]().union(*(audit.owner_actors(user.owner_name) for user in users))
        return Question(statement, users.pop().id if len(users) == 1 else None, involved, FEW_OWNERS * plan.few_owners)

    def carry_out(self, decision: Decision) -> None:
        plan_id = UUID(decision.subject)
        Plan.objects.filter(id=plan_id).update(approved_at=decision.decided_at, due_at=decision.decided_at)
        wake(plan_id)


def _kits_by_key(public_keys: list[bytes]) -> defaultdict[bytes, list[dict[str, Any]]]:
    found = defaultdict[bytes, list[dict[str, Any]]](list)
    for kit in read_kits(Q(public_key__in=public_keys), user=None):
        custodians = [fingerprint(each.key) for each in kit.header.custodians]
        found[bytes(kit.public_key)].append({"id": kit.id, "threshold": kit.header.threshold, "custodians": custodians})
    return found
