"""The console's first page: what needs a decision, what is late, whether the vertex is well, and how much it signs."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, NamedTuple, TypeVar

from django.db.models import Count, F, Min, Model, OuterRef, Q, QuerySet, Subquery, TextField
from django.db.models.functions import Cast, TruncHour
from django.http import HttpRequest
from django.urls import reverse
from django.utils import timezone
from django.utils.html import format_html
from django.utils.text import capfirst

from audit.models import Decision, Deletion, Event
from audit.names import names_of
from audit.risks import Risk, caution, ranked
from audit.services import DeleteShare, revived
from audit.services.decisions import DECISION_KINDS
from audit.services.people import OPERATOR, PROPOSE
from console.pages import ledger
from console.pages.decisions import agreement_on, current_question, decision_url
from console.pages.people import ROTATE, seen_keys_url
from console.pages.plans import open_request_lines
from console.toolkit.drawings import Chart, bar_chart
from console.toolkit.forms.decision import actor_of
from console.toolkit.status import skipped
from console.toolkit.status.first_steps import first_steps
from console.toolkit.status.trouble import Health, Trouble, siem_health
from console.toolkit.wording.accounts import AccountTexts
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
from peers.alarms import UNFINISHED, alarming_peers, downgraded_signers
from reshare.history.selectors import account_of
from reshare.models import Reshare, ShareReport
from reshare.orders.bulk_deletions import covered_items
from reshare.orders.kept_backups import asked_reshares
from reshare.possession.needed_shares import needed_shares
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
ALARMS = {
    "hung": "is stuck without a result",
    "deletions_overdue": (
        "old shares should have been erased by now: ask for their vertices to be started, or record them as lost here"
    ),
    "two_faces": "a holder signed statements that contradict each other",
    "restored": (
        "this vertex's keystore was restored from an older copy, or someone with a backup is signing in its name"
    ),
    "unsigned_receipt": "a receipt was not signed by its holder's vertex",
    "share_missing": "a new holder has lost its share, so keep the old shares and their backups",
    "holder_silent": "a new holder is not responding, so the old shares are not erased yet",
    "pair_state_missing": "a new holder lacks a pair state, so confirmations wait until operators waive that",
    "old_shares_lost": "the old shares may not be enough to sign, so keep the new ones",
}
_HELD_FOR: dict[str, str] = {
    Deletion.Held.CONFIRMATION: "This vertex has not voted yet",
    Deletion.Held.ERASURE: "Waiting for the new holders to prove their shares",
    Deletion.Held.REJECTION: "This vertex has not voted, because old shares are lost",
}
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
    requests, downgraded = open_request_lines(_SHOWN + 1), downgraded_signers()
    stop, trouble = Stop.objects.first(), Trouble.read()
    return context | {
        "title": "Overview",
        "steps": first_steps(),
        "decisions": _decisions(request),
        "late": _late(),
        "requests": requests[:_SHOWN],
        "more_requests": len(requests) > _SHOWN,
        "reshares": _running(),
        "outvoted": _outvoted(),
        "root_key_loss": root_key_loss(),
        "stopped": stop,
        "lost_periods": (periods := lost_periods.recent()),
        "held": revived.held().count() if periods else 0,
        "trouble": trouble,
        "alarming_peers": [(peer, UNFINISHED) for peer in alarming_peers()],
        "downgraded": downgraded[:_SHOWN],
        "more_downgraded": len(downgraded[_SHOWN:]),
        "payments": Counter(status.state for status in unmined()),
        "losses": ledger.losses(),
        "lost_keys": lost_keys(),
        "outdated": skipped.warnings_of(),
        "health": [*trouble.health(stopped=stop is not None), *_own_health(), *siem_health()],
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
        detail, since, url = (
            "Waiting for a confirmation",
            deletion.ready_at or deletion.created_at,
            _deletion_url(deletion.pk),
        )
        yield Item(reading.heading, "", detail, since, url, may_propose, reading.stakes, reading.warnings)


def _suspended_shares(section: Section, may_propose: bool) -> Iterator[Item]:
    """Yield shares that can't sign until an operator has decided about them."""
    waiting = KeyShare.objects.filter(~Q(suspended="") | ~Q(received_policies=[]), state__in=KeyShare.SIGNING)
    report = ShareReport.objects.filter(gid=OuterRef("gid"), party=OuterRef("identity__public"))
    dated: QuerySet[Any] = waiting.annotate(missing_at=Subquery(report.values("missing_at")))
    for share in section.first(dated.order_by("created_at"), "suspended share"):
        title = "Let this share act again?" if share.suspended else "Attach the old quorum's rules?"
        detail = "It was restored and can't sign yet" if share.suspended else "It can't sign without them"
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
    needed = needed_shares()
    alarms = [*ledger.needed_alarms(needed), *((*alarm, url) for alarm in (*ledger.alarms(needed), *erasures))]
    return [Item(title, "", advice, since, page) for title, advice, since, page in alarms]


