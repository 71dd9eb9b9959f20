"""The situations of stored reshares. This reads the database alone, so `web` can call it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime

from django.db.models import QuerySet

from audit.models import Deletion
from keys.models import KeyShare
from keys.receipts.receipts import find_by_gid
from keys.receipts.signed import ABORTED, CONFIRMED, DELETED, PROMISED, STORED
from mpc.identity import decode_keygen_id, encode_keygen_id
from reshare.engine.alarms import Alarm
from reshare.evidence.counting import attempt_of
from reshare.history.selectors import Account, account_of, accounts_of
from reshare.ledger.absent_holders import Absences, absences_of
from reshare.models import Reshare, SharingOrder
from reshare.orders import rescue
from reshare.orders.decisions import CHOICES, equivocating_parties, suspended
from reshare.orders.waiting import brake_on
from reshare.possession.old_quorum import OldQuorum
from reshare.possession.selectors import open_holders, open_old_quorum, vote_deadline
from reshare.possession.status import Loss
from reshare.proofs.conduct import OldShare
from reshare.status.phases import Action
from reshare.status.situation import FileDelivery, Observation, Situation, situation

State = Reshare.State


def situation_of(row: Reshare, account: Account | None = None) -> Situation:
    """Return where a reshare stands, with all actions that can succeed."""
    seen = _observe(account or account_of(row))
    return situation(replace(seen, accepted={*seen.accepted, *_accepted_orders(row)}))


def situations_of(reshares: QuerySet[Reshare]) -> dict[Reshare, Situation]:
    """Return where each reshare stands. To save queries, the only actions are confirming and rejecting."""
    rows = reshares.select_related("identity", "old_share", "new_share")
    rows = rows.defer("hellos", "old_share__sealed_share", "new_share__sealed_share")
    return {account.reshare: situation(_observe(account)) for account in accounts_of(list(rows))}


def _accepted_orders(row: Reshare) -> Iterator[Action]:
    if row.rid is None:
        return
    for name, choice in CHOICES.items():
        if name not in row.orders and choice.refusal(row) is None:
            yield Action(name)
    if rescue.refusal_of(row) is None:
        yield Action.RESCUE


def _observe(account: Account) -> Observation:
    row, me = account.reshare, encode_keygen_id(bytes(account.reshare.identity.public))

    def signers(kind: str) -> list[str]:
        return [party.keygen_id for party in account.old_holders if kind in party.received]

    seen = Observation(
        state=row.state,
        since=_since(account),
        me=me,
        old=[party.keygen_id for party in account.old_holders],
        required=row.deletions_required or 0,
        new_threshold=row.new_threshold,
        unstored=account.unstored,
        has_failed=_has_failed(account),
        confirmed=signers(CONFIRMED),
        against=signers(ABORTED),
        erased=[party for party in signers(DELETED) if party not in _disputed(account)],
        awaits_agreement=row.awaits_agreement,
        is_written_off=row.lost_at is not None,
        keeps_old_share=row.old_share is not None and row.old_share.state in KeyShare.SIGNING,
    )
    if row.state == State.ABORTED and Alarm.HOLDER_SILENT in row.alarms:
        return replace(seen, awaited=open_old_quorum(row).awaited)
    if row.state not in (*Reshare.OPEN, State.COMPLETE):
        return seen
    seen = _with_absences(_with_own_deletion(seen, row), absences_of(row))
    return _with_evidence(seen, row, open_old_quorum(row)) if row.state in Reshare.OPEN else seen


def _has_failed(account: Account) -> bool:
    """Return whether a new holder has failed. A leaver signs no FAILED, so it also goes by its own protocol run."""
    if any(party.new_share == "failed" for party in account.participants):
        return True
    return account.reshare.run == Reshare.Run.FAILED and not account.stored


def _disputed(account: Account) -> Sequence[str]:
    return [party.keygen_id for party in account.old_holders if party.old_share == OldShare.DISPUTED]


def _since(account: Account) -> datetime | None:
    """Return when the reshare reached its state. The vote begins when the last new share is stored."""
    row = account.reshare
    stored = [party.received[STORED] for party in account.participants if STORED in party.received]
    voting = max(stored) if stored and not account.unstored else None
    return row.completed_at or row.committed_at or voting or row.began_at or row.created_at


def _with_own_deletion(seen: Observation, row: Reshare) -> Observation:
    deletion = Deletion.objects.filter(attempt=row.attempt, party=row.identity.public).defer("statement").first()
    if deletion is None or deletion.erased_at is not None:
        return seen
    accepted = {Action.CONFIRM: deletion.may_be_confirmed, Action.REJECT: deletion.may_be_rejected}
    return replace(
        seen,
        accepted=[action for action in accepted if accepted[action]],
        held=deletion.held,
        has_waiting_confirmation=deletion.has_waiting_confirmation,
    )


def _with_absences(seen: Observation, absences: Absences) -> Observation:
    untold, delivery = [holder for holder in absences.holders if not holder.is_told], None
    if absences.delivery is not None and not seen.is_written_off:
        recipients = absences.delivery.recipients
        has_peers = any(holder.is_peer and holder.party in recipients for holder in untold)
        ids = list(map(encode_keygen_id, recipients))
        delivery = FileDelivery(absences.delivery.purpose, ids, absences.delivery.is_blocking, has_peers)
    return replace(seen, untold=[holder.keygen_id for holder in untold], delivery=delivery, can_ask=absences.can_ask)


def _with_evidence(seen: Observation, row: Reshare, old: OldQuorum) -> Observation:
    holders = open_holders(row)
    may_vote = row.state != State.COMMITTED and seen.me in seen.undecided
    may_abort = may_vote and not old.holds_abort and not old.awaited
    return replace(
        seen,
        holders=holders,
        recorded_lost=[holder.keygen_id for holder in old.losses if holder.loss == Loss.RECORDED],
        brake=brake_on(row) if may_vote else None,
        deadline=vote_deadline(row) if may_abort else None,
        is_outbid=may_vote and _is_outbid(row),
        is_disputed=suspended(row) or _has_unaccepted_conflict(row),
        is_short=old.is_short,
        holds_abort=old.holds_abort,
        awaited=old.awaited if may_vote else (),
    )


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
