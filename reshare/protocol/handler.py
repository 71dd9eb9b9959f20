"""The protocol session of a reshare: the data stored between its rounds, and the exchange of receipts after them."""

from collections.abc import Collection, Iterable, Mapping
from datetime import timedelta
from functools import partial
from operator import attrgetter
from typing import Any, ClassVar, cast
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys.calls import operations
from keys.calls.caller import check_caller
from keys.models import KeyShare, ProtocolSession
from keys.policies.check import Permit, check_dealing, denials_recorded, use_dealing_approval
from keys.policies.content import encode_rules
from keys.receipts import receipts
from keys.sessions.faults import WaitEnded
from keys.sessions.handler import ReplayedHandler
from keys.sessions.lease import Lease
from keys.sessions.move_batches import commit_all, together
from keys.shares import bans
from keys.shares.identities import identity_open
from keys.shares.storage import share_open
from mpc.errors import Abort, Blame
from mpc.identity import encode_keygen_id
from mpc.protocol import Checkpoint, Frame, Protocol, Rng
from mpc.quorums import Role as QuorumRole
from mpc.reshare import HelloComplete, Promises, ReshareConfig, ReshareResult, reshare
from mpc.schemes import scheme_of
from mpc.wire import MAX_RECEIPTS
from reshare import webhook_events
from reshare.engine import inbox
from reshare.engine.executor import advance
from reshare.engine.holdings import store_new_shares
from reshare.engine.status import awaits_decision, missing_receipts
from reshare.erasure_progress import erasures_of
from reshare.evidence import other_attempts, preimages
from reshare.evidence.counting import attempt_of
from reshare.ledger.rooms import messages_for, receive_message
from reshare.models import Reshare
from reshare.orders.moves import approved_key, check_still_approved
from reshare.params import reshare_params
from reshare.possession import messages
from reshare.possession.quorums import next_deadline
from reshare.possession.status import FRESH
from reshare.possession.topics import topics_of
from reshare.protocol import kits, mismatches, queries
from reshare.protocol.attempts import hellos_for_room, own_attempt, store_attempt
from reshare.protocol.hello import completion_receipts, highest_k, old_quorum_of
from reshare.protocol.recipients import check_promises, check_recipients
from reshare.rule.types import Kind
from reshare.signals import batch_finished
from vertex.errors import ApiError
from vertex.postgres.rows import attach
from vertex.retry_advice import add_sentence

Role, Run, State = Reshare.Role, Reshare.Run, Reshare.State
_NEW_KEY_IDS = "The joining parties must call create to get new key ids"


