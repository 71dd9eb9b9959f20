"""The situations of stored reshares. This reads the database alone, so `web` can call it."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from django.db.models import QuerySet

from audit.models import Deletion
from keys.models import KeyShare
from keys.receipts.receipts import find_by_gid
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED, PROMISED, STORED
from mpc.identity import decode_keygen_id, encode_keygen_id
from reshare.engine.alarms import Alarm
from reshare.evidence.counting import attempt_of
from reshare.history.selectors import ReshareAccount, account_of, accounts_of, destroyed_new_shares
from reshare.ledger.absent_holders import Absences, absences_of
from reshare.models import Reshare, SharingOrder
from reshare.orders import rescue
from reshare.orders.decisions import CHOICES, equivocating_parties, suspended
from reshare.orders.waiting import brake_on
from reshare.possession.old_quorum import unknown_old_quorum
from reshare.possession.selectors import open_holders, open_old_quorum, vote_deadline
from reshare.possession.status import Loss, ShareHolder
from reshare.possession.topics import new_topic
from reshare.possession.unanswered import overdue_answers
from reshare.proofs.conduct import OldShare
from reshare.status.observation import (
    FileDelivery,
    NewShares,
    Observation,
    OldShares,
    OwnPart,
    Reach,
    Votes,
)
from reshare.status.phases import Action, Phase
from reshare.status.situation import ENDS, Situation, situation
from vertex.error_codes import ErrorCode

State = Reshare.State
_UNFINISHED = (*Reshare.OPEN, State.COMPLETE)


def situation_of(row: Reshare, account: ReshareAccount | None = None) -> Situation:
    """Return where a reshare stands, with all actions that can succeed."""
    return situation(_observe(account or account_of(row), _accepted_orders(row)))


def situations_of(reshares: QuerySet[Reshare]) -> dict[Reshare, Situation]:
    """Return where each reshare stands. To save queries, the only actions are confirming and rejecting."""
    rows = reshares.select_related("identity", "old_share", "new_share")
    rows = rows.defer("hellos", "old_share__sealed_share", "new_share__sealed_share")
    return {account.reshare: situation(_observe(account)) for account in accounts_of(list(rows))}


def phases_of(rows: Sequence[Reshare]) -> dict[Reshare, Phase]:
    """Return the phase of each reshare. Those that have simply ended need no query."""
    ended = {
        row: ENDS[row.state]
        for row in rows
        if row.state in ENDS and not (row.awaits_agreement or row.lost_at or _is_cancelled(row))
    }
    others = situations_of(Reshare.objects.filter(id__in=[row.id for row in rows if row not in ended]))
    return ended | {row: found.phase for row, found in others.items()}


def _is_cancelled(row: Reshare) -> bool:
    """Return whether somebody has cancelled a reshare's request at this vertex."""
    error = row.session.error if row.state == State.FAILED and row.session is not None else None
    return error is not None and error.get("err_code") == ErrorCode.CANCELLED


def _accepted_orders(row: Reshare) -> Iterator[Action]:
    if row.rid is None:
        return
    for name, choice in CHOICES.items():
        if name not in row.orders and choice.refusal(row) is None:
            yield Action(name)
    if rescue.refusal_of(row) is None:
        yield Action.RESCUE


def _observe(account: ReshareAccount, orders: Iterable[Action] = ()) -> Observation:
    """`orders` are the accepted actions other than confirming and rejecting."""
    row, me = account.reshare, encode_keygen_id(bytes(account.reshare.identity.public))
    is_open, is_silent = row.state in Reshare.OPEN, Alarm.HOLDER_SILENT in row.alarms
    old = open_old_quorum(row) if is_open or is_silent else unknown_old_quorum(row)
    votes = _votes(account, old.losses if is_open else ())
    may_vote = is_open and row.state != State.COMMITTED and me in votes.undecided
    old_shares = OldShares(
        is_short=is_open and old.is_short,
        holds_abort=is_open and old.holds_abort,
        awaited=old.awaited if may_vote or (row.state == State.ABORTED and is_silent) else (),
    )
    return Observation(
        state=row.state,
        since=_since(account),
        me=me,
        is_cancelled=_is_cancelled(row),
        is_disputed=is_open and (suspended(row) or _has_unaccepted_conflict(row)),
        awaits_agreement=row.awaits_agreement,
        is_written_off=row.lost_at is not None,
        votes=votes,
        new_shares=_new_shares(account),
        old_shares=old_shares,
        reach=_reach(row),
        own=_own_part(row, orders, old_shares, may_vote=may_vote),
    )