def _leavers() -> Iterator[Item]:
    """Yield the operators who were disabled lately, and have seen API keys that still work."""
    events = Event.objects.filter(action="operator.disabled", time__gt=timezone.now() - SHOWN_FOR).order_by("seq")
    disabled_at = {subject.removeprefix(OPERATOR): time for subject, time in events.values_list("subject", "time")}
    for name in Operator.objects.filter(username__in=disabled_at, is_active=False).values_list("username", flat=True):
        if number := api_keys_seen_by(name).count():
            title = f"The disabled operator {name} has seen {counted(number, 'valid API key')}"
            yield Item(title, "", ROTATE, disabled_at[name], seen_keys_url(name))


def _held(section: Section) -> Iterator[Item]:
    """Yield this vertex's votes and erasures that wait for evidence that the key survives them."""
    unerased = Deletion.objects.filter(own=True).exclude(state=Deletion.State.ERASED)
    deletions = section.first(unerased.exclude(held="").order_by("created_at"), "held deletion", "?own__exact=1")
    names = names_of(str(deletion.key_id) for deletion in deletions) if deletions else {}
    for deletion in deletions:
        title, key = f"An old share's {deletion.held} is held:", names.get(str(deletion.key_id), "")
        since = deletion.confirmed_at or deletion.created_at
        yield Item(title, key, _HELD_FOR[deletion.held], since, _deletion_url(deletion.pk))


def _late() -> Section:
    """Return alarms, held deletions, and calls that have waited for other parties for longer than `_PATIENCE`."""
    section = Section([*_ledger_alarms(), *_leavers()])
    section.items += _held(section)
    rows = section.first(Reshare.objects.exclude(alarms=[]).order_by("created_at"), "reshare alarm")
    names = names_of(str(row.pk) for row in rows)
    section.items += [
        Item(
            capfirst(names[str(row.pk)]),
            "",
            capfirst("; ".join(ALARMS.get(alarm, alarm) for alarm in row.alarms)),
            row.created_at,
            reverse("admin:reshare_reshare_change", args=[row.pk]),
        )
        for row in rows
    ]
    waiting = ProtocolSession.objects.filter(
        finished_at=None, state__in=("joining", "waiting"), created_at__lt=timezone.now() - _PATIENCE
    )
    for session in section.first(waiting.select_related("share").order_by("created_at"), "waiting session"):
        url = reverse("admin:keys_protocolsession_change", args=[session.pk])
        text = f"{session.kind.capitalize()} is waiting for other holders"
        section.items.append(
            Item(text, session.share.title, f"{session.room_size or 'All'} must join its room", session.created_at, url)
        )
    return section


def _running() -> Section:
    """Return the reshares that have no result yet."""
    rows = Reshare.objects.filter(state__in=[*Reshare.OPEN, Reshare.State.WAITING, Reshare.State.COMPLETE])
    return _with_accounts(rows.filter(lost_at=None), "reshare")


def _outvoted() -> Section:
    """Return the recent reshares that erased this vertex's share although its operators had rejected them."""
    erased = Deletion.objects.filter(own=True, state=Deletion.State.ERASED, created_at__gt=timezone.now() - SHOWN_FOR)
    rejected = erased.filter(aborted_at=F("decided_at")).values_list("attempt", flat=True)
    reshares = Reshare.objects.filter(rid__in=list(map(bytes.fromhex, rejected)))
    return _with_accounts(reshares.exclude(completed_at=None), "outvoted rejection")


def _with_accounts(reshares: QuerySet[Reshare], noun: str) -> Section:
    section = Section()
    rows = reshares.select_related("identity", "old_share").defer("hellos", "old_share__sealed_share")
    accounts = list(map(account_of, section.first(rows.order_by("-created_at"), noun)))
    parties = [party.keygen_id for account in accounts for party in account.participants]
    names = names_of([*parties, *(str(account.reshare.pk) for account in accounts)])
    section.items = [
        {"row": account.reshare, "name": names[str(account.reshare.pk)], "texts": AccountTexts(account, names)}
        for account in accounts
    ]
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
