"""The console's first page: what needs a decision, what is late, whether the vertex is well, and how much it signs."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, NamedTuple, TypeVar
from uuid import UUID

from django.db.models import Count, F, Min, Model, OuterRef, Q, QuerySet, Subquery, TextField
from django.db.models.functions import Cast, TruncHour
from django.http import HttpRequest
from django.urls import reverse
from django.utils import timezone
from django.utils.html import format_html
from django.utils.text import capfirst

from audit.models import Decision, Deletion, Event
from audit.names import uuids_in
from audit.risks import Risk, caution, ranked
from audit.services import DeleteShare, revived
from audit.services.decisions import DECISION_KINDS
from audit.services.people import OPERATOR, PROPOSE
from console.pages import ledger, overview_keys
from console.pages.decisions import agreement_on, current_question, decision_url
from console.pages.overview_keys import Status
from console.pages.people import ROTATE, seen_keys_url
from console.pages.plans import open_request_lines
from console.pages.renewal import remaining_text
from console.toolkit.drawings import Chart, bar_chart
from console.toolkit.forms.decision import actor_of
from console.toolkit.status import skipped
from console.toolkit.status.first_steps import first_steps
from console.toolkit.status.trouble import Health, Trouble, siem_health
from console.toolkit.wording.decision_notes import missing, next_step
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import Text, counted
from console.toolkit.wording.summaries import Case, readings_of
from keys.accounts.operators import api_keys_seen_by
from keys.erasures.alarms import notices, root_key_loss
from keys.models import KeyShare, Operation, Operator, ProtocolSession, Scheme, Stop
from keys.safeguards import lost_periods
from keys.selectors import public_key_hex
from node.health import readiness
from peers.alarms import UNFINISHED, alarming_peers
from peers.renewal.progress import progress, running_renewal
from peers.selectors import keys_with_removed_holders
from reshare.backups.approval import backup_fault
from reshare.ledger.unrecoverable import count_unrecoverable_keys
from reshare.models import Reshare, ShareReport
from reshare.orders.bulk_deletions import covered_items
from reshare.orders.kept_backups import asked_reshares
from wallets.ethereum.payments.states import unmined

M = TypeVar("M", bound=Model)
_SHOWN = 20  # maximum number of entries of one kind in a list
_HOURS = 24
_COUNTED = 1_000  # maximum number of keys that the page counts
_PATIENCE = timedelta(seconds=10)  # the page shows calls that have waited longer than this for other parties
PARTS = {
    "database": ("Database", "is not responding, or is read-only"),
    "redis": ("Redis", "is not responding, or is read-only"),
    "relay": ("Relay", "is not responding, so no protocol can run"),
    "reconciled": (
        "Reconciliation",
        "the keystore has not been checked against the database yet: wait, or check a worker's log",
    ),
    "keystore": ("Keystore", "is failing on a worker: run vertex doctor there"),
    "worker": ("Workers", "none is running, so nothing can be signed"),
    "listen": ("Listener", "is not running: start vertex listen"),
}
_LARGE = ("hellos", "old_share__sealed_share", "new_share__sealed_share")  # fields of a reshare
SHOWN_FOR = timedelta(days=30)  # the other holders need not ever let this vertex join again


@dataclass(frozen=True, slots=True)
class Item:
    """A line of the page: what it is about, why it is there, since when, and the page on which to act."""

    title: Text
    about: str
    detail: str
    since: datetime
    url: str
    mine: bool = True  # false if the signed-in operator has proposed this already, or may not decide it
    stakes: Text = ""  # sentences about what can't be undone, and until when operators can decide
    warnings: Sequence[Risk] = ()
    missing: str = ""  # a sentence about the people whose answer is still needed
    subject: str = ""  # of the decision
    statuses: Sequence[Status] = ()  # of the reshares of the key that the decision is about
    progress: Text = ""  # a sentence about what the request still waits for, at all vertices


class Rest(NamedTuple):
    """The entries of one kind that a list leaves out, and the URL of the page that has them."""

    number: int
    noun: str
    url: str


@dataclass
class Section:
    """A list of the page, with what it leaves out."""

    items: list[Any] = field(default_factory=list)
    rests: list[Rest] = field(default_factory=list)
    offers_bulk_deletion: bool = False

    @property
    def total(self) -> int:
        return len(self.items) + sum(rest.number for rest in self.rests)

    def first(self, rows: QuerySet[M], noun: str, query: str = "") -> list[M]:
        """Return the rows that fit on the page, and note the number of the others. `query` filters their own list."""
        shown, opts = list(rows[:_SHOWN]), rows.model._meta
        if len(shown) == _SHOWN and (number := rows.count() - _SHOWN) > 0:
            self.rests.append(
                Rest(number, noun, reverse(f"admin:{opts.app_label}_{opts.model_name}_changelist") + query)
            )
        return shown


def overview(request: HttpRequest, context: dict[str, Any]) -> dict[str, Any]:
    """Add the page's content to the template's context. Django's admin calls this for its first page."""
    if not request.user.has_perm("audit.view_decision"):  # the operator is in no group, so has no rights
        return context | {"title": "Overview", "outsider": True}
    work = _work(request)
    stop, trouble = Stop.objects.first(), Trouble.read()
    return context | {
        "title": "Overview",
        "steps": first_steps(),
        **work,
        "late": _late(),
        "outvoted": _outvoted(),
        "root_key_loss": root_key_loss(),
        "stopped": stop,
        "lost_periods": (periods := lost_periods.recent()),
        "held": revived.held().count() if periods else 0,
        "trouble": trouble,
        "alarming_peers": [(peer, UNFINISHED) for peer in alarming_peers()],
        "payments": Counter(status.state for status in unmined()),
        "losses": ledger.losses(),
        "lost_keys": lost_keys(),
        "backup_fault": backup_fault(),
        "unrecoverable": count_unrecoverable_keys(),
        "outdated": skipped.warnings_of(),
        "health": [*trouble.health(stopped=stop is not None, silent=work["silent"]), *_own_health(), *siem_health()],
        "signed": _signed(),
        "keys": KeyShare.objects.filter(state__in=KeyShare.SIGNING)[: _COUNTED + 1].count(),
        "counted": _COUNTED,
    }


