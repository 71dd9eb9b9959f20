"""The handler of a session to which a peer has invited this vertex."""

from collections.abc import Collection
from typing import Any, ClassVar
from uuid import UUID

from keys.calls import operations
from keys.models import ProtocolSession
from keys.sessions.faults import PartyFault
from keys.sessions.rooms import PartyRefused
from keys.sessions.signing_requests import batch_answer, items_of, may_be_signed
from keys.shares.generations import BEHIND
from keys.signing.handler import RELEASED, SignHandler, end_of
from keys.signing.outcomes import Ending
from mpc.protocol import Release
from peers.letters.kinds import Answer, Reply
from peers.letters.sending import send_if_possible
from peers.signing import queries
from peers.signing.counting import count_invited
from peers.signing.params import cosigner_params
from peers.signing.received_invitations import VARIANT
from peers.signing.signers import OtherGeneration, check_signers, with_generation
from peers.signing.unfinished import count_unsigned
from vertex.errors import ApiError

_REFUSALS = ("policy_validation_failed", "access_denied", "vertex_stopped")


class CosignerHandler(SignHandler):
    variant: ClassVar[str] = VARIANT

    def begin(self, session: ProtocolSession) -> bool:
        """Ask rule servers, and answer the requests that they refuse."""
        changed = super().begin(session)
        refused = [item for item in items_of(session) if "error" in item and "id" in item]
        if replies := {UUID(item["id"]): Reply("refused", item["error"]["err_type"]) for item in refused}:
            send_if_possible(session.peer, Answer(UUID(session.room), replies), relay=session.relay)
        return changed

    def needed_parties(self, session: ProtocolSession) -> Collection[str]:
        return list(cosigner_params(session)["signers"])

    def begin_to_wait(self, session: ProtocolSession) -> None:
        """Inform the initiator that this vertex has joined, so that it knows which peer is silent."""
        send_if_possible(session.peer, Answer(UUID(session.room), others=Reply("ready")), relay=session.relay)

    def guard_callers(self, session: ProtocolSession, checkpoint: Release) -> None:
        signers = cosigner_params(session)["signers"]
        check_signers(checkpoint, set(signers) - {bytes(session.share.identity.public).hex()})
        barred = ApiError("access_denied", f"the peer {session.peer} was suspended or removed")
        queries.guard_peer_later(session.peer, bytes.fromhex(signers[0]), if_barred=barred)

    def error(self, session: ProtocolSession, error: ApiError) -> ApiError:
        """Return no `may_be_signed`, because `fail_calls` needs the cause."""
        return with_generation(session, error)

    def answer_calls(self, session: ProtocolSession, results: list[Any]) -> None:
        outcomes: dict[UUID, dict[str, Any] | ApiError] = {}
        for item, answer in zip(items_of(session), batch_answer(session, results), strict=True):
            if "operation" in item:
                outcomes[UUID(item["operation"])] = answer.get("Signature") or _stored_error(answer["Error"])
        errors = [outcome.err_type for outcome in outcomes.values() if isinstance(outcome, ApiError)]
        done, refused = len(outcomes) - len(errors), sum(1 for err_type in errors if err_type in _REFUSALS)
        _count(session, results, _finish(outcomes))
        queries.count_asked_later(session.peer, done=done, refused=refused, failed=len(errors) - refused)
        if errors:  # among more signers, another one may have refused them
            is_abandoned = len(errors) > refused and len(cosigner_params(session)["signers"]) == 2
            count_unsigned(session.peer, len(errors), is_abandoned=is_abandoned)

    def fail_calls(self, session: ProtocolSession, error: ApiError) -> None:
        outcomes: dict[UUID, dict[str, Any] | ApiError] = {}
        for item in items_of(session):
            if "operation" in item:
                failure = may_be_signed([item["digest"]], error.message) if session.round == RELEASED else error
                outcomes[UUID(item["operation"])] = _stored_error(failure.body)
        ended = _finish(outcomes)
        # Only a third signer can be behind. Otherwise the initiator's report is false.
        is_possible = error.err_type != BEHIND or len(cosigner_params(session)["signers"]) > 2
        if isinstance(error, OtherGeneration) and is_possible:
            count_unsigned(session.peer, len(outcomes), is_abandoned=False)
            return
        for item in items_of(session):
            self.report_unsigned(session, item, error)
        _count(session, [error] * len(items_of(session)), ended)
        refused = len(outcomes) if error.err_type in _REFUSALS else 0
        queries.count_asked_later(session.peer, refused=refused, failed=len(outcomes) - refused)
        count_unsigned(session.peer, len(outcomes), is_abandoned=not refused and _is_abandoned(session, error))


def _stored_error(body: dict[str, Any]) -> ApiError:
    """Return the error for a peer's call. It never frees the request's id, because another room may still sign it."""
    error = ApiError(body["err_type"], body["err_msg"], code=body.get("err_code"), digests=body.get("digests", ()))
    error.retry_after = None
    return error


def _finish(outcomes: dict[UUID, dict[str, Any] | ApiError]) -> set[UUID]:
    """End the peer's calls, and return the ids of those that have changed.

    A signature, or the chance of one, replaces the error of an earlier attempt.
    """
    further = {call_id for call_id, end in outcomes.items() if not isinstance(end, ApiError) or end.digests}
    return operations.finish_each(outcomes, even_if_failed=further)


def _count(session: ProtocolSession, results: list[Any], ended: set[UUID]) -> None:
    """Count those of the session's requests whose calls have `ended` now."""
    endings = {
        UUID(item["id"]): Ending(
            "peers", *end_of(item, result), session.share_id, item.get("request_id", ""), session.peer
        )
        for item, result in zip(items_of(session), results, strict=True)
        if "operation" in item and UUID(item["operation"]) in ended
    }
    count_invited(session.peer, endings)


def _is_abandoned(session: ProtocolSession, error: ApiError) -> bool:
    """Return whether the other signers have stopped in the middle, or never came.

    An initiator may end a room before it is full, if this vertex is late or a third signer has refused.
    """
    has_waited = session.state == ProtocolSession.State.WAITING
    if isinstance(error, PartyRefused):
        return has_waited and len(cosigner_params(session)["signers"]) == 2
    return has_waited or isinstance(error, PartyFault | OtherGeneration)
