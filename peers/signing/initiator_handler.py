"""The handler of a session that this vertex has begun for its user's requests. It is one attempt to sign them."""

from collections.abc import Collection, Mapping
from functools import partial
from typing import Any, ClassVar
from uuid import UUID

from django.conf import settings
from django.db import transaction

from keys.calls.caller import guard_token_later
from keys.models import KeyShare, ProtocolSession
from keys.policies.check import Denied, Permit, ask_rule_servers
from keys.policies.counts import Planned
from keys.safeguards.stopping import check_running
from keys.sessions.attendance import describe, room_attendance
from keys.sessions.faults import OLD_MULTIPLICATION, TIMED_OUT, TOO_LATE, Attendance, PartyFault, ProvenFault
from keys.sessions.lease import Lease
from keys.sessions.params import SigningItem
from keys.sessions.runner import ROUND_WAIT, TimedOut
from keys.sessions.services import session_fail
from keys.sessions.signing_requests import items_of, signature_answer, signatures_of
from keys.shares.generations import REPLACED
from keys.shares.queries import share_state
from keys.signing.handler import RELEASED, SignHandler
from keys.signing.start import check_request
from mpc.batch import NOT_AGREED
from mpc.errors import Abort
from mpc.hello import HELLO_ROUND
from mpc.protocol import Release
from peers.letters.sending import PEER_SUSPENDED
from peers.signing import queries, requests
from peers.signing.bodies import body_of, fields_of
from peers.signing.history import PeerStatus, RequestStep
from peers.signing.params import initiator_params
from peers.signing.planning import VARIANT, plan
from peers.signing.requests import Changes, Request, after_commit
from peers.signing.sent_invitations import invitations, post
from peers.signing.signers import OtherGeneration, check_signers, with_generation
from vertex.deadlines import USABLE_LEASE
from vertex.errors import ApiError

SILENT = "silent"
PRODUCTS_A_TIMEOUT = 50  # signatures times counterparties for which a round may take one more VERTEX_PEER_TIMEOUT
# The errors after which another attempt may succeed. All others are this vertex's refusals.
_LOCAL_FAILURES = ("executor_result", "not_ready", "internal_problem", "bad_request_params")


