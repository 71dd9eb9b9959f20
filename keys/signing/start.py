"""Requests for signatures, in `web`: their checks, and their end after a timeout. Workers run `handler`."""

import hashlib
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from keys.chains.message_digest import digest_of
from keys.effects import effect_params
from keys.models import KeyShare, Operation, ProtocolSession
from keys.policies.check import Permit, policy_check
from keys.policies.counts import Planned
from keys.policies.request import GuardedCall, plain
from keys.requests import SignRequest
from keys.serializers.ethereum import check_ethereum_fields
from keys.sessions.params import SigningItem, SignParams
from keys.sessions.psbts import psbt_params
from keys.sessions.rooms import group_of
from keys.sessions.services import session_cancel
from keys.sessions.signing_requests import digests_of, unfinished_error
from keys.sessions.start import Participant, SessionSpec, open_session
from keys.shares.permissions import require
from keys.signing.changing_shares import awaits_reshare, mark_retryable
from keys.signing.outcomes import counting_errors, outcome_of
from keys.signing.steps import SigningStep
from mpc.schemes import scheme_of
from vertex.errors import ApiError


@dataclass(frozen=True)
class Checked:
    """A request that may be signed. ``params`` are for the worker, ``event_data`` is for the event log."""

    params: SigningItem

    @property
    def event_data(self) -> dict[str, Any]:
        return {"digest": self.params["digest"], "path": self.params["path"]}


def check_request(
    *,
    share: KeyShare,
    fields: dict[str, Any],
    planned: Planned | None = None,
    peer: str = "",
    not_after: int | None = None,
    or_soon: bool = False,
) -> Checked:
    """Check that this share can sign a request now, alone or in a batch. Raise ApiError if it can't.

    `require` describes `or_soon`, and `policy_check` the three arguments before it.
    """
    signed = signed_data(share, fields)
    try:
        require(share, "sign", or_soon=or_soon)
        permit = policy_check(
            share=share, action="sign", fields=fields, planned=planned, peer=peer, not_after=not_after
        )
    except ApiError as error:
        unchecked = Permit(GuardedCall.from_fields(share, "sign", fields, peer=peer))
        SigningStep(share, signed | {"permit": unchecked.to_data()}, outcome_of(error), error).report()
        raise
    return Checked(signed | {"permit": permit.to_data()})


def check_room_request(share: KeyShare, fields: dict[str, Any], planned: Planned | None = None) -> Checked:
    """Do what `check_request` does, for a request that names a room."""
    try:
        return check_request(share=share, fields={**fields, "key_id": share.id}, planned=planned)
    except ApiError as error:
        if awaits_reshare(share, error):
            mark_retryable(error)
        raise


def signed_data(share: KeyShare, fields: dict[str, Any]) -> SigningItem:
    """Return the parameters of a session that state what a request signs. Raise ApiError if its fields don't fit."""
    signed = psbt_params(share, fields) if "psbt" in fields else message_params(share.scheme, fields)
    return {**signed, **effect_params(fields, share)}


def message_params(scheme: str, fields: dict[str, Any]) -> SigningItem:
    """Return the parameters of the one signature of a request's `msg`. Raise ApiError if its fields don't fit."""
    message, path = fields["msg"], list(fields.get("derivation_path") or ())
    if scheme_of(scheme).pairwise:
        check_ethereum_fields(fields)
        return {"digest": digest_of(message, fields["hash_algo"]).hex(), "path": path}
    digest, tweak = hashlib.sha256(message).hexdigest(), plain(fields.get("tweak"))
    return {"digest": digest, "path": path, "message": message.hex(), "tweak": tweak}


@counting_errors("room")
def start_signing(party: Participant, request: SignRequest) -> None:
    """Store a signing session, whose room a worker joins. Raise ApiError if the share or a policy doesn't allow it."""
    share, room = party.share, party.room
    room.group = group_of(share, room.uuid)
    checked = check_room_request(share, {**request, **room.fields})
    spec = SessionSpec(
        kind="sign",
        params=SignParams(**checked.params),
        min_size=share.threshold or 0,
        max_size=len(share.parties),
        events=[checked.event_data],
    )
    open_session(party, spec)


def signing_cancel(operation_id: UUID) -> None:
    """End the sessions of a call or batch that timed out, unless a worker has them."""
    for call in (operation_id, *Operation.objects.filter(parent=operation_id).values_list("id", flat=True)):
        session_cancel(call)


def signing_unfinished_error(operation_id: UUID) -> ApiError:
    """Return the error for a call with a room that still goes on when its caller's wait is over."""
    session = ProtocolSession.objects.filter(operation_id=operation_id).first()
    return unfinished_error(operation_id, digests_of(session) if session else ())
