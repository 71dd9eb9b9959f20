"""The operators' approval of a reshare in a room, before any party has requested it.

It is the decision that the request would open, so that a client which can't retry succeeds at its first call.
"""

from typing import Any
from uuid import UUID

from django.db import transaction

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer
from audit.services.people import PROPOSE, check_may
from keys.keygen.start import party_list
from keys.policies.approvals import arguments_of, subject_of
from keys.policies.call_decisions import ReshareKey
from keys.policies.check import refusal_now
from keys.policies.request import GuardedCall
from keys.shares.bans import lock_share
from keys.shares.kits import certificates_of_share
from keys.shares.permissions import require
from mpc.identity import encode_keygen_id
from reshare.orders.kits import refuse_risks
from reshare.protocol.recipients import refuse_lone_signer
from reshare.services.start_reshare import Role, check_quorum_size
from vertex.errors import ApiError


@transaction.atomic
def approve_reshare(key_id: UUID, keygen_ids: list[str], new_threshold: int, answer: OperatorAnswer) -> Decision:
    """Approve or propose that a share is dealt to this quorum. Return an unused approval instead if there is one."""
    check_may(answer.actor, PROPOSE)
    subject, arguments = _decision_about(key_id, keygen_ids, new_threshold)
    unused = ReshareKey().unused_approval(subject)
    return unused or audit.decide(kind=ReshareKey.name, subject=subject, answer=answer, arguments=arguments)


@transaction.atomic
def ask_about_reshare(key_id: UUID, keygen_ids: list[str], new_threshold: int, *, actor: str) -> Decision:
    """Open the decision about this quorum without answering it, so that an operator can read its risks first."""
    subject, arguments = _decision_about(key_id, keygen_ids, new_threshold)
    unused = ReshareKey().unused_approval(subject)
    return unused or audit.request_decision(kind=ReshareKey.name, subject=subject, arguments=arguments, asked_by=actor)


def _decision_about(key_id: UUID, keygen_ids: list[str], new_threshold: int) -> tuple[str, dict[str, Any]]:
    """Lock a share, and return the decision's subject and arguments. Raise ApiError if no approval could help."""
    share, parties = lock_share(str(key_id)), party_list(keygen_ids, own=None)
    if not share.can_deal:
        require(share, "reshare")
    check_quorum_size(len(parties), new_threshold)
    new_parties = [party.hex() for party in parties]
    refuse_lone_signer(share.parties, share.threshold or 0, new_parties, new_threshold)
    refuse_risks(share, certificates_of_share(share).values(), new_parties, new_threshold)
    fields = {
        "key_id": share.id,
        "role": str(Role.EXISTING if bytes(share.identity.public) in parties else Role.DEPARTING),
        "keygen_ids": list(map(encode_keygen_id, parties)),
        "new_threshold": new_threshold,
    }
    if refusal := refusal_now(share, "reshare", fields):
        raise ApiError("policy_validation_failed", refusal)
    call = GuardedCall.from_fields(share, "reshare", fields)
    return subject_of(call, None), arguments_of(call, None)