class InitiatorHandler(SignHandler):
    variant: ClassVar[str] = VARIANT

    def before_join(self, session: ProtocolSession, lease: Lease) -> None:
        """Check the requests together, and invite the peers to sign those that pass."""
        refused = _check(session, lease)
        items = [item for item in items_of(session) if UUID(item["operation"]) not in refused]
        if refused:
            with transaction.atomic():
                initiator_params(session)["items"] = items
                lease.update(params=session.params)
                _refuse(session, refused)
        if not items:
            raise ApiError("policy_validation_failed", "this vertex rejected every request")
        topic, peers = UUID(session.room), initiator_params(session)["peers"]
        if unsent := post(topic, invitations(session.share, topic, peers, items, room=True), session.relay):
            missing = frozenset(bytes.fromhex(peers[name]) for name in unsent if unsent[name] != PEER_SUSPENDED)
            text = f"{', '.join(sorted(unsent))} can't be reached"
            raise PartyFault(text, "unreachable", attendance=_if_last_relay(session, Attendance(missing=missing)))

    def needed_parties(self, session: ProtocolSession) -> Collection[str]:
        return list(initiator_params(session)["peers"].values())

    def join_wait(self, session: ProtocolSession) -> float:
        return min(float(initiator_params(session)["wait"]), float(settings.VERTEX_LEASE * USABLE_LEASE))

    def round_wait(self, session: ProtocolSession, round: int) -> float | None:
        """Return the time for a round. The first keeps the usual time, because a peer may ask a rule server."""
        products = sum(len(signatures_of(item)) for item in items_of(session)) * len(initiator_params(session)["peers"])
        return (
            None
            if round == HELLO_ROUND
            else min(ROUND_WAIT, settings.VERTEX_PEER_TIMEOUT * (1 + products / PRODUCTS_A_TIMEOUT))
        )

    def begin_to_wait(self, session: ProtocolSession) -> None:
        attendance = room_attendance(session)
        text = f"not all of {', '.join(initiator_params(session)['peers'])} have joined in time{describe(attendance)}"
        silent = PartyFault(text, SILENT, attendance=_if_last_relay(session, attendance))
        session_fail(session_id=session.id, error=silent, actor="system", cause=TIMED_OUT)

    def guard_callers(self, session: ProtocolSession, checkpoint: Release) -> None:
        peers = initiator_params(session)["peers"]
        check_signers(checkpoint, peers.values())
        items = items_of(session)
        for token in sorted({items[index]["token"] for index in checkpoint.items}):
            guard_token_later(token)
        for name, party in sorted(peers.items()):
            barred = PartyFault(f"{name} was suspended or removed", "peer_suspended", [bytes.fromhex(party)])
            queries.guard_peer_later(name, bytes.fromhex(party), if_barred=barred)

    def error(self, session: ProtocolSession, error: ApiError) -> ApiError:
        """Return no `may_be_signed`, because each request remembers whether a signature share has left."""
        return with_generation(session, error)

    def report_unsigned(self, session: ProtocolSession, item: SigningItem, cause: Abort | ApiError) -> None:
        """Report nothing, because another attempt may follow. `Changes` reports the request's end."""

    def answer_calls(self, session: ProtocolSession, results: list[Any]) -> None:
        with requests.changing(session.share_id) as changes:
            found = queries.requests_in_and_beside(UUID(session.room))
            asked = {row.operation_id: Request.of(row) for row, _ in found}
            for item, result in zip(items_of(session), results, strict=True):
                if (request := asked.get(UUID(item["operation"]))) is not None:
                    _settle(session, request, result, changes)
        # A request that comes later plans itself, and finds this room free.
        if any(others_wait for _, others_wait in found) or any(isinstance(result, Abort) for result in results):
            after_commit(partial(plan, session.share))

    def fail_calls(self, session: ProtocolSession, error: ApiError) -> None:
        with requests.changing(session.share_id) as changes:
            for request in requests.in_attempt(UUID(session.room)).values():
                if session.round == RELEASED:
                    request.history.record_release()
                _record_failure(session, request, error, changes)
        after_commit(partial(plan, session.share))


def _if_last_relay(session: ProtocolSession, attendance: Attendance | None) -> Attendance | None:
    """Return the attendance by which peers are counted as missing, unless they get another relay first."""
    return None if initiator_params(session).get("has_other_relay") else attendance


def _check(session: ProtocolSession, lease: Lease) -> dict[UUID, ApiError]:
    """Check the requests against this vertex's policies, and ask its rule servers. Return the refusals."""
    refused, planned, is_checked = {}, Planned(), initiator_params(session)["checked"]
    if not is_checked:
        check_running()
    for item in items_of(session):
        try:
            if not is_checked:
                _check_again(session, item, planned)
            if item["permit"]["servers"]:
                lease.renew()
                permit = ask_rule_servers(Permit.from_data(session.share, item["permit"]), by_worker=True)
                item["permit"] = permit.to_data() | {"servers": False}
        except ApiError as error:
            if error.err_type in REPLACED and share_state(session.share_id) in KeyShare.ENDED:
                raise
            refused[UUID(item["operation"])] = error
    return refused


def _check_again(session: ProtocolSession, item: SigningItem, planned: Planned) -> None:
    share, not_after = session.share, item["not_after"] if item["may_wait"] else None
    item |= check_request(
        share=share, fields=fields_of(share, body_of(item)), planned=planned, not_after=not_after
    ).params


def _refuse(session: ProtocolSession, refused: Mapping[UUID, ApiError]) -> None:
    """Take requests out of the attempt. They end, unless they wait for an operator."""
    with requests.changing(session.share_id) as changes:
        for request in requests.in_attempt(UUID(session.room)).values():
            error = refused.get(request.id)
            if isinstance(error, Denied) and error.waits:
                request.row.decision = error.decision_id
                request.make_due()
                changes.keep(request)
            elif error is not None:
                changes.end(request, request.own_error(error))


