"""The handler of a session to which a peer has invited this vertex."""

from typing import Any, ClassVar
from uuid import UUID

from audit import services as audit
from keys.calls import operations
from keys.models import ProtocolSession
from keys.services.sign_handler import RELEASED, SignHandler
from keys.sessions.faults import PartyFault
from keys.sessions.rooms import PartyRefused
from keys.sessions.signing_requests import batch_answer, items_of, may_be_signed
from mpc.protocol import Release
from peers.letters.kinds import Answer, Reply
from peers.letters.sending import send_if_possible
from peers.models.peers import UNFINISHED_ALARM
from peers.signing import queries
from peers.signing.invitations import VARIANT
from peers.signing.signers import check_signers
from vertex.errors import ApiError

_REFUSALS = ("policy_validation_failed", "access_denied", "vertex_stopped")


class InvitedHandler(SignHandler):
    variant: ClassVar[str] = VARIANT

    def begin(self, session: ProtocolSession) -> bool:
        """Ask rule servers, and answer the requests that they refuse."""
        changed = super().begin(session)
        refused = [item for item in items_of(session) if "error" in item and "id" in item]
        if replies := {UUID(item["id"]): Reply("refused", item["error"]["err_type"]) for item in refused}:
            send_if_possible(session.peer, Answer(UUID(session.room), replies), relay=session.relay)
        return changed

    def begin_to_wait(self, session: ProtocolSession) -> None:
        """Inform the initiator that this vertex has joined, so that it knows which peer is silent."""
        send_if_possible(session.peer, Answer(UUID(session.room), others=Reply("ready")), relay=session.relay)

    def guard_callers(self, session: ProtocolSession, checkpoint: Release) -> None:
        signers: list[str] = session.params["signers"]
        check_signers(checkpoint, set(signers) - {bytes(session.share.identity.public).hex()})
        barred = ApiError("access_denied", f"the peer {session.peer} was suspended or removed")
        queries.guard_peer_later(session.peer, bytes.fromhex(signers[0]), if_barred=barred)

    def error(self, session: ProtocolSession, error: ApiError) -> ApiError:
        """Return the error unchanged. `fail_calls` needs its cause."""
        return error

    def answer_calls(self, session: ProtocolSession, results: list[Any]) -> None:
        outcomes: dict[UUID, dict[str, Any] | ApiError] = {}
        for item, answer in zip(items_of(session), batch_answer(session, results), strict=True):
            if "operation" in item:
                error = answer.get("Error")
                outcome = (
                    ApiError(error["err_type"], error["err_msg"], digests=error.get("digests", ())) if error else None
                )
                outcomes[UUID(item["operation"])] = outcome or answer["Signature"]
        errors = [outcome.err_type for outcome in outcomes.values() if isinstance(outcome, ApiError)]
        refused = sum(err_type in _REFUSALS for err_type in errors)
        _finish(outcomes)
        done = len(outcomes) - len(errors)
        queries.count_asked_later(session.peer, done=done, refused=refused, failed=len(errors) - refused)

    def fail_calls(self, session: ProtocolSession, error: ApiError) -> None:
        items = [item for item in items_of(session) if "operation" in item]
        released = session.round == RELEASED
        _finish(
            {
                UUID(each["operation"]): may_be_signed([each["digest"]], error.message) if released else error
                for each in items
            }
        )
        queries.count_asked_later(session.peer, **{"refused" if error.err_type in _REFUSALS else "failed": len(items)})
        if _is_left_unfinished(session, error):
            _count_unfinished(session.peer)


def _finish(outcomes: dict[UUID, dict[str, Any] | ApiError]) -> None:
    """End the peer's calls. A signature, or the chance of one, replaces the error of an earlier attempt."""
    further = [each for each, end in outcomes.items() if not isinstance(end, ApiError) or end.digests]
    queries.reopen_failed_later(further)
    operations.finish_each(outcomes)


def _is_left_unfinished(session: ProtocolSession, error: ApiError) -> bool:
    """Return whether the other signers have stopped in the middle, or never came.

    An initiator that ends a room before it is full does nothing wrong, because another peer may have refused.
    """
    if isinstance(error, PartyRefused):
        return False
    return isinstance(error, PartyFault) or (
        session.state == ProtocolSession.State.WAITING and error.err_type not in _REFUSALS
    )


def _count_unfinished(peer: str) -> None:
    if queries.count_unfinished(peer, most=4 * UNFINISHED_ALARM) == UNFINISHED_ALARM:
        audit.record(action="peer.unfinished", actor="system", subject=f"peer:{peer}", data={"peer": peer})