def _own_health() -> list[Health]:
    """Return the state of each part that this vertex needs."""
    states = {True: ("works", "good"), None: ("unknown without Redis", "warn")}
    return [
        (PARTS[name][0], *states.get(passes, (PARTS[name][1], "bad"))) for name, passes in readiness.passing().items()
    ]


def _decisions(request: HttpRequest) -> Section:
    """Return what operators can decide now. What this operator has not answered yet comes first."""
    section, may_propose = Section(), request.user.has_perm(PROPOSE)
    proposals = Decision.objects.filter(state=Decision.State.PROPOSED).exclude(id__in=revived.held().values("id"))
    is_own = Q(proposed_by=actor_of(request), proposed_by__isnull=False)
    unanswered_first = proposals.alias(is_own=is_own).order_by("is_own", "created_at")
    found = [
        *_proposals(section.first(unanswered_first, "proposal", "?state__exact=proposed"), request),
        *_old_shares(section, proposals, may_propose),
        *_suspended_shares(section, may_propose),
    ]
    section.items = sorted(found, key=lambda item: (not item.mine, item.since))
    return section


def _proposals(proposals: list[Decision], request: HttpRequest) -> Iterator[Item]:
    """Yield the open proposals, and the calls of API users that wait for an operator."""
    for proposal, reading in zip(proposals, readings_of(list(map(Case.of, proposals))), strict=True):
        kind = DECISION_KINDS.get(proposal.kind)
        if kind is None:
            continue
        question, closed = current_question(kind, proposal.subject, proposal.arguments)
        agreement = agreement_on(kind, question, proposal)
        step, _ = next_step(agreement, actor_of(request))
        who = (
            "You" if proposal.proposed_by == actor_of(request) else actor_name(proposal.proposed_by, reading.case.names)
        )
        detail = format_html("{} proposed this", who) if proposal.proposed_by else "Waiting"
        url = (
            _deletion_url(proposal.subject)
            if proposal.kind == "deletion"
            else decision_url(proposal.kind, proposal.subject)
        )
        revival = [caution(proposal.restore_warning, "")] if proposal.restore_warning else []
        yield Item(
            title=reading.heading,
            about="",
            detail=detail,
            since=agreement.proposed_at or proposal.created_at,
            url=url,
            mine=step is not None,
            stakes=reading.stakes,
            warnings=ranked([*revival, *reading.warnings]),
            missing=missing(agreement, actor_of(request)) if question else f"It can only be rejected: {closed}.",
            subject=proposal.subject,
        )


