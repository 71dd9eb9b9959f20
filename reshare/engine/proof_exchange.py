"""The exchange of proofs of possession, which follows each pass of the commit rule.

A party reads its shares back, answers the challenges that are due (`answers`), asks for the proofs that it needs
(`challenges`), and collects what its rooms must have. `inbox` stores what arrives.
"""

from collections.abc import Collection, Iterable, Iterator

from reshare.engine import challenges
from reshare.engine.answers import answer_challenges, due_among
from reshare.engine.outside_room import outside_parties, tell_peers
from reshare.engine.snapshot import Snapshot
from reshare.evidence.queries import reports_about
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.possession import reports
from reshare.possession.expiry import expire_hello, expire_override, expire_proofs, expire_waivers
from reshare.possession.status import ShareCheck, records_of_new
from reshare.possession.topics import Topic, new_topic, old_topic
from reshare.rule.types import HolderStatus, Kind
from reshare.rule.view import completed, given_up

MAX_POSTED = 200  # the challenges by letter of one party that this party posts, so that it can't fill the room


def exchange_proofs(snapshot: Snapshot) -> list[Reshare]:
    """Exchange the proofs of both generations. Call this outside of transactions.

    This updates the snapshot's holders, and puts what each attempt's room must have into `snapshot.messages`. Return
    the attempts whose sessions have new ones to post.
    """
    is_asked = False
    for rid, row in snapshot.rows.items():
        expire_hello(row, snapshot.now)
        if rid in snapshot.holders:
            is_asked |= _exchange_new(row, snapshot)
    if not completed(snapshot.view):
        _exchange_old(snapshot, is_asked=is_asked)
    return [row for rid, row in snapshot.rows.items() if rid in snapshot.unposted]


def _exchange_new(row: Reshare, snapshot: Snapshot) -> bool:
    """Exchange the proofs of an attempt's new shares. Return whether another party or an operator asks for them."""
    rid, topic = bytes(row.rid or b""), new_topic(row)
    records = snapshot.records[rid]
    has_changed = reports.apply_withdrawals(records.reports)
    has_changed |= expire_proofs(row, records.reports, snapshot.now)
    expire_waivers(row)
    stored = topic.challenges()
    own = stored.pop(topic.me, None)
    # The row's state lags behind the steps, which may just have discarded the share of an aborted attempt.
    facts = snapshot.view.facts
    is_open = row.may_complete and (rid not in facts.aborted or rid in facts.committed)
    due = due_among(stored.values(), topic, snapshot.now) if is_open else []
    has_news = is_open and _vouch_for_new(topic, snapshot, due)
    if has_changed or row.waivers or snapshot.checks.get(topic.gid):  # the results of read-backs are stored by now
        records = records_of_new(row, has_losses=snapshot.has_losses)
        snapshot.holders[rid] = snapshot.new_holders(rid, records)
    if not is_open:
        challenges.withdraw(topic, own)
    elif (asked := challenges.ask_new_holders(topic, own, snapshot)) is not None:
        own, has_news = asked, True
    if row.wants_proofs:
        Reshare.objects.filter(id=row.id).update(wants_proofs=False)
    unasked = (report for report in records.reports if report.party == topic.me)
    _send(topic, snapshot, [*_signed(unasked), *_own_challenge(own)], stored.values(), due, has_news=has_news)
    return bool(due) or row.wants_proofs


def _vouch_for_new(topic: Topic, snapshot: Snapshot, due: list[ProofChallenge]) -> bool:
    """Check this party's new share if there is a reason to, and answer these challenges. Return whether it signed."""
    [row] = topic.rows
    rid, checks = bytes(row.rid or b""), snapshot.checks.setdefault(topic.gid, {})
    stored = {receipt.party for receipt in snapshot.view.receipts if (receipt.kind, receipt.rid) == (Kind.STORED, rid)}
    is_in_doubt = any(
        each.here and (each.loss or each.asked_since or each.needs_repair) for each in snapshot.holders[rid]
    )
    if topic.me in stored and topic.me not in checks and (due or row.wants_proofs or is_in_doubt):
        checks[topic.me] = ShareCheck(row.new_share, reports.check_own(row.new_share))
    occasions, has_news = snapshot.quorum(rid, is_old=False).occasions, False
    for party, (share, status) in checks.items():
        if share is not None and party in stored:
            has_news |= reports.record_own(share, status, occasions)
    if topic.me not in stored or row.new_share is None or not due or checks[topic.me].status == HolderStatus.SILENT:
        return has_news
    return answer_challenges(due, topic, row.new_share, snapshot.now) or has_news