class ReshareHandler(ReplayedHandler):
    name: ClassVar[str] = "reshare"
    queue: ClassVar[str] = "protocol"
    time_limit: ClassVar[timedelta] = timedelta(seconds=settings.VERTEX_STORE_BY)
    restores_room_for: ClassVar[timedelta] = timedelta(days=30)

    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[ReshareResult]:
        row = _known_row(session)
        identity, old, params = row.identity, row.old_share, reshare_params(session)
        may_deal = old is not None and old.can_deal and not params.get("only_votes")
        known = old_quorum_of(old) if old is not None and not may_deal else None
        if old is not None and not may_deal and known is None:
            raise Abort(f"this party's old share is {old.state}, and no record of its quorum remains")
        expected = params.get("expected_pubkey")
        config = ReshareConfig(
            room=session.room,
            size=session.room_size or 0,
            scheme=row.scheme,
            new_identities=tuple(bytes.fromhex(party) for party in params["parties"]),
            new_t=row.new_threshold,
            store_by=params["store_by"],
            vote_by=params["vote_by"],
            d=params["deletions"],
            role=cast("QuorumRole", row.role),
            deals=may_deal,
            highest_k=params["highest_k"],
            receipts=tuple(bytes.fromhex(receipt) for receipt in params["receipts"]),
            expected_pubkey=bytes.fromhex(expected) if expected else None,
            old_threshold=params.get("old_threshold"),
            old_quorum=known,
            rules=params.get("rules", "").encode(),  # a stored session may lack them
            kits=kits.named_by(session),
        )
        return reshare(identity_open(identity), config, share_open(old) if old is not None and may_deal else None, rng)

    def begin(self, session: ProtocolSession) -> bool:
        """Store the contents of the hello message before it is sent. After a crash, the same message is sent again."""
        row = _read_row(session)
        if row.old_share is not None and row.old_share.suspended == KeyShare.RESTORED:
            raise ApiError(
                "reshare_conflict", "this share is suspended until an operator decides whether it can be used"
            )
        _check_bans(row)
        params = reshare_params(session)
        params |= {
            "highest_k": highest_k(row),
            "receipts": [receipt.hex() for receipt in completion_receipts(row)[:MAX_RECEIPTS]],
            "store_by": settings.VERTEX_STORE_BY,
            "vote_by": settings.VERTEX_VOTE_BY,
            "rules": encode_rules(row.old_share).decode() if row.old_share is not None else "",
            **kits.kit_params(row),
        }
        return True

    def expects(self, session: ProtocolSession, share: KeyShare) -> bool:
        """A joining party doesn't know the departing ones yet, so it expects any holder of the key that it asks for."""
        if session.share.public_key is not None or share.public_key is None:
            return super().expects(session, share)
        expected = reshare_params(session).get("expected_pubkey")
        is_meant = not expected or scheme_of(share.scheme).matches_key(bytes(share.public_key), bytes.fromhex(expected))
        return share.scheme == session.share.scheme and is_meant

    def compare_hellos(self, own: Frame, others: Collection[Frame]) -> None:
        mismatches.compare_hellos(own, others)

    def checkpoint(self, session: ProtocolSession, lease: Lease, checkpoint: Checkpoint) -> Any:
        if isinstance(checkpoint, HelloComplete):
            return self._promise_to_deal(session, lease, checkpoint)
        if isinstance(checkpoint, Promises):
            return self._keep_promises(session, lease, checkpoint)
        return super().checkpoint(session, lease, checkpoint)

    def _promise_to_deal(self, session: ProtocolSession, lease: Lease, hello: HelloComplete) -> bytes:
        """Store the attempt, and promise to deal this party's old share in it.

        Return this party's PROMISED receipt, or b"" if this party does not deal.
        """
        row = session.reshare
        try:
            if row.run != Run.THROUGH:
                check_recipients(hello)
            _check_may_deal(session)
        except ApiError:
            # The other parties have all hellos too, and need the votes of old parties to abort the attempt.
            if row.old_share is not None:
                store_attempt(session, lease, hello, run=Run.FAILED)
            raise
        store_attempt(session, lease, hello, run=Run.HELLO)
        row = _read_row(session)
        me = bytes(row.identity.public)
        _check_bans(row)
        advance(me, hello.gid)
        if me not in hello.dealers:
            return b""
        for encoded, receipt in receipts.find(hello.rid):
            if receipt.kind == receipts.PROMISED and receipt.party == me and receipt.body.get("mode") == "dealing":
                return encoded
        raise Abort(
            "this party can't deal new shares: it has promised to join a later attempt, or another reshare of these "
            "shares is in progress"
        )

    def _keep_promises(self, session: ProtocolSession, lease: Lease, promises: Promises) -> None:
        row = session.reshare
        ballot = (bytes(row.rid or b""), bytes(row.gid or b""), row.k, "dealing")
        verified = {}
        for party, encoded in promises.receipts.items():
            try:
                verified[encoded] = receipt = receipts.parse(encoded)
            except receipts.BadReceipt as error:
                raise Blame({party}, "round 1: a dealer's PROMISED receipt is invalid") from error
            promised = (receipt.subject, receipt.gid, receipt.k, receipt.body.get("mode"))
            if receipt.party != party or receipt.kind != receipts.PROMISED or promised != ballot:
                raise Blame({party}, "round 1: a dealer's PROMISED receipt is about another attempt")
        together(commit_all, partial(_store_promises, row, verified))
        check_promises(row, verified.values())
        kits.accept_kits(session, promises.kits)
        _check_may_deal(session)
        _use_approval(session, lease)

    def finish(self, session: ProtocolSession, lease: Lease, result: ReshareResult) -> None:
        row = session.reshare
        with transaction.atomic():
            lease.update(round=6, params=session.params)
            if not queries.store_digest(row.id, result.digest, new_gid=result.gid_new, run=Run.THROUGH):
                raise Abort(
                    "this vertex has seen a different digest for this attempt, so a party has signed two digests"
                )
            receipts.store_statement(subject=result.rid, digest=result.digest, preimage=result.preimage)
        snapshot = advance(bytes(row.identity.public), bytes(row.gid or b""), results={result.rid: result})
        row = snapshot.rows[result.rid]
        if snapshot.view.acceptor.has_issued(Kind.FAILED, result.rid):
            raise Abort("this vertex could not read its new share back: check its keystore with `vertex doctor`")
        answer = row.old_share_id if row.role == Role.DEPARTING else row.new_share_id
        is_refresh = session.operation_id and answer and reshare_params(session).get("refresh")
        erasure = erasures_of([str(answer)]).get(str(answer), {}) if is_refresh else {}
        with transaction.atomic():
            lease.update(later=session.operation_id is not None, state=ProtocolSession.State.SETTLING)
            if session.operation_id:
                operations.finish(operation_id=session.operation_id, result={"key_id": str(answer), **erasure})
        if not session.operation_id and (move_id := session.params.get("batch")):
            together(_announce_finished, UUID(move_id))

    def error(self, session: ProtocolSession, error: ApiError) -> ApiError:
        """Tell the caller if the failed attempt has used up the key ids of its joining parties."""
        if session.operation_id and isinstance(error, WaitEnded) and not error.message.endswith(_NEW_KEY_IDS):
            row = Reshare.objects.filter(session=session, rid__isnull=False, moved=None).first()
            if row is not None and set(row.new_parties) - set(row.old_parties):
                error.message = add_sentence(error.message, _NEW_KEY_IDS)
        return error

    def handle_failure(self, session: ProtocolSession) -> bool:
        row = Reshare.objects.filter(session=session).first()
        if row is None:
            return False
        if row.rid is None:
            Reshare.objects.filter(id=row.id).update(state=State.FAILED, ended_at=timezone.now())
            webhook_events.state_changed(row, State.FAILED)
            return False
        Reshare.objects.filter(id=row.id).update(run=Run.FAILED)
        return True

    def expected_receipts(self, session: ProtocolSession) -> dict[bytes, set[str]]:
        """Return the parties whose receipts this session collects, by attempt (`rid`).

        The session's own attempt comes first. All other attempts to replace the same shares follow, because receipts
        about them may contradict the receipts about this attempt.
        """
        row = _known_row(session)
        return session.signers or _parties_by_attempt(row, queries.other_attempts_of(row))

    def store_other_receipts(self, session: ProtocolSession, verified: Mapping[bytes, receipts.Receipt]) -> list[bytes]:
        return other_attempts.store_promises(session.reshare, verified)

    def receive_early_receipt(self, session: ProtocolSession, lease: Lease, receipt: bytes) -> None:
        """Abort if this receipt shows that the attempt can't succeed any more.

        Either a new party has signed FAILED, or an old party has signed ABORTED while this party waits for hello
        messages.
        """
        try:
            early = receipts.parse(receipt)
        except receipts.BadReceipt:
            return
        if early.kind not in (receipts.ABORTED, receipts.FAILED):
            return
        if _known_row(session).rid not in (None, early.subject):
            return  # the room also carries the receipts of earlier attempts
        row = _read_row(session)
        if early.kind == receipts.ABORTED and row.rid is None:
            self._check_early_abort(session, lease, early)
        if (
            early.kind == receipts.FAILED
            and early.subject == bytes(row.rid or b"")
            and early.party.hex() in row.new_parties
        ):
            raise Abort(f"{encode_keygen_id(early.party)} has failed")

    def _check_early_abort(self, session: ProtocolSession, lease: Lease, early: receipts.Receipt) -> None:
        """Abort if an ABORTED receipt contains all hello messages, this party's own included.

        The attempt is first stored as failed, so that this party never deals in it.
        """
        attempt = own_attempt(session.reshare, early.body.get("hellos"))
        if attempt is None or attempt.rid != early.subject or early.party not in attempt.old_identities:
            return
        store_attempt(session, lease, attempt, run=Run.FAILED)
        raise Abort(
            f"{encode_keygen_id(early.party)} has aborted: it received every party's hello message, but this party "
            "did not"
        )

    def call_needs_receipt_of(self, session: ProtocolSession, party: bytes) -> bool:
        """Return False, because the call is answered before the receipts. The commit rule handles failed parties."""
        return False

    def receive_statement(self, session: ProtocolSession, statement: bytes) -> bool:
        return preimages.store_preimage(session.reshare, statement)

    def ledger_messages(self, session: ProtocolSession) -> list[bytes]:
        row = _known_row(session)
        return [*messages_for(row), *hellos_for_room(row), *session.outgoing]

    def receive_report(self, session: ProtocolSession, message: bytes) -> bool | None:
        if not isinstance(report := messages.parse(message), messages.Report):
            return None
        topics = [topic for topic in topics_of(_read_row(session)) if topic.gid == report.gid]
        return inbox.receive(topics, message, report) if topics else None  # its description may be in the same answer

    def receive_ledger_message(self, session: ProtocolSession, message: bytes) -> bool:
        if (parsed := messages.parse(message)) is not None:
            return inbox.receive(topics_of(_read_row(session)), message, parsed)
        return receive_message(message) and _known_row(session).state == State.ABORTED  # which may now be over

    def advance(self, session: ProtocolSession) -> bool:
        row = _known_row(session)
        rid = bytes(row.rid or b"")
        snapshot = advance(bytes(session.share.identity.public), bytes(row.gid or b""), posted_by_caller=rid)
        known = snapshot.rows.get(rid)
        if known is not None:
            session.awaited = missing_receipts(attempt_of(known), snapshot.view)
            is_aged = known.hello_at is None or snapshot.now > known.hello_at + FRESH
            awaits_operator = known.moved_id is None and awaits_decision(known, snapshot.view)
            is_idle = known.state == State.ABORTED or (is_aged and known.state == State.VOTING)
            session.parks_at_once = awaits_operator or is_idle or rid in snapshot.held or rid in snapshot.held_aborts
            session.deadline_at = next_deadline(known, snapshot.now)
            row.state = known.state
            session.outgoing = snapshot.messages.get(rid, ())
            session.signers = _parties_by_attempt(known, snapshot.rows.values())
        session.has_losses = snapshot.has_losses
        return known is not None and known.ended_at is not None


