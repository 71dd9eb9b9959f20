"""The handler of signing sessions, in a worker: the protocol's checkpoints, up to the release of the signature share.

If a session fails after its protocol has begun, no worker runs it again. The client must repeat the call.
"""

from dataclasses import replace
from datetime import timedelta
from typing import Any, ClassVar, cast

from django.db import IntegrityError, transaction
from django.utils import timezone

from audit import services as audit
from keys.calls import operations
from keys.calls.caller import guard_api_key_later
from keys.models import KeyShare, ProtocolSession
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, use_permits
from keys.policies.waiting import end_if_refused
from keys.safeguards import host_changes
from keys.safeguards.stopping import atomic_unless_stopped
from keys.sessions.faults import NothingChanged
from keys.sessions.handler import OneShotHandler, handler_of
from keys.sessions.lease import Lease
from keys.sessions.params import SigningItem, sign_params
from keys.sessions.services import running_fields
from keys.sessions.signing_requests import (
    batch_answer,
    batch_of,
    digests_for_log,
    is_batch,
    items_of,
    may_be_signed_error,
    params_without_messages,
    releases_for_log,
    request_of,
    requests_with,
    results_of,
    signature_answer,
)
from keys.shares.bans import ban, is_banned
from keys.shares.identities import identity_open
from keys.shares.permissions import require
from keys.shares.storage import pairs_open, share_open
from keys.signing import queries
from keys.signing.changing_shares import is_overtaken, mark_retryable
from keys.signing.outcomes import Ending, Outcome, count, outcome_of
from keys.signing.steps import SigningStep
from mpc.batch import NOT_AGREED, batch_sign
from mpc.errors import Abort, Blame, CheckFailed
from mpc.frost.signing import frost_sign
from mpc.protocol import Checkpoint, Protocol, Release, Rng
from mpc.schemes import scheme_of
from mpc.sign import ClaimSid, PairCheck, SignRequest, sign
from vertex.errors import ApiError
from vertex.locks import queued
from vertex.outages import despite_outages

RELEASED = 4  # value of a session's `round` once its signature share may have been sent


