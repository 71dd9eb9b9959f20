"""The only writers of `ShareReport`: for the reports of other holders, and for this vertex's own shares.

A withdrawal takes effect at least a minute after its report, because each change is a permanent event.
"""

from collections.abc import Collection, Iterable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import structlog
from django.db import transaction

from audit import services as audit
from keys import clock
from keys.models import KeyShare
from keys.queries import is_stopped
from keys.shares.identities import identity_open
from keys.shares.read_back import PairStateMissing, read_back
from keys.shares.storage import ShareUnusable
from keystore import KeystoreUnavailable
from mpc.identity import encode_keygen_id
from mpc.reshare import verify_hellos
from mpc.schemes import group_of
from reshare.evidence import preimages, queries
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.possession import messages
from reshare.possession.messages import Challenge, Report, ShareState
from reshare.possession.outages import record_response
from reshare.possession.topics import Topic
from reshare.rule.types import HolderStatus

log = structlog.get_logger()
MISSING_FOR = timedelta(minutes=1)  # the shortest time after which a holder can withdraw a loss, which is an event
_EPOCH, _MICROSECOND = datetime.fromtimestamp(0, UTC), timedelta(microseconds=1)


class Asked(NamedTuple):
    """The time of one of this vertex's challenges, and the occasions that it is newer than."""

    at: datetime
    occasions: Collection[str] = ()


def microseconds(time: datetime) -> int:
    """Return a time in Unix microseconds."""
    return (time - _EPOCH) // _MICROSECOND


@transaction.atomic(savepoint=False)
def record_asked(gid: bytes, parties: Iterable[bytes], now: datetime) -> None:
    """Record that these holders were challenged, unless an earlier challenge is still unanswered."""
    for party in sorted(parties):
        known = queries.lock_report(gid, party)
        known.asked_since = min(known.asked_since or now, now)
        queries.save_later(known, ["asked_since"])


def forget_asked(gid: bytes) -> None:
    """Record that no step waits for the holders' answers any more, so that none of them counts as overdue."""
    for report in queries.reports_about([gid]):
        if report.asked_since is not None:
            report.asked_since = None
            queries.save_later(report, ["asked_since"])  # one lock at a time


def receive_answer(topic: Topic, report: Report, encoded: bytes, newest: ProofChallenge | None) -> set[str]:
    """Store a holder's report about a topic, and return the fields that it has changed.

    Only the first answer to this party's `newest` challenge is a proof, so that no replay can revive an expired one.
    """
    # This party's own report about an old share counts too. If it has restored the share since, it then withdraws it.
    if report.party not in topic.holders or (report.party == topic.me and not topic.is_old):
        return set()
    if report.party == topic.me or newest is None or newest.message != report.challenge:
        return store(report, encoded)
    if not isinstance(challenge := messages.parse(report.challenge), Challenge):
        return store(report, encoded)
    has_no_share = report.state == ShareState.MISSING or (topic.is_old and report.state == ShareState.ERASED)
    if not (has_no_share or _has_valid_proof(report, topic)):
        return set()
    return store(report, encoded, asked=Asked(_EPOCH + challenge.asked_at * _MICROSECOND, newest.occasions))


def _has_valid_proof(report: Report, topic: Topic) -> bool:
    """Return whether an answer proves its share. A signature isn't enough, because old backups have the same key."""
    for row in topic.rows:
        if encoded := _public_share(row, report.party, is_old=topic.is_old):
            point = group_of(row.scheme).decode(encoded)
            return messages.has_valid_proof(report, scheme=row.scheme, public_share=point, digest=topic.subject)
    return False


def _public_share(row: Reshare, party: bytes, *, is_old: bool) -> bytes | None:
    """Return a holder's public share, or None if this vertex lacks the attempt's description."""
    if (statement := preimages.statement_of(row)) is not None and not is_old:
        return preimages.public_share(statement, party)
    described = statement or (verify_hellos(bytes(row.hellos)) if is_old and row.hellos else None)
    return described.old.public_shares[described.old.identities.index(party)] if described else None