def _old_shares(section: Section, proposals: QuerySet[Decision], may_propose: bool) -> Iterator[Item]:
    """Yield this vertex's old shares whose deletion nobody has proposed yet, although it is possible.

    A bulk deletion, or a move's decision about backups, stands for the deletions that it covers.
    """
    ready = Deletion.objects.filter(own=True, state=Deletion.State.PENDING, ready_at__isnull=False)
    ready = ready.exclude(attempt__in=asked_reshares()).exclude(id__in=covered_items().values("deletion"))
    unproposed = ready.alias(subject=Cast("pk", TextField())).exclude(subject__in=proposals.values("subject"))
    deletions = section.first(unproposed.order_by("ready_at"), "old share", "?state__exact=pending&own__exact=1")
    section.offers_bulk_deletion = may_propose and len(deletions) > 1
    readings = readings_of([Case(DeleteShare.name, str(deletion.pk), deletion.statement) for deletion in deletions])
    for deletion, reading in zip(deletions, readings, strict=True):
        yield Item(
            title=reading.heading,
            about="",
            detail="Not confirmed here",
            since=deletion.ready_at or deletion.created_at,
            url=_deletion_url(deletion.pk),
            mine=may_propose,
            stakes=reading.stakes,
            warnings=reading.warnings,
            subject=str(deletion.pk),
        )


def _suspended_shares(section: Section, may_propose: bool) -> Iterator[Item]:
    """Yield shares that can't sign until an operator has decided about them."""
    waiting = KeyShare.objects.filter(~Q(suspended="") | ~Q(received_policies=[]), state__in=KeyShare.SIGNING)
    report = ShareReport.objects.filter(gid=OuterRef("gid"), party=OuterRef("identity__public"))
    dated: QuerySet[Any] = waiting.annotate(missing_at=Subquery(report.values("missing_at")))
    for share in section.first(dated.order_by("created_at"), "suspended share"):
        title = "Let this share act again?" if share.suspended else "Attach the old quorum's rules?"
        detail = "It was restored and can't sign yet" if share.suspended else "It can't sign without them"
        if share.has_lost_policy and not share.suspended:
            title, detail = "Attach a policy to this key", "Its rules were lost with the database, so it can't sign"
        if share.is_missing:
            title, detail = "Recover or replace this missing share", "The keystore no longer has it"
        url = reverse("admin:keys_keyshare_change", args=[share.pk])
        since = share.missing_at if share.is_missing and share.missing_at else share.created_at
        yield Item(title, share.title, detail, since, url, may_propose)


def _deletion_url(deletion: Any) -> str:
    return reverse("admin:audit_deletion_change", args=[deletion])


def _ledger_alarms() -> list[Item]:
    url = reverse("admin:audit_deletion_changelist")
    erasures = [(capfirst(notice.problem), notice.remedy.removesuffix("."), notice.since) for notice in notices()]
    alarms = [*ledger.all_alarms(), *((*alarm, url) for alarm in erasures)]
    return [Item(title, "", advice, since, page) for title, advice, since, page in alarms]


def _removed_holders() -> Iterator[Item]:
    """Yield the alarm about the keys in use of which a removed peer holds a share."""
    if removed_at := keys_with_removed_holders():
        first = min(removed_at, key=removed_at.__getitem__)
        title = f"A removed peer still holds a share of {counted(len(removed_at), 'key')}"
        url = reverse("admin:keys_keyshare_change", args=[first])
        yield Item(title, "", "Change the quorum, and mark that holder as absent", removed_at[first], url)


def _leavers() -> Iterator[Item]:
    """Yield the operators who were disabled lately, and have seen API keys that still work."""
    events = Event.objects.filter(action="operator.disabled", time__gt=timezone.now() - SHOWN_FOR).order_by("seq")
    disabled_at = {subject.removeprefix(OPERATOR): time for subject, time in events.values_list("subject", "time")}
    for name in Operator.objects.filter(username__in=disabled_at, is_active=False).values_list("username", flat=True):
        if number := api_keys_seen_by(name).count():
            title = f"The disabled operator {name} has seen {counted(number, 'valid API key')}"
            yield Item(title, "", ROTATE, disabled_at[name], seen_keys_url(name))


def _unfinished_renewal() -> Iterator[Item]:
    if running_renewal() is not None and (text := remaining_text(renewal := progress())) and renewal.switched_at:
        title = "The renewal of this vertex's identity is not finished"
        yield Item(title, "", text.removesuffix("."), renewal.switched_at, reverse("renewal"))


def _late() -> Section:
    """Return the alarms about no single reshare, and calls that have waited for longer than `_PATIENCE`."""
    section = Section([*_ledger_alarms(), *_removed_holders(), *_leavers(), *_unfinished_renewal()])
    waiting = ProtocolSession.objects.filter(
        finished_at=None, state__in=("joining", "waiting"), reshare=None, created_at__lt=timezone.now() - _PATIENCE
    )
    for session in section.first(waiting.select_related("share").order_by("created_at"), "waiting session"):
        url = reverse("admin:keys_protocolsession_change", args=[session.pk])
        text = f"{session.kind.capitalize()} is waiting for other holders"
        section.items.append(
            Item(text, session.share.title, f"{session.room_size or 'All'} must join its room", session.created_at, url)
        )
    return section


