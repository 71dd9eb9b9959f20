"""Console pages about reshares: progress, open decisions, and a form for receipts of other vertices."""

from collections.abc import Iterable, Mapping
from typing import Any

from django import forms
from django.contrib import admin, messages
from django.contrib.admin.views.main import ChangeList
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from unfold.decorators import display
from unfold.widgets import UnfoldAdminTextareaWidget
from vertex_input.inputs import mail_damage
from vertex_input.values import items

from audit import searching
from audit.holdings import standing
from audit.losses import lost_among
from audit.models import Deletion
from audit.risks import Risk, ranked
from audit.services.people import PROPOSE
from console.pages.decisions import decision_url, links
from console.pages.holds import old_losses_of, texts_of
from console.pages.ledger import Action, remain_of
from console.pages.report import report_page
from console.summaries.quorum_risks import party_warnings
from console.summaries.reshares import signed_names, with_signed
from console.toolkit.drawings import Ring, ring
from console.toolkit.forms.decision import actor_of
from console.toolkit.lists.admins import GrowingAdmin, names_on
from console.toolkit.wording.accounts import OLD_SHARES, AccountTexts, asked_by_text
from console.toolkit.wording.labels import Fact, Text, badge, facts, plain_name, quoted
from console.toolkit.wording.parties import change_of, digits_label, keygen_ids, name_of, party_ids, quorum_text
from console.toolkit.wording.plans import LOST, phase_badge
from keys.models import KeyShare
from keys.receipts.receipts import MAX_RECEIPTS, Bundle
from keys.sessions.cancelling import may_cancel
from mpc.identity import encode_keygen_id
from reshare import selectors
from reshare.engine.alarms import Alarm
from reshare.ledger import losses
from reshare.ledger.decisions import HOLDER
from reshare.models import Reshare
from reshare.orders.decisions import CHOICES, suspended
from reshare.orders.rescue import Rescue, refusal_of
from reshare.services.receive_receipts import bundle_of, receive
from reshare.status.observing import phases_of
from reshare.status.phases import PHASES
from reshare.status.risks import ROLES, risks_of_reshare
from vertex.errors import ApiError

_NEW_SHARES = {"stored": ("stored", "good"), "waiting": ("not stored yet", "warn"), "failed": ("failed", "bad")}


class ReceiptsForm(forms.Form):
    """A form for the receipts that another vertex shows on its reshare page, in hex and one per line.

    The first line is the signed description of the reshare attempt.
    """

    bundle = forms.CharField(
        label="Receipts of another vertex",
        max_length=4_000_000,
        widget=UnfoldAdminTextareaWidget(attrs={"rows": 4, "spellcheck": "false"}),
    )

    def clean_bundle(self) -> Bundle:
        lines = items(searching.cleaned(self.cleaned_data["bundle"]))
        if cause := mail_damage(lines):
            raise forms.ValidationError(f"The text can't be read: {cause}.")
        if not 0 < len(lines) <= MAX_RECEIPTS + 1:
            raise forms.ValidationError(f"Paste the text from another vertex, with at most {MAX_RECEIPTS} receipts.")
        preimage, *receipts = [_bytes_in(line, number) for number, line in enumerate(lines, 1)]
        return Bundle(receipts, preimage or None)


def _bytes_in(line: str, number: int) -> bytes:
    try:
        return b"" if line == "-" else bytes.fromhex(line.lower().removeprefix("0x"))
    except ValueError as error:
        text = f"Entry {number} is not hex. Copy the receipts as the other vertex shows them: in hex, one per line."
        raise forms.ValidationError(text) from error


def as_text(bundle: Bundle) -> str:
    """Return receipts as the text that ReceiptsForm accepts.

    The first line is `-` if the signed description of the attempt is unknown.
    """
    return "\n".join(
        [bundle.preimage.hex() if bundle.preimage else "-", *(receipt.hex() for receipt in bundle.receipts)]
    )