class SignHandler(OneShotHandler):
    name: ClassVar[str] = "sign"
    queue: ClassVar[str] = "sign"
    time_limit: ClassVar[timedelta] = timedelta(seconds=30)

    def can_begin(self, session: ProtocolSession) -> bool:
        """Return whether no rule server must approve the signature."""
        return not any(_needs_servers(item) for item in items_of(session))

    def begin_to_wait(self, session: ProtocolSession) -> None:
        end_if_refused(session)

    def begin(self, session: ProtocolSession) -> bool:
        """Ask rule servers to approve the signature, now that all signers have joined.

        In a batch, a request that is refused fails, and the others go on.
        """
        asked = [item for item in items_of(session) if _needs_servers(item)]
        for item in asked:
            try:
                item["permit"] = ask_rule_servers(_permit(session, item), by_worker=True).to_data()
            except ApiError as error:
                if not is_batch(session):
                    raise
                item["error"] = error.body
        return bool(asked)  # otherwise nothing must be stored now, because the new state is stored with the sid

    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[Any]:
        share = session.share
        require(share, "sign")
        me, opened = identity_open(share.identity), share_open(share)
        pairs = pairs_open(share) if scheme_of(share.scheme).pairwise else {}
        if is_batch(session):
            return batch_sign(me, opened, pairs, batch_of(session), rng)
        request = request_of(session, sign_params(session))
        if isinstance(request, SignRequest):
            return sign(me, opened, pairs, request, rng)
        return frost_sign(me, opened, request, rng)

    def checkpoint(self, session: ProtocolSession, lease: Lease, checkpoint: Checkpoint) -> Any:
        if isinstance(checkpoint, ClaimSid):
            return begin(session, lease, checkpoint.sid)
        if isinstance(checkpoint, PairCheck):
            return pair_check(session.share, checkpoint)
        if isinstance(checkpoint, Release):
            return release(session, lease, replace(checkpoint, items=requests_with(session, checkpoint.items)))
        return super().checkpoint(session, lease, checkpoint)

    def error(self, session: ProtocolSession, error: ApiError) -> ApiError:
        """Return the error that the caller gets.

        It is `may_be_signed` once this party's signature share may have been sent, because another party may then be
        able to finish the signature.
        """
        why = error.why if isinstance(error, NothingChanged) else error.message
        answer = may_be_signed_error(session, why) if session.round == RELEASED else error
        if is_overtaken(session, error):
            mark_retryable(answer)
        return answer

    def finish(self, session: ProtocolSession, lease: Lease, result: Any) -> None:
        results = results_of(session, result) if is_batch(session) else [result]
        missed = [index for index, outcome in enumerate(results) if isinstance(outcome, Abort)]
        signed = [index for index in range(len(results)) if index not in missed]
        with transaction.atomic():
            for item, outcome in zip(items_of(session), results, strict=True):
                if isinstance(outcome, Abort):
                    self.report_unsigned(session, item, outcome)
                elif "effects" in item:
                    SigningStep(session.share, item, "done", signature=signature_answer(outcome)).report()
            lease.update(
                later=session.operation_id is not None or bool(self.variant),
                state=ProtocolSession.State.DONE,
                finished_at=timezone.now(),
                lease_until=None,
                params=params_without_messages(session),
            )
            self.answer_calls(session, results)
            audit.record_each(
                action="sign.done", actor="system", subject=str(session.share_id), data=digests_for_log(session, signed)
            )
            audit.record_each(
                action="sign.failed",
                actor="system",
                subject=str(session.share_id),
                data=digests_for_log(session, missed),
            )

    def answer_calls(self, session: ProtocolSession, results: list[Any]) -> None:
        """Answer the session's call with its results, in the transaction that ends the session."""
        if session.operation_id:
            answer = batch_answer(session, results) if is_batch(session) else signature_answer(results[0])
            operations.finish(operation_id=session.operation_id, result=answer)
        count(
            *(
                Ending("room", *end_of(item, result), session.share_id, session.request_id)
                for item, result in zip(items_of(session), results, strict=True)
                if "digest" in item  # `web` has counted those that it refused
            )
        )

    def fail_calls(self, session: ProtocolSession, error: ApiError) -> None:
        super().fail_calls(session, error)
        for item in items_of(session):
            self.report_unsigned(session, item, error)
        ends = [end_of(item, error) for item in items_of(session) if "digest" in item]
        count(*(Ending("room", *end, session.share_id, session.request_id) for end in ends))

    def report_unsigned(self, session: ProtocolSession, item: SigningItem, cause: Abort | ApiError) -> None:
        """Report to the list of payments that the session has not signed a request."""
        if "digest" in item:
            SigningStep(session.share, item, *end_of(item, cause)).report()

    def guard_callers(self, session: ProtocolSession, checkpoint: Release) -> None:
        """Raise ApiError if a caller may no longer ask. Called in the release, whose next statement may raise it."""
        guard_api_key_later(session.operation)

    def handle_failure(self, session: ProtocolSession) -> bool:
        ProtocolSession.objects.filter(id=session.id).update(params=params_without_messages(session))
        return False


def end_of(item: SigningItem, result: Any) -> tuple[Outcome | None, ApiError | None]:
    """Return the outcome and the error of a session's request. `result` is the protocol's, or the session's error."""
    if "error" in item:
        result = ApiError.from_body(item["error"])
    if isinstance(result, Abort):
        if result.reason == NOT_AGREED:
            return "refused", ApiError("executor_result", result.reason)
        return "failed", ApiError("may_be_signed", result.reason)
    error = result if isinstance(result, ApiError) else None
    return outcome_of(error), error