def _settle(session: ProtocolSession, request: Request, result: Any, changes: Changes) -> None:
    """End a request that the session has signed. Prepare the next step of another."""
    history = request.history
    if not isinstance(result, Abort):
        changes.end(request, signature_answer(result))
        for name in history.asked:
            changes.count(name, done=1)
    elif result.reason != NOT_AGREED:
        history.record_release()
        _record_failure(session, request, ProvenFault(result.reason, "invalid_signature"), changes)
    else:
        history.step, request.row.due_at = RequestStep.REASON, request.row.began_at
        changes.keep(request)


def _record_failure(session: ProtocolSession, request: Request, error: ApiError, changes: Changes) -> None:
    """Record why an attempt has failed, and make the request due for its next one."""
    history, is_shared = request.history, len(items_of(session)) > 1
    changes.keep(request)
    is_own_delay = isinstance(error, TimedOut) and error.cause == TOO_LATE
    if history.is_declined:
        pass  # the peer's letter has explained it
    elif is_own_delay or (error.err_type in _LOCAL_FAILURES and not isinstance(error, PartyFault)):
        message = error.message if session.fence else "no worker on this vertex picked up the request"
        request.record_local_failure(message, shared=is_shared and session.sid is not None)
        for name in history.asked:
            changes.count(name)
        return
    elif _is_unproven(error) and request.excuse_peers(is_silence=_is_silence(error)):
        return
    elif history.is_refused:
        pass  # a peer can't be reached
    elif isinstance(error, OtherGeneration):
        named = [
            name for name, party in initiator_params(session)["peers"].items() if bytes.fromhex(party) in error.signers
        ]
        history.record_change(named, error.err_type)
        for name in history.asked if error.is_reported else ():  # the report may be false, so others come first
            changes.count(name)
    elif isinstance(error, PartyFault):
        suspects, status = _suspects(session, request, error, is_shared)
        # If a peer never came, no request is the cause. So the requests stay together.
        history.blame(suspects, status, shared=is_shared and error.cause != SILENT)
        for name in history.asked:  # all are chosen last from now on, because the suspects may be innocent
            is_suspect = name in (suspects or history.asked)
            changes.count(name, **{"refused" if status.outcome == "refused" else "failed": int(is_suspect)})
    elif is_shared:
        history.alone = True
    else:
        changes.end(request, request.own_error(error))
    request.make_due()


def _is_unproven(error: ApiError) -> bool:
    """Return whether an error points at peers, although a relay could have caused it."""
    if isinstance(error, OtherGeneration):
        return error.is_reported
    return isinstance(error, PartyFault) and not isinstance(error, ProvenFault)


def _is_silence(error: ApiError) -> bool:
    return isinstance(error, PartyFault) and error.cause in (SILENT, TIMED_OUT)


def _suspects(
    session: ProtocolSession, request: Request, fault: PartyFault, shared: bool
) -> tuple[list[str], PeerStatus]:
    """Return the peers that have probably caused a failure, and what they did."""
    if fault.cause == SILENT:
        return request.history.unanswered, PeerStatus("silent")
    peers = initiator_params(session)["peers"]
    # The reason in a room is unsigned. With one peer and one request, it can't be meant for another.
    if fault.cause == "policy_validation_failed" and len(peers) == 1 and not shared:
        return list(peers), PeerStatus("refused", fault.cause)
    suspects = [name for name, party in peers.items() if bytes.fromhex(party) in fault.suspects]
    if fault.cause == OLD_MULTIPLICATION and not isinstance(fault, ProvenFault):
        # Another signer's refusal has arrived before the hellos. It names its sender, which is not the one to replace.
        suspects = [name for name in peers if name not in suspects]
    return suspects, PeerStatus("failed", fault.cause)