def _parties_by_attempt(own: Reshare, attempts: Iterable[Reshare]) -> dict[bytes, set[str]]:
    """Return the parties (hex) of each attempt by its `rid`: first the own attempt, and then the oldest."""
    rows = [own, *sorted(attempts, key=attrgetter("created_at"))]
    return {bytes(row.rid or b""): {*row.old_parties, *row.new_parties} for row in rows}


def _announce_finished(move_ids: list[UUID]) -> list[None]:
    """Send one signal for the sessions of a batch, which all belong to one move. This is a step for `together`."""
    batch_finished.send_robust(sender=Reshare, move_id=move_ids[0])
    return [None] * len(move_ids)


def _store_promises(row: Reshare, promises: dict[bytes, receipts.Receipt]) -> None:
    """Store the dealers' promises, and list the new shares. The others need only round 2 of a dealer to get them."""
    with transaction.atomic(savepoint=False):
        receipts.store_all(promises)
        if row.new_gid is None:
            store_new_shares(row.identity_id, row, (), now=row.created_at, is_waiting=True)


def _known_row(session: ProtocolSession) -> Reshare:
    """Return the session's reshare. Read it from the database only if this worker has not done so."""
    return session.reshare if ProtocolSession.reshare.is_cached(session) else _read_row(session)


