"""The oracle for each journaled vote: an order is not a vote, so a stop, pause or cancellation suspends it."""

from audit.models import Decision, Deletion, Event
from keys.models import Stop
from reshare.evidence import acceptor_record
from reshare.models import BulkDeletionItem, Reshare
from tests.reshare.simulator.destruction import judge_abort, judge_accept
from tests.reshare.simulator.truth import Attempt


def see_attempts(truth, described):
    """Record the parameters of the attempts that a vertex is working on."""
    for each in described:
        attempt = truth.attempts.setdefault(each.rid, Attempt(each.rid, each.gid, each.k, each.old, each.d, truth.time))
        attempt.digest = attempt.digest or each.digest


def see_journal(truth, party, gid):
    """Record and judge what is new in a party's acceptor record at the current vertex."""
    record = acceptor_record.read(party, gid)
    # The victim's journal adopts the receipts that the thief has signed for it, but they stay forgeries.
    adopted = truth.thief.forged if record.restored and truth.thief and party == truth.thief.victim else ()
    for receipt in sorted(record.issued, key=repr):
        if (attempt := truth.attempts.get(receipt.rid)) is None or (receipt.rid, receipt.kind) in adopted:
            continue
        steps = {"STORED": attempt.stored, "FAILED": attempt.failed}
        steps |= {"dealing": attempt.dealers, "carrying": attempt.carriers}
        if (parties := steps.get(receipt.mode or receipt.kind)) is not None:
            parties.add(party)
        if receipt.kind in ("CONFIRMED", "ABORTED") and (party, receipt.kind) not in attempt.votes:
            _see_vote(truth, attempt, party, str(receipt.kind), is_automatic=bool(record.accepted or record.deleted))
    attempt = truth.attempts.get(record.accepted.rid) if record.accepted else None
    if attempt is not None and party not in attempt.accepts and (attempt.rid, "DELETED") not in adopted:
        attempt.accepts[party] = judge_accept(truth, attempt, party)


def _see_vote(truth, attempt, party, kind, *, is_automatic):
    if kind == "ABORTED":
        judge_abort(truth, attempt, party)
    elif not is_automatic and not attempt.is_committed:
        _check_brakes(truth, attempt, party)
    attempt.votes.add((party, kind))
    if attempt.is_aborted and attempt.aborted_at is None:
        attempt.aborted_at = truth.time


def _check_brakes(truth, attempt, party):
    if Stop.objects.exists():
        truth.violate("a stopped vertex cast CONFIRMED", "before the commit")
    deletion = Deletion.objects.filter(attempt=attempt.rid.hex(), party=party).first()
    if deletion is None:
        return
    orders = Event.objects.filter(subject=str(deletion.id), action__in=("deletion.confirmed", "deletion.rejected"))
    if orders.order_by("seq").values_list("action", flat=True).last() == "deletion.rejected":
        truth.violate("a rejected confirmation was cast", "before the commit")
    if Decision.objects.filter(kind="deletion", subject=str(deletion.id), state="taken").exists():
        return
    brakes = list(_brakes(deletion))
    if brakes and all(brakes):
        truth.violate(f"a confirmation was cast although {brakes[-1]}", "before the commit")


def _brakes(deletion):
    """Yield, for each move or bulk deletion that covers a deletion, why it may not confirm now, or else None."""
    row = Reshare.objects.get(rid=bytes.fromhex(deletion.attempt), identity__public=deletion.party)
    if row.moved is not None:
        if Event.objects.filter(action="plan.cancelled", subject=str(row.moved.move_id)).exists():
            yield "its move was cancelled"
        else:
            yield "its move was paused" if row.moved.move.state == "paused" else None
    for item in BulkDeletionItem.objects.filter(deletion=deletion, bulk__decision__isnull=False):
        is_cancelled = Event.objects.filter(action="bulk_deletion.cancelled", subject=str(item.bulk_id)).exists()
        yield "its bulk deletion was cancelled" if is_cancelled else None