@transaction.atomic(savepoint=False)
@audit.recorded_last()
def store(report: Report, encoded: bytes | None, *, asked: Asked | None = None, is_own: bool = False) -> set[str]:
    """Store a holder's report unless a later one is known. Return the fields that have changed.

    The caller must have verified the signature, and that the party holds a share of the generation. `asked` is this
    vertex's challenge that the report answers. An answer that vouches for a share must have a verified proof.
    """
    known, now = queries.lock_report(report.gid, report.party), clock.now()
    before = vars(known).copy()
    if asked is not None and not is_own and not _is_first_answer(known, asked):
        asked = None
    # An answer to a later challenge is newer whatever its serial, because the holder's clock may have been set back.
    is_later = asked is not None and known.reported_at is not None and asked.at > known.reported_at
    if report.serial > known.serial or is_later:
        known.serial, known.reported_at = report.serial, now
        known.next_state, known.next_message = report.state, encoded
    _take_next_state(known, now, may_wait=not is_own)
    if asked is not None:
        if report.state not in (ShareState.MISSING, ShareState.ERASED) and not known.is_missing:
            known.proved_at, known.is_expired = asked.at, False
            known.occasions = sorted({*known.occasions, *asked.occasions})
        known.asked_since = None
    if changed := {name for name, value in vars(known).items() if value != before[name]}:
        queries.save_later(known, changed)
    if not is_own and (known.serial != before["serial"] or asked is not None):
        record_response(report.gid, report.party)
    return changed


def _is_first_answer(known: ShareReport, asked: Asked) -> bool:
    """Return whether a challenge still awaits this holder's answer.

    Another party of this vertex may have asked since, or may have got an answer that lacks this one's occasions.
    """
    if known.asked_since is not None:
        return asked.at >= known.asked_since
    return known.missing_at is None and not set(asked.occasions) <= set(known.occasions)


def apply_withdrawals(reports: Iterable[ShareReport]) -> bool:
    """Apply the withdrawals of losses that came too soon, if their time has come. A room doesn't repeat them.

    Return whether a report may have changed.
    """
    waiting = [report for report in reports if report.next_state]
    for report in waiting:
        with transaction.atomic(), audit.recorded_last():
            known = queries.lock_report(bytes(report.gid), bytes(report.party))
            _take_next_state(known, clock.now(), may_wait=True)
            known.save()
    return bool(waiting)


def _take_next_state(known: ShareReport, now: datetime, *, may_wait: bool) -> None:
    """Give a report its `next_state`, unless that withdraws a very recent loss and `may_wait`."""
    if not known.next_state:
        return
    was_missing = known.is_missing
    if was_missing and known.next_state == ShareState.ERASED:  # which doesn't mean that the share was found
        known.next_state = ShareState.MISSING
    if may_wait and was_missing and known.next_state != ShareState.MISSING:
        known.missing_at = min(known.missing_at or now, now)
        if now < known.missing_at + MISSING_FOR:
            return
    known.is_unpaired = known.next_state == ShareState.UNPAIRED
    known.state = ShareState.READY if known.is_unpaired else known.next_state
    if known.is_missing != was_missing:
        known.message = known.next_message
        _record_change(known, now)
    known.next_state, known.next_message = "", None


def _record_change(known: ShareReport, now: datetime) -> None:
    subject, data = bytes(known.gid).hex(), {"holder": encode_keygen_id(bytes(known.party))}
    if known.is_missing:
        known.missing_at, known.proved_at = now, None
        log.error("holder_lost_share", gid=subject, **data)
        audit.record(action="holder.share_missing", actor="system", subject=subject, data=data)
    else:
        audit.record(action="holder.share_found", actor="system", subject=subject, data=data)


# This vertex's own shares. Only workers can call these functions.