@admin.register(Reshare)
class ReshareAdmin(GrowingAdmin):
    empty_text = "Each attempt to give one key a new quorum, or to refresh its shares, appears here."
    change_list_template = "console/reported_list.html"
    list_display = ["key", "title", "state_badge", "alarm_badges", "part", "created_at"]
    list_filter = ["state", "role"]
    search_fields = ["id", "old_share", "new_share", "gid", "new_gid"]
    search_help_text = "Key, id of a reshare, or part of a reason"
    list_select_related = ["old_share", "new_share"]
    ordering = ["-created_at"]

    def get_urls(self) -> list[URLPattern]:
        return [path("report/", self.admin_site.admin_view(report_page), name="report"), *super().get_urls()]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Reshare]:
        rows = super().get_queryset(request).select_related("identity", "session", "old_share", "new_share")
        return rows.defer("old_share__sealed_share", "new_share__sealed_share", "identity__sealed_secret", "hellos")

    def ids_in(self, row: Reshare) -> Iterable[str]:
        return keygen_ids([*row.old_parties, *row.new_parties])

    def get_changelist_instance(self, request: HttpRequest) -> ChangeList:
        found = super().get_changelist_instance(request)
        signed = signed_names(Reshare.objects.filter(id__in=[row.id for row in found.result_list if row.moved_id]))
        phases = phases_of(found.result_list)
        for row in found.result_list:
            row.words = PHASES[phases[row]]
            row.names = with_signed(names_on(row), signed.get(row.attempt, {}))
        return found

    @display(description="change")
    def title(self, row: Reshare) -> SafeString | str:
        if not (row.old_threshold and row.old_parties):
            return f"to {row.new_threshold} of {len(row.new_parties)}"
        old, new = keygen_ids(row.old_parties), keygen_ids(row.new_parties)
        change = change_of(old, new, (row.old_threshold, row.new_threshold), names_on(row))
        return format_html('<span class="vx-summary">{}</span>', change)

    @display(description="this vertex")
    def part(self, row: Reshare) -> SafeString:
        return badge(ROLES[row.role])

    @display(description="state")
    def state_badge(self, row: Any) -> SafeString:
        if row.lost_at is None:
            return badge(row.words.label, row.words.tone)
        return phase_badge(LOST) if row.completed_at else badge("aborted, unused share written off", "gone")

    @display(description="alarms")
    def alarm_badges(self, row: Reshare) -> SafeString | str:
        return format_html_join(" ", "{}", ((badge(alarm.replace("_", " "), "bad"),) for alarm in row.alarms)) or "–"

    @display(description="key")
    def key(self, row: Reshare) -> str:
        return row.key_title

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        row = self.get_object(request, object_id)
        if not self.has_view_permission(request, row):
            raise PermissionDenied
        if row is None:
            raise Http404
        if request.method != "POST":
            return self._page(request, row)
        if not request.user.has_perm(PROPOSE) or row.rid is None:
            raise PermissionDenied
        form = ReceiptsForm(request.POST)
        if not form.is_valid():
            return self._page(request, row, form)
        try:
            new = receive(rid=bytes(row.rid), bundle=form.cleaned_data["bundle"], actor=actor_of(request))
            messages.success(request, f"{new} new receipts were verified and stored.")
        except ApiError as error:
            messages.error(request, f"No receipt was stored: {error}.")
        return HttpResponseRedirect(request.path)

    def _live(self, row: Reshare) -> dict[str, Any]:
        """Return the template's variables for the part of the page that the browser refreshes regularly."""
        deletion = Deletion.objects.filter(attempt=row.attempt, own=True).first() if row.attempt else None
        texts = texts_of(row)
        account, names = texts.account, texts.names
        detail = selectors.reshare_detail(row, account, situation=texts.now.situation)
        is_joining = row.role == Reshare.Role.JOINING and row.state in (Reshare.State.WAITING, *Reshare.OPEN)
        return {
            **_headings(row, detail, names),
            **_rings(texts),
            "texts": texts,
            "cancel_url": _cancel_url(row),
            "own_digits": digits_label(encode_keygen_id(bytes(row.identity.public))) if is_joining else "",
            "warnings": _warnings(row, names),
            "asked_by": asked_by_text(account.reasons, names),
            "old_losses": old_losses_of(texts, deletion),
            "row": row,
            "remains": row.state not in Reshare.OPEN and remain_of([row.identity_id]),
            "over": row.state in Reshare.OVER or row.lost_at is not None,
            "suspended": suspended(row),
            "detail": detail,
            "names": names,
            "part": ROLES[row.role],
            "deletion": deletion,
            "deletion_url": reverse("admin:audit_deletion_change", args=[deletion.pk]) if deletion else "",
        }

    def _page(self, request: HttpRequest, row: Reshare, form: ReceiptsForm | None = None) -> HttpResponse:
        if "X-Vertex-Refresh" in request.headers:
            return TemplateResponse(request, "console/parts/live.html", self._live(row))
        form = form or ReceiptsForm()
        choices = links(dict.fromkeys(CHOICES, str(row.id))) if row.rid is not None else []
        live, is_stranded = self._live(row), refusal_of(row) is None
        context = {
            **self.admin_site.each_context(request),
            **live,
            "ids": _ids(live["detail"], live["names"]),
            "title": "Reshare of one key",
            "opts": self.opts,
            "media": self.media + form.media,
            "choices": choices,
            "unusual": set(row.alarms) - {Alarm.HOLDER_SILENT}
            or form.errors
            or is_stranded
            or any(choice["proposed_by"] for choice in choices),
            "rescue": Action(Rescue.title, decision_url(Rescue.name, str(row.id))) if is_stranded else None,
            "old_holders": _loss_actions(row) if request.user.has_perm(PROPOSE) else {},
            "receipts": selectors.receipt_lines(row),
            "bundle": as_text(bundle_of(bytes(row.rid))) if row.rid is not None else "",
            "form": form,
            "may_carry": request.user.has_perm(PROPOSE) and row.rid is not None,
        }
        return TemplateResponse(request, "console/reshare.html", context)