def _work(request: HttpRequest) -> dict[str, Any]:
    """Return the decisions, keys and requests to show. A key or request that needs a decision has only that row."""
    decisions, keys = _decisions(request), Section()
    unfinished = overview_keys.needing_attention().select_related("old_share", "new_share").defer(*_LARGE)
    asked = _keys_by_subject([item.subject for item in decisions.items])
    rows = [
        *unfinished.filter(identity__in=asked.values()),
        *keys.first(unfinished.exclude(identity__in=asked.values()), "reshare"),
    ]
    statuses = overview_keys.statuses_of(rows)
    of_keys, lines = dict(overview_keys.by_key(statuses)), open_request_lines(_SHOWN + 1)
    of_requests = {line["subject"]: line["detail"] for line in lines}
    decisions.items = [
        replace(item, statuses=of_keys.pop(asked.get(item.subject), ()), progress=of_requests.pop(item.subject, ""))
        for item in decisions.items
    ]
    keys.items = list(of_keys.values())
    shown = {row.pk for row in rows}
    requests = [line for line in lines[:_SHOWN] if line["subject"] in of_requests and line["reshare"] not in shown]
    return {
        "decisions": decisions,
        "reshares": keys,
        "requests": requests,
        "more_requests": len(lines) > _SHOWN,
        "silent": overview_keys.silent_holders(statuses),
    }


def _keys_by_subject(subjects: Sequence[str]) -> dict[str, UUID]:
    """Return the key of each decision's subject that is a reshare, or the deletion of an old share."""
    ids = uuids_in(subjects)
    shares = KeyShare.objects.filter(id=OuterRef("key_id"))
    deletions = Deletion.objects.filter(id__in=ids).annotate(key=Subquery(shares.values("identity")))
    pairs = (*deletions.values_list("id", "key"), *Reshare.objects.filter(id__in=ids).values_list("id", "identity"))
    return {str(subject): key for subject, key in pairs if key is not None}


def _outvoted() -> Section:
    """Return the recent reshares that erased this vertex's share although its operators had rejected them."""
    erased = Deletion.objects.filter(own=True, state=Deletion.State.ERASED, created_at__gt=timezone.now() - SHOWN_FOR)
    rejected = erased.filter(aborted_at=F("decided_at")).values_list("attempt", flat=True)
    reshares = Reshare.objects.filter(rid__in=list(map(bytes.fromhex, rejected)))
    section = Section()
    rows = reshares.exclude(completed_at=None).select_related("old_share", "new_share").defer(*_LARGE)
    section.items = section.first(rows.order_by("-created_at"), "outvoted rejection")
    return section


def _signed() -> dict[str, Any]:
    """Return the number of successful signature calls in the last day, and a chart with a bar for each hour."""
    calls = ["bitcoin.sign", *(f"{scheme}.{call}" for scheme in Scheme.values for call in ("sign", "batch-sign"))]
    now = timezone.now()
    start = now.replace(minute=0, second=0, microsecond=0) - timedelta(hours=_HOURS - 1)
    done = Operation.objects.filter(finished_at__gte=start, state=Operation.State.DONE, action__in=calls, parent=None)
    hours = done.annotate(hour=TruncHour("finished_at")).values("hour").annotate(n=Count("pk")).order_by("hour")
    counted = {row["hour"]: row["n"] for row in hours}
    times = [start + timedelta(hours=hour) for hour in range(_HOURS)]
    chart: Chart = bar_chart([(f"{time:%H}:00", counted.get(time, 0)) for time in times])
    return {"chart": chart, "total": sum(counted.values()), "start": start}


def lost_keys() -> list[str]:
    """Return the public keys that this vertex has lately lost, and has not got a share of since."""
    reports = Event.objects.filter(action="share.not_restored", data__has_key="public_key")
    shares = reports.values("subject", "data__public_key").annotate(first=Min("time"))  # each start reports it again
    lost = {row["data__public_key"] for row in shares.filter(first__gt=timezone.now() - SHOWN_FOR)}
    stored = [bytes.fromhex(parity + key) for key in lost for parity in ("", "02", "03")]  # BIP340 shows no parity
    held = KeyShare.objects.filter(public_key__in=stored, state__in=KeyShare.SIGNING)
    return sorted(lost - {public_key_hex(*row) for row in held.values_list("scheme", "public_key")})