def check_own(share: KeyShare | None) -> HolderStatus:
    """Read a share back from storage. Return PROVED, UNPAIRED, LOST, or SILENT if the keystore can't tell."""
    if share is None or share.is_missing:
        return HolderStatus.LOST
    try:
        read_back(share.id)
    except PairStateMissing:
        return HolderStatus.UNPAIRED
    except ShareUnusable:
        return HolderStatus.LOST
    except KeystoreUnavailable:
        log.exception("share_not_checked", key=str(share.id))
        return HolderStatus.SILENT
    return HolderStatus.PROVED


def record_own(share: KeyShare, status: HolderStatus, occasions: Collection[str] = ()) -> bool:
    """Store the result of `check_own`. Return whether there is a new signed report for the other holders."""
    gid, me, now = bytes(share.gid or b""), bytes(share.identity.public), clock.now()
    if status == HolderStatus.SILENT:
        record_asked(gid, [me], now)
        return False
    known = queries.report_of(gid, me)
    state = _state_of(share, status)
    report, encoded = Report(me, gid, max(microseconds(now), known.serial + 1), state), None
    if known.is_missing != (state == ShareState.MISSING):
        with suppress(ShareUnusable):  # without its identity key, the party can only fall silent
            encoded = messages.sign(identity_open(share.identity), report)
    with transaction.atomic():
        store(report, encoded, asked=Asked(now, occasions), is_own=True)
        if encoded is not None:
            ShareReport.objects.filter(gid=gid, party=me).update(due_at=now)
    return encoded is not None


def answer(share: KeyShare, topic: Topic, challenge: bytes) -> bytes | None:
    """Return the signed answer to a challenge, or None if this party can't give one now. Call `record_own` first."""
    known = queries.report_of(topic.gid, topic.me)
    state = ShareState.UNPAIRED if known.is_unpaired else ShareState(known.state)
    about = topic.me, topic.gid, known.serial, state, challenge
    try:
        if known.is_missing:
            return messages.sign(identity_open(share.identity), Report(*about))
        secrets = read_back(share.id, with_pairs=False)
    except (ShareUnusable, KeystoreUnavailable):
        return None
    proof = messages.prove(secrets.share, topic.subject, challenge, state)
    return messages.sign(secrets.identity, Report(*about, proof))


def answer_erased(topic: Topic, challenge: bytes) -> bytes | None:
    """Return the signed answer that this party has given its share up, or None if its identity key is gone too."""
    known = queries.report_of(topic.gid, topic.me)
    serial = max(microseconds(clock.now()), known.serial + 1)
    with suppress(ShareUnusable, KeystoreUnavailable):
        report = Report(topic.me, topic.gid, serial, ShareState.ERASED, challenge)
        return messages.sign(identity_open(topic.identity), report)
    return None


def record_deleted(topic: Topic) -> bool:
    """Sign once that this party's user has deleted its old share. Return whether there is a new report."""
    known = queries.report_of(topic.gid, topic.me)
    last = messages.parse(bytes(known.message or b""))
    if isinstance(last, Report) and last.state in (ShareState.MISSING, ShareState.ERASED):
        return False
    if (encoded := answer_erased(topic, b"")) is not None:
        now = clock.now()
        fields = {"state": ShareState.ERASED, "message": encoded, "reported_at": now, "due_at": now}
        ShareReport.objects.update_or_create(gid=topic.gid, party=topic.me, defaults=fields)
    return encoded is not None


def _state_of(share: KeyShare, status: HolderStatus) -> ShareState:
    if status == HolderStatus.LOST:
        return ShareState.MISSING
    if status == HolderStatus.UNPAIRED:
        return ShareState.UNPAIRED
    if share.suspended:
        return ShareState.SUSPENDED
    if share.received_policies:
        return ShareState.RULES_NOT_ATTACHED
    return ShareState.STOPPED if is_stopped() else ShareState.READY