def _exchange_old(snapshot: Snapshot, *, is_asked: bool) -> None:
    """Exchange the proofs of the old shares, and pass on the reports of their losses.

    With `is_asked`, somebody is looking at the new shares, so this party checks its old one as well.
    """
    rows, share = list(snapshot.rows.values()), snapshot.old_share
    is_lost = is_asked and snapshot.check_old_share() == HolderStatus.LOST
    # Parked shares may now be the last quorum. Nobody asks unless a step waits, so their holders must be told.
    is_deleted = snapshot.view.acceptor.deleted and any(row.ended_at is None for row in rows)
    if not (snapshot.old_quorums or is_lost or is_deleted or (share is not None and not rows)):
        return
    topic = old_topic(rows, share)
    reports.apply_withdrawals(reports_about([topic.gid]))
    stored = topic.challenges()
    own = stored.pop(topic.me, None)
    due = due_among(stored.values(), topic, snapshot.now)
    has_news = _vouch_for_old(topic, snapshot, due)
    has_news |= is_deleted and reports.record_deleted(topic)
    if rows:
        expire_proofs(rows[0], reports_about([topic.gid]), snapshot.now)
        snapshot.read_old_quorums()
    for old in snapshot.old_quorums.values():
        expire_override(old)
    if not challenges.needs_old_holders(snapshot):
        challenges.withdraw(topic, own)
    elif (asked := challenges.ask_old_holders(topic, own, snapshot)) is not None:
        own, has_news = asked, True
    # The others' reports are passed on too, because a holder that has lost a share may not stay to repeat its own.
    losses = _signed(reports_about([topic.gid]))
    _send(topic, snapshot, [*losses, *_own_challenge(own)], stored.values(), due, has_news=has_news)


def _vouch_for_old(topic: Topic, snapshot: Snapshot, due: list[ProofChallenge]) -> bool:
    """Record what has changed about this vertex's old shares, and answer these challenges. Return whether it signed."""
    if snapshot.old_share is None:
        due = []
    reported = {bytes(report.party) for report in reports_about([topic.gid]) if report.is_missing}
    own = snapshot.check_old_share() if due or topic.me in reported else None
    has_news = False
    for party, (share, status) in snapshot.checks.get(topic.gid, {}).items():
        has_changed = (status == HolderStatus.LOST) != (party in reported)
        if share is not None and status != HolderStatus.SILENT and (has_changed or (due and party == topic.me)):
            has_news |= reports.record_own(share, status)
    if not due or own == HolderStatus.SILENT:
        return has_news
    share = None if given_up(snapshot.view) else snapshot.old_share
    return answer_challenges(due, topic, share, snapshot.now) or has_news


def _signed(known: Iterable[ShareReport]) -> Iterator[bytes]:
    """Yield the reports that last called these shares missing, found or deleted."""
    return (bytes(report.message) for report in known if report.message)


def _own_challenge(own: ProofChallenge | None) -> list[bytes]:
    return [bytes(own.message)] if own is not None and own.message else []


def _answers_for(row: Reshare, others: Iterable[ProofChallenge]) -> Iterator[bytes]:
    """Yield this party's answers to an attempt's parties, and the challenges and answers that came by letter.

    The joiners of other attempts get their answers in their own rooms.
    """
    parties = {*row.old_parties, *row.new_parties}
    for challenge in others:
        if not challenge.letters and bytes(challenge.party).hex() not in parties:
            continue
        if challenge.letters <= MAX_POSTED:
            messages = (challenge.message if challenge.letters else None, challenge.answer)
            yield from (bytes(message) for message in messages if message)
            yield from map(bytes.fromhex, challenge.carried_answers.values())


def _send(
    topic: Topic,
    snapshot: Snapshot,
    messages: list[bytes],
    others: Collection[ProofChallenge],
    due: list[ProofChallenge],
    *,
    has_news: bool,
) -> None:
    """Queue these messages and the answers to `others` for the topic's rooms. With news, have workers write letters."""
    for row in topic.rows:
        snapshot.messages.setdefault(bytes(row.rid or b""), []).extend([*messages, *_answers_for(row, others)])
        if has_news and row.session_id is not None and row.ended_at is None:
            snapshot.unposted.add(bytes(row.rid or b""))
    has_outsiders = any(outside_parties(row) & topic.holders for row in topic.rows if row.ended_at is None)
    if has_news and (not topic.has_room or has_outsiders or any(challenge.letters for challenge in due)):
        tell_peers(topic.identity.id, topic.old_gid)