def _votes(account: ReshareAccount, losses: Iterable[ShareHolder]) -> Votes:
    def signers(kind: str) -> list[str]:
        return [party.keygen_id for party in account.old_holders if kind in party.received]

    disputed = [party.keygen_id for party in account.old_holders if party.old_share == OldShare.DISPUTED]
    return Votes(
        old=[party.keygen_id for party in account.old_holders],
        required=account.reshare.deletions_required or 0,
        confirmed=signers(CONFIRMED),
        against=signers(ABORTED),
        erased=[party for party in signers(DELETED) if party not in disputed],
        recorded_lost=[holder.keygen_id for holder in losses if holder.loss == Loss.RECORDED],
    )


def _new_shares(account: ReshareAccount) -> NewShares:
    row = account.reshare
    destroyed = destroyed_new_shares(account)
    return NewShares(
        threshold=row.new_threshold,
        holders=open_holders(row),
        unstored=account.unstored,
        has_failed=_has_failed(account),
        unanswered=list(overdue_answers(new_topic(row)))
        if row.state == State.VOTING and row.digest is not None
        else [],
        parked=[party for party in account.stored if party not in destroyed] if row.state == State.ABORTED else [],
    )


def _has_failed(account: ReshareAccount) -> bool:
    """Return whether a new holder has failed. A leaver signs no FAILED, so it also goes by its own protocol run."""
    if any(party.new_share == "failed" for party in account.participants):
        return True
    return account.reshare.run == Reshare.Run.FAILED and not account.stored


def _since(account: ReshareAccount) -> datetime | None:
    """Return when the reshare reached its state.

    The vote begins when the last new share is stored, and the erasure with the last confirmation that it needs.
    """
    row = account.reshare
    stored = [party.received[STORED] for party in account.participants if STORED in party.received]
    voting = max(stored) if stored and not account.unstored else None
    confirmed = sorted(party.received[CONFIRMED] for party in account.old_holders if CONFIRMED in party.received)
    required = row.deletions_required or 0
    erasing = confirmed[required - 1] if 0 < required <= len(confirmed) else row.committed_at
    return row.completed_at or erasing or voting or row.began_at or row.created_at


def _own_part(row: Reshare, orders: Iterable[Action], old_shares: OldShares, *, may_vote: bool) -> OwnPart:
    own = Deletion.objects.filter(attempt=row.attempt, party=row.identity.public, erased_at=None).defer("statement")
    deletion = own.first() if row.state in _UNFINISHED else None
    accepted = set(orders)
    if deletion is not None and deletion.may_be_confirmed:
        accepted.add(Action.CONFIRM)
    if deletion is not None and deletion.may_be_rejected:
        accepted.add(Action.REJECT)
    may_abort = may_vote and not old_shares.holds_abort and not old_shares.awaited
    return OwnPart(
        accepted=accepted,
        held=Deletion.Held(deletion.held) if deletion is not None and deletion.held else None,
        has_waiting_confirmation=deletion is not None and deletion.has_waiting_confirmation,
        has_waiting_rejection=may_vote and deletion is not None and deletion.decision == "rejected",
        brake=brake_on(row) if may_vote else None,
        deadline=vote_deadline(row) if may_abort else None,
        is_outbid=may_vote and _is_outbid(row),
        keeps_old_share=row.old_share is not None and row.old_share.state in KeyShare.SIGNING,
    )


def _reach(row: Reshare) -> Reach:
    absences = absences_of(row) if row.state in _UNFINISHED else Absences([])
    untold, delivery = [holder for holder in absences.holders if not holder.is_told], None
    if absences.delivery is not None and row.lost_at is None:
        recipients = absences.delivery.recipients
        has_peers = any(holder.is_peer and holder.party in recipients for holder in untold)
        ids = list(map(encode_keygen_id, recipients))
        delivery = FileDelivery(absences.delivery.purpose, ids, absences.delivery.is_blocking, has_peers)
    return Reach(untold=[holder.keygen_id for holder in untold], delivery=delivery, can_ask=absences.can_ask)


def _is_outbid(row: Reshare) -> bool:
    """Return whether this party has promised a higher ballot, so that it can never vote for this attempt."""
    own = find_by_gid(bytes(row.gid or b""), [bytes(row.identity.public)])
    promised = [(receipt.k, receipt.subject) for _, receipt in own if receipt.kind == PROMISED]
    return any(ballot > attempt_of(row).ballot for ballot in promised)


def _has_unaccepted_conflict(row: Reshare) -> bool:
    if not (parties := {decode_keygen_id(party).hex() for party in equivocating_parties(row)}):
        return False
    orders = SharingOrder.objects.filter(identity=row.identity_id, gid=row.gid, kind=SharingOrder.Kind.AGREE)
    return not any(parties <= set(about.get("parties", ())) for about in orders.values_list("about", flat=True))
