"""The console's page of the mailboxes and chat channels that get messages."""

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Exists, OuterRef, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.html import format_html
from django.utils.safestring import SafeString
from unfold.decorators import display

from console.pages.people import actor, for_each
from console.pages.webhooks import ManagedAdmin
from console.toolkit.forms.fields import Name, ServiceForm
from console.toolkit.wording.labels import badge
from keys.accounts.sessions import signed_in_recently
from keys.models import Message, Recipient
from keys.notifications.messages.daily_limit import PACED
from keys.notifications.messages.recipients import channel_create, channel_delete, recipient_test
from vertex.errors import ApiError


class ChannelForm(ServiceForm):
    """A new chat channel. No page repeats its URL, not even after an error."""

    name = Name()
    format = forms.ChoiceField(
        label="Chat program",
        choices=[choice for choice in Recipient.Format.choices if choice[0] != Recipient.Format.MAIL],
        widget=forms.RadioSelect,
    )
    url = forms.CharField(
        label="URL of its incoming webhook",
        max_length=500,
        widget=forms.PasswordInput({"class": "vx-input", "autocomplete": "off"}),
        help_text="This URL is a secret and won't be shown again. Its host must be listed in VERTEX_WEBHOOK_HOSTS.",
    )


@admin.register(Recipient)
class RecipientAdmin(ManagedAdmin):
    empty_text = "Enter your email address in your account, or add a chat channel."
    who_adds = "Only the “operator” group can add chat channels. Enter your email address in your account."
    list_display = ["name", "format", "address", "state", "sent_at"]
    fields = list_display
    search_fields = ["name", "server", "operator__email"]
    list_select_related = ["operator"]
    ordering = ["format", "name"]
    actions = ["send_test", "remove"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[Recipient]:
        unsent = Exists(Message.objects.filter(recipient=OuterRef("pk"), sent_at=None))
        return super().get_queryset(request).defer("sealed_url", "topics").annotate(has_unsent=unsent)

    def has_add_permission(self, request: HttpRequest) -> bool:
        return self.has_manage_permission(request)

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        if not self.has_add_permission(request):
            raise PermissionDenied(self.who_adds)
        _require_recent_sign_in(request)
        form = ChannelForm(request.POST if request.method == "POST" else None)
        if form.is_valid():
            name, format_name, url = (form.cleaned_data[field] for field in ("name", "format", "url"))
            try:
                recipient_test(channel_create(name=name, format_name=format_name, url=url, actor=actor(request)))
            except ApiError as error:
                form.refuse(error)
            else:
                messages.success(request, "The channel was added, and a test is queued.")
                return HttpResponseRedirect(reverse("admin:keys_recipient_changelist"))
        context = {"title": "Add a chat channel", "opts": self.opts, "media": self.media, "form": form}
        return TemplateResponse(request, "console/channel_new.html", self.admin_site.each_context(request) | context)

    @admin.action(description="Send a test", permissions=["manage"])
    def send_test(self, request: HttpRequest, chosen: QuerySet[Recipient]) -> None:
        for_each(request, chosen, recipient_test, "a test is queued")

    @admin.action(description="Remove chat channels, with unsent messages", permissions=["manage"])
    def remove(self, request: HttpRequest, chosen: QuerySet[Recipient]) -> None:
        _require_recent_sign_in(request)
        for_each(request, chosen, lambda row: channel_delete(row, actor=actor(request)), "removed")

    @display(description="address")
    def address(self, recipient: Recipient) -> str:
        return recipient.operator.email if recipient.operator else recipient.server

    @display(description="state")
    def state(self, recipient: Any) -> SafeString:
        if recipient.operator and not recipient.operator.is_active:
            return badge("disabled")
        if recipient.error:
            mark = badge("pending") if recipient.error == PACED else badge("fails", "bad")
            return format_html('<span class="vx-summary">{} {}</span>', mark, recipient.error)
        return badge("pending" if recipient.has_unsent else "active")


def _require_recent_sign_in(request: HttpRequest) -> None:
    """Keep a stolen session from redirecting or silencing the messages."""
    if request.method == "POST" and not signed_in_recently(request):
        raise PermissionDenied("Nothing was changed. Sign in again, and then change the channels within five minutes.")