def begin(session: ProtocolSession, lease: Lease, sid: bytes) -> None:
    """Record the session id (sid) of a signature. Raise Abort if this share has used the id before.

    Two signatures with one sid could reveal the key (cryptography.md, section 2). This also fails if the session
    already has an id. So two workers can't both sign in one session.
    """
    reason = "this share was used with this session id (sid) before"
    try:
        lease.store_sid(sid, **running_fields(session))
    except IntegrityError as error:
        raise Abort(reason) from error
    # Read `UsedSid` only after the update. `keys/retention.py` moves the ids of old sessions to that table. If it is
    # moving the same id now, the update waits until the move is committed.
    if queries.is_sid_used(session.share_id, sid):
        raise Abort(reason)
    session.sid = sid


def pair_check(share: KeyShare, check: PairCheck) -> Any:
    """Check a counterparty's messages in the oblivious-transfer extension (cryptography.md, section 5).

    A failed check bans the counterparty. The ban is committed before this party sends anything else. The row's lock
    allows only one check at a time. With parallel checks, the counterparty could guess at this party's secret several
    times before the ban.
    """
    with queued("pair", share.id, check.peer), transaction.atomic():
        row = next(iter(queries.find_pairs(share.id, [check.peer], lock=True)), None)
        if row is None or is_banned(row):
            raise Abort("this counterparty is banned: an operator must lift the ban, then the key needs a refresh")
        try:
            verified = check.verify()
        except CheckFailed as failure:
            ban(row, reason=failure.check)
            verdict = failure
        else:
            transaction.set_rollback(True)  # nothing was changed, and a roll-back doesn't wait for the disk
            return verified
    raise Blame({check.peer}, f"round 1: the {verdict.check} check failed", ban=True) from verdict


def release(session: ProtocolSession, lease: Lease, checkpoint: Release) -> None:
    """Check for the last time that this party may send its signature share, and record the permission.

    From now on the signature counts for the limits of policies. `checkpoint.items` are the indices of requests.

    The event is then marked in the journal, so that the vertex stops if a restore or failover loses it. The previous
    mark is also checked beforehand. Otherwise the retry of a lost payment would end as `may_be_signed`, and workers
    would sign it once the vertex runs again.
    """
    host_changes.check_mark()
    event_data = releases_for_log(session, checkpoint.items)
    with denials_recorded(), queued("share", session.share_id), atomic_unless_stopped():
        share = queries.lock_share(session.share_id)
        require(share, "sign")
        cast("SignHandler", handler_of(session)).guard_callers(session, checkpoint)
        asked = items_of(session)
        with audit.recorded_last():  # a used approval is an event, and the session is locked before the log
            permits = [Permit.from_data(share, asked[index]["permit"]) for index in checkpoint.items]
            used = use_permits(permits)
            for index, permit in zip(checkpoint.items, permits, strict=True):
                approvals = [decision for call, decision in used if call is permit.call]
                if "effects" in asked[index] or approvals:
                    signers = (bytes(session.share.identity.public), *checkpoint.peers)
                    SigningStep(share, asked[index], "released", signers=signers, approvals=approvals).report()
            lease.enter_round_later(RELEASED)  # the next query raises its error
            if any(map(is_banned, queries.find_pairs(share.id, list(checkpoint.peers)))):
                raise Abort("a signer was banned by another session meanwhile")
            if session.sid != checkpoint.sid:  # only ECDSA has recorded it before
                begin(session, lease, checkpoint.sid)
        audit.record_each(action="sign.released", actor="system", subject=str(share.id), data=event_data)
    despite_outages(host_changes.mark_commits)
    if not despite_outages(lambda: queries.is_in_round_and_running(session.id, RELEASED)):
        raise ApiError("not_ready", "this vertex has stopped, or its database has lost the request")


def _needs_servers(item: SigningItem) -> bool:
    """Return whether rule servers must approve a request. They must if its permit lacks `servers`."""
    return "error" not in item and item["permit"].get("servers", True)


def _permit(session: ProtocolSession, item: SigningItem) -> Permit:
    return Permit.from_data(session.share, item["permit"])