def _read_row(session: ProtocolSession) -> Reshare:
    """Read the session's reshare from the database, with its identity, shares and user. Set `session.reshare` to it."""
    row, user = queries.attempt_of_session(session.id)
    attach(session, reshare=row)
    for share in filter(None, (row.old_share, row.new_share, session.share)):
        attach(share, identity=row.identity, user=user)
    return row


def _check_may_deal(session: ProtocolSession) -> None:
    """Raise ApiError if the caller's rights or the policies no longer allow this reshare, or if the vertex is stopped.

    If this party has finished the protocol, nothing is checked. It may have stored its new share before a crash, so it
    must go on.
    """
    if session.reshare.run == Run.THROUGH:
        return
    check_caller(session.operation)
    if session.reshare.moved_id is not None:
        check_still_approved(session.reshare.moved_id)
    else:  # a move of this key may have been requested meanwhile
        row = session.reshare
        approved_key(
            session.share, row.new_parties, row.new_threshold, refresh=bool(reshare_params(session).get("refresh"))
        )
    if (permit := reshare_params(session).get("permit")) is not None:  # policies are not asked if this party joins
        check_dealing(Permit.from_data(session.share, permit), session.id)


def _use_approval(session: ProtocolSession, lease: Lease) -> None:
    """Use up the operators' approval if this reshare needs one, because its next message has the sub-shares."""
    stored = reshare_params(session).get("permit")
    if stored is None or not (permit := Permit.from_data(session.share, stored)).operators or permit.decided:
        return
    with denials_recorded(), transaction.atomic(), audit.recorded_last():
        permit, approval = use_dealing_approval(permit)
        params = session.params | {"permit": permit.to_data(), "approval": str(approval)}
        lease.update(params=params)
    session.params = params


def _check_bans(row: Reshare) -> None:
    """Raise ApiError if the new quorum contains a party that is banned for this share.

    A departing party is not checked, because it will not be in the new quorum.
    """
    share = row.old_share or row.new_share
    if share is not None and row.role != Role.DEPARTING:
        bans.refuse_banned_by_keystore(share, [bytes.fromhex(party) for party in row.new_parties])