def _cancel_url(row: Reshare) -> str:
    """Return the page on which operators can cancel a request whose room isn't full, or empty text."""
    if row.session is None or not may_cancel(row.session):
        return ""
    return reverse("admin:keys_protocolsession_change", args=[row.session.pk])


def _warnings(row: Reshare, names: Mapping[str, str]) -> list[Risk]:
    """Return the risks of a reshare that is in progress."""
    if row.state not in (Reshare.State.WAITING, *Reshare.OPEN):
        return []
    return ranked(party_warnings(risks_of_reshare(row, names), ROLES[row.role], names))


def _loss_actions(row: Reshare) -> dict[str, Action]:
    """Return the link that records each other old holder as lost or found, while this vertex's new share waits."""
    if row.new_share is None or row.new_share.state not in KeyShare.WAITING:
        return {}
    lost, actions = lost_among(list(standing().filter(gid=row.gid))), {}
    for party in map(bytes.fromhex, row.old_parties):
        kind, keygen_id = losses.FOUND if party in lost else losses.LOST, encode_keygen_id(party)
        if party != bytes(row.identity.public) and kind.holdings(HOLDER + keygen_id, lock=False):
            actions[keygen_id] = Action(kind.title, decision_url(kind.name, HOLDER + keygen_id))
    return actions


def _headings(row: Reshare, detail: dict[str, Any], names: Mapping[str, str]) -> dict[str, Text]:
    """Return the sentence about who leaves and who joins, and the quorums as far as they are known."""
    old, new = detail["old_quorum"], detail["new_quorum"]
    texts = [
        quorum_text(quorum["threshold"], [name_of(party, names) for party in quorum["parties"]])
        for quorum in (old, new)
    ]
    is_refresh = (old["threshold"], set(old["parties"])) == (new["threshold"], set(new["parties"]))
    title = format_html("{} of the key {}", "Refresh" if is_refresh else "Reshare", quoted(row.key_title))
    if not (old["threshold"] and old["parties"]):
        return {"heading": title, "quorums": format_html("New quorum: {}", texts[1]) if new["parties"] else ""}
    change = change_of(old["parties"], new["parties"], (old["threshold"], new["threshold"]), names)
    return {"heading": format_html("{}: {}.", title, change), "quorums": format_html("{} → {}", *texts)}


def _ids(detail: dict[str, Any], names: dict[str, str]) -> list[Fact]:
    labels = {
        "rid": "id of the reshare (rid)",
        "k": "ballot",
        "gid": "id of the old shares (gid)",
        "digest": "digest",
        "old_key_id": "old key id",
        "key_id": "new key id",
    }
    ids = facts({label: detail[name] for name, label in labels.items() if detail[name] is not None})
    return [*ids, *party_ids((party["keygen_id"] for party in detail["parties"]), names)]


def _rings(texts: AccountTexts) -> dict[str, Ring]:
    """Draw both quorums, with each holder in the colour of its share's state."""
    reshare, old, new = texts.account.reshare, [], []
    is_unused = reshare.state in (Reshare.State.ABORTED, Reshare.State.SUPERSEDED)
    for party in (row.party for row in texts.rows()):
        name, title = texts.names.get(party.keygen_id), plain_name(party.keygen_id, texts.names)
        if party.old_share is not None:
            state, tone = OLD_SHARES[party.old_share]
            if party.keygen_id in texts.old.missing:
                state, tone = "missing", "bad"
            old.append((name, tone, f"{title}: old share {state}"))
        if party.new_share is not None:
            state, tone = ("not in use", "gone") if is_unused else _NEW_SHARES[party.new_share]
            if party.keygen_id in texts.new.lost:
                state, tone = "lost", "bad"
            new.append((name, tone, f"{title}: new share {state}"))
    return {"old_ring": ring(reshare.old_threshold, old), "new_ring": ring(reshare.new_threshold, new)}
