"""Notices of decisions that wait or expire soon, for the operators who may decide them."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from uuid import UUID

from django.conf import settings
from django.core.exceptions import ObjectDoesNotExist
from django.db import transaction

from audit.models import Decision, Deletion
from audit.names import names_of, uuids_in
from audit.services import DeleteShare, revived
from audit.services.agreement import Agreement
from audit.services.decisions import DECISION_KINDS, LIFE, statement_hash
from audit.services.people import APPROVE, OPERATOR, PROPOSE
from keys.address_book.vocabulary import vocabulary_of
from keys.address_book.wording import Wording
from keys.effects import effects_to_sign
from keys.models import Message, Operator, Recipient
from keys.notifications.messages.formats import without_links
from node.notices.notice import Notice, quoted
from node.notices.subjects import dangers_of, key_of_payment, listed, move_in_words, names_in, wait_of_deletion
from reshare.models import Reshare
from reshare.orders import bulk_deletions, kept_backups
from vertex.errors import ApiError
from wallets.models import Payment

SOON = timedelta(days=1)  # a reminder comes in the last quarter of a decision's time, but no earlier than this
SHORTEST = timedelta(minutes=10)  # a decision with less time gets no reminder
# The times in which a policy, and an approved move, confirm a deletion without operators.
BY_POLICY, BY_MOVE = timedelta(seconds=5), timedelta(minutes=1)
_DEADLINES = ("statement__open_until", "statement__plan__until", "statement__custodian__until")


@dataclass(frozen=True, kw_only=True)
class DecisionNotice(Notice):
    """A notice of a decision. A deletion has no `proposal` until an operator has answered."""

    decision_kind: str
    subject: str
    proposal: UUID | None

    def audience(self, recipients: Sequence[Recipient]) -> list[Recipient]:
        """Return the chat channels, and the operators whose answer is missing. Return none if nobody can approve."""
        kind, proposal = DECISION_KINDS[self.decision_kind], self._proposal()
        try:
            with transaction.atomic():
                question = kind.question(self.subject, proposal.arguments if proposal else {})
        except (ApiError, ObjectDoesNotExist):
            return []
        counts = proposal is not None and statement_hash(question.statement) == bytes(proposal.statement_hash)
        agreement = Agreement(kind.people, question.involved, proposal if counts else None)
        return [
            recipient
            for recipient in super().audience(recipients)
            if recipient.operator is None or _may_decide(recipient.operator, agreement)
        ]

    def text(self) -> str:
        proposal, title = self._proposal(), DECISION_KINDS[self.decision_kind].title
        names = names_in(self.subject, proposal.statement if proposal else {}) or _names_of(self.subject)
        about = f" ({move_in_words(self.subject) or listed(names)})" if names else ""
        role, _, peer = (proposal.asked_by if proposal else "").partition(":")
        asker = f", requested by {quoted(peer)}" if role == "peer" else ""
        warning = proposal.restore_warning if proposal else ""
        if self.decision_kind == kept_backups.KIND:
            warning = f"Destroy them only when the page has checked the new shares. {warning}"
        dangers = dangers_of(self.decision_kind, self.subject, proposal.statement if proposal else {})
        wait = wait_of_deletion(self.subject) if self.decision_kind == DeleteShare.name else ""
        request = f"{self.sentence}: {title}{about}{asker}{self._effects()}."
        return " ".join(filter(None, [request, dangers, warning.strip(), wait]))

    def _effects(self) -> str:
        proposal = self._proposal() if settings.VERTEX_MESSAGE_DETAILS else None
        if proposal is None or not (effects := effects_to_sign(shown := proposal.statement)):
            return ""
        vocabulary = vocabulary_of(shown.get("key_id", ""), effects).stating(shown.get("decimals"))
        return f" – {without_links(Wording(effects, vocabulary, None).to_json()['sentence']).removesuffix('.')}"

    def _proposal(self) -> Decision | None:
        return Decision.objects.filter(id=self.proposal).first() if self.proposal else None


def _names_of(subject: str) -> list[str]:
    """Return the name of a decision's subject. Without details, a payment has only its key's, and so shows no nonce."""
    own = [name] if (name := names_of([subject]).get(subject)) else []
    if (payment := Payment.objects.filter(id__in=uuids_in([subject])).first()) is None:
        return own
    return [*key_of_payment(payment), *(own if settings.VERTEX_MESSAGE_DETAILS else ())]


def _may_decide(operator: Operator, agreement: Agreement) -> bool:
    """Return whether an operator can approve, or can give the second answer."""
    actor = OPERATOR + operator.username
    if actor == agreement.first or not operator.has_perm(APPROVE if agreement.people == 1 else PROPOSE):
        return False
    if settings.VERTEX_TWO_PERSON and agreement.first is None:
        return agreement.approval_error(actor) is None
    try:
        agreement.step_of(actor)
    except ApiError:
        return False
    return True


def waiting_decisions(now: datetime) -> Iterator[Notice]:
    """Yield the notices of all open proposals, and of the old shares whose deletion waits for a first answer."""
    deletions, held = _deletions(), set(revived.held().values_list("id", flat=True))
    rows = Decision.objects.filter(state=Decision.State.PROPOSED, created_at__gt=now - LIFE, kind__in=[*DECISION_KINDS])
    columns = rows.order_by("created_at").values_list("id", "kind", "subject", "proposed_by", "created_at", *_DEADLINES)
    for pk, kind, subject, proposer, since, *stated in columns:
        ends = [since + LIFE, *(datetime.fromisoformat(text.replace(" UTC", "Z")) for text in stated if text)]
        if kind == DeleteShare.name and subject in deletions:
            ends += deletions.pop(subject)[1]
        notice = _notice(kind, subject, pk, proposer)
        if kind == kept_backups.KIND and (waiting := kept_backups.waiting_decision(UUID(subject))) is not None:
            ends, notice = [waiting.until], replace(notice, sentence=f"{notice.sentence} until {_time(waiting.until)}")
        for occurrence in _with_reminder(notice, since, ends, now):
            yield replace(occurrence, is_due=False) if pk in held else occurrence
    for subject, (since, ends) in deletions.items():
        if since <= now:
            yield from _with_reminder(_notice(DeleteShare.name, subject, None, None), since, ends, now)


def _deletions() -> dict[str, tuple[datetime, list[datetime]]]:
    """Return the time from which each old share waits for operators, and the end of its reshare's open vote.

    Those that wait for a bulk deletion, or for the decision about a move's backups, are left out.
    """
    unerased = Deletion.objects.filter(own=True).exclude(state=Deletion.State.ERASED)  # the condition of an index
    pending = unerased.filter(state=Deletion.State.PENDING).order_by("created_at")
    pending = pending.exclude(id__in=bulk_deletions.covered_items().values("deletion"))
    ready = list(pending.values_list("id", "attempt", "key_id", "ready_at"))
    rows = Reshare.objects.filter(rid__in=[bytes.fromhex(attempt) for _, attempt, *_ in ready])
    keeping = rows.filter(moved__keeps_exports=True, moved__refused="").values_list("rid", "old_share")
    kept, moved, ends = {(bytes(rid or b"").hex(), share_id) for rid, share_id in keeping}, set(), {}
    for row in rows.only("rid", "state", "began_at", "vote_by", "moved_id"):
        if row.moved_id is not None:
            moved.add(row.attempt)
        if row.state in (Reshare.State.RUNNING, Reshare.State.VOTING) and row.began_at and row.vote_by:
            ends[row.attempt] = [row.began_at + timedelta(seconds=row.vote_by)]
    return {
        str(pk): (ready_at + (BY_MOVE if attempt in moved else BY_POLICY), ends.get(attempt, []))
        for pk, attempt, share_id, ready_at in ready
        if ready_at is not None and (attempt, share_id) not in kept
    }


def _notice(kind: str, subject: str, proposal: UUID | None, proposer: str | None) -> Notice:
    return DecisionNotice(
        topic=f"decision:{proposal or subject}:{proposer or ''}",
        kind=Message.Kind.WAITS,
        sentence=f"A proposal by {proposer.removeprefix(OPERATOR)} is pending" if proposer else "A decision is pending",
        page=f"audit/deletion/{subject}/change/" if kind == DeleteShare.name else f"audit/decision/{proposal}/change/",
        decision_kind=kind,
        subject=subject,
        proposal=proposal,
    )


def _time(at: datetime) -> str:
    return f"{at.astimezone(UTC):%Y-%m-%d at %H:%M} UTC"


def _with_reminder(notice: Notice, since: datetime, ends: Iterable[datetime], now: datetime) -> list[Notice]:
    """Return the notice. Shortly before the next of its deadlines, only a reminder is due."""
    end = min((deadline for deadline in ends if deadline > now), default=None)
    if end is None or end - since < SHORTEST or end - now > min(SOON, (end - since) / 4):
        return [notice]
    when = _time(end)
    topic, sentence = f"{notice.topic}:{when}", f"A decision expires on {when}"
    return [replace(notice, is_due=False), replace(notice, topic=topic, kind=Message.Kind.EXPIRES, sentence=sentence)]
