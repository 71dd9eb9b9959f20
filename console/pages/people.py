"""The console's pages for operators, API users and their tokens. A new token is shown only once."""

from collections.abc import Callable, Sequence
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.contrib.auth import logout
from django.core.exceptions import PermissionDenied
from django.db.models import Model, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils import timezone
from django.utils.html import format_html, format_html_join
from django.utils.http import urlencode
from django.utils.safestring import SafeString
from unfold.decorators import display

from audit.services.people import OPERATOR, PROPOSE
from console.pages.attaching import default_policy_html
from console.pages.decisions import decision_url
from console.pages.operations import operation_lines
from console.pages.policy_pages import SHOWN, may_write
from console.toolkit.forms.middleware import mark_as_done
from console.toolkit.lists.admins import ReadOnlyAdmin
from console.toolkit.wording.labels import Text, badge, counted
from keys import users
from keys.accounts.issued import MADE_WITH
from keys.accounts.operators import OperatorGroups, RemovePasskeys, api_keys_seen_by, operator_disable
from keys.accounts.sessions import session_end
from keys.models import ApiKey, ApiUser, ConsoleSession, Operator
from keys.selectors import users_with_counts
from vertex.errors import ApiError

ROTATE = "Give each service a new API key, then revoke the old one"
_KEEP_REQUESTS = "An API key's requests survive only if its service revokes it with a newer one."


def actor(request: HttpRequest) -> str:
    """Return the name that the audit log uses for the operator who sent this request."""
    return f"operator:{request.user.get_username()}"


def token_page(request: HttpRequest, token: str, bearer: str, back: str) -> HttpResponse:
    """Show a new token. Only this page can show it, because the token itself is stored nowhere."""
    context = {
        **admin.site.each_context(request),
        "title": "A new token",
        "token": token,
        "bearer": bearer,
        "back": back,
    }
    result = f"The token {token.partition('_')[0]} was shown only once. If you didn't copy it, revoke it."
    return mark_as_done(TemplateResponse(request, "console/token.html", context), then=back, result=result)


def confirmation_page(
    request: HttpRequest, chosen: QuerySet[Any], title: str, effect: str, affected: Sequence[Text] = ()
) -> HttpResponse | None:
    """Return the page that asks before a list's action, or None once the operator has confirmed it there."""
    if "confirmed" in request.POST:
        return None
    context = {"title": title, "effect": effect, "affected": affected, "rows": chosen, "opts": chosen.model._meta}
    return TemplateResponse(request, "console/confirm_action.html", admin.site.each_context(request) | context)


def for_each(request: HttpRequest, chosen: QuerySet[Any], service: Callable[[Any], None], done: str) -> None:
    """Call a service for every chosen row. Show an ApiError as a message, and go on with the next row."""
    for row in chosen:
        try:
            service(row)
        except ApiError as error:
            messages.error(request, f"{row}: {error}.")
        else:
            messages.success(request, f"{row}: {done}.")


def _make_key(request: HttpRequest, user: ApiUser) -> HttpResponse:
    """Show a user's new API key, or lead to the decision that it needs first."""
    try:
        users.api_key_propose(user_id=user.pk, actor=actor(request))
        _, token = users.api_key_create(user_id=user.pk, actor=actor(request))
    except ApiError as error:
        if error.decision_id is None:
            messages.error(request, f"No API key was created: {error}.")
            return HttpResponseRedirect(request.get_full_path())
        messages.info(request, "No API key was created yet. Once another operator has approved it, ask for it again.")
        return HttpResponseRedirect(decision_url(users.NewApiKey.name, str(user.pk)))
    return token_page(request, token, user.name, request.path)


def _revoke(request: HttpRequest, chosen: QuerySet[ApiKey]) -> HttpResponse | None:
    """Revoke API keys and tokens. If that would end open requests, first return a page that lists them.

    That page isn't bound to its list, because the thief of a key could then prevent the revocation with new requests.
    Operators without the permission to revoke can revoke only their own tokens.
    """
    may_revoke_all = request.user.has_perm("keys.delete_apikey")
    allowed_ids = [key.pk for key in chosen if may_revoke_all or key.operator_id == request.user.pk]
    ended: list[UUID] = []
    if pending := users.operations_ended_by_revoking(allowed_ids):
        effect = f"{_KEEP_REQUESTS} Revoking it here ends {counted(len(pending), 'open request')}, with all approvals:"
        if page := confirmation_page(request, chosen, "Revoke and end the requests", effect, operation_lines(pending)):
            return page

    def revoke_if_valid(key: ApiKey) -> None:
        if key.pk not in allowed_ids:
            raise ApiError("access_denied", "only the “operator” group can revoke other tokens than one's own")
        if ApiKey.objects.filter(pk=key.pk, revoked_at=None).exists():  # a key is revoked with the one that made it
            ended.extend(users.api_key_revoke(api_key=key.pk, actor=actor(request)).ended_operations)

    for_each(request, chosen, revoke_if_valid, "revoked")
    if ended:
        lines = format_html_join(" ", "{}", ((line,) for line in operation_lines(ended)))
        text = "This ends {}, except for any that have already taken effect: {}"
        messages.warning(request, format_html(text, counted(len(ended), "open request"), lines))
    return None


def _forget_ended_session(request: HttpRequest) -> None:
    """Sign the browser out if an action has deleted its own session. Django would otherwise answer with an error."""
    if not request.session.exists(request.session.session_key or ""):
        logout(request)


def _list_link(page: str, text: str, **query: str) -> SafeString:
    url = f"{reverse(f'admin:keys_{page}_changelist')}?{urlencode(query)}"
    return format_html('<a class="vx-link" href="{}">{}</a>', url, text)


def seen_keys_url(username: str) -> str:
    """Return the URL of the list of valid API keys that were shown to an operator."""
    return f"{reverse('admin:keys_apikey_changelist')}?{urlencode({SeenByFilter.parameter_name: username})}"


class SeenByFilter(admin.SimpleListFilter):
    """The filter for the valid API keys that were shown to an operator."""

    title = "valid and seen by"
    parameter_name = "seen_by"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return list(Operator.objects.order_by("username").values_list("username", "username"))

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        if not (username := self.value()):
            return queryset
        return queryset.filter(pk__in=api_keys_seen_by(username.replace("\0", " ")))


@admin.register(Operator)
class OperatorAdmin(ReadOnlyAdmin):
    ordering = ["username"]
    list_display = ["username", "group_names", "state", "last_login"]
    fields = ["username", "email", "group_names", "state", "seen_keys", "last_login", "date_joined"]
    search_fields = ["username"]
    who_adds = "Operators can't be added in the console. Run “vertex ensure_operators” on the host."
    actions = ["disable", "enable", "remove_passkeys"]

    @display(description="groups")
    def group_names(self, operator: Operator) -> SafeString:
        return format_html_join(" ", "{}", ((badge(group.name),) for group in operator.groups.all()))

    @display(description="state", ordering="is_active")
    def state(self, operator: Operator) -> SafeString:
        return badge("active" if operator.is_active else "disabled")

    @display(description="API keys seen")
    def seen_keys(self, operator: Operator) -> SafeString:
        number = api_keys_seen_by(operator.username).count()
        return _list_link("apikey", counted(number, "valid API key"), seen_by=operator.username)

    @admin.action(description="Disable", permissions=["propose"])
    def disable(self, request: HttpRequest, chosen: QuerySet[Operator]) -> HttpResponse | None:
        effect = "Their sessions, tokens and webhooks end immediately. Enabling them again takes two operators."
        if request.user in chosen:
            effect += " This includes your own account, so you will be signed out."
        if page := confirmation_page(request, chosen, "Disable these operators", effect):
            return page
        for_each(request, chosen, lambda operator: operator_disable(operator, actor=actor(request)), "disabled")
        for operator in chosen.filter(is_active=False):
            if api_keys_seen_by(operator.username).exists():
                messages.warning(
                    request, format_html("{} has seen {}. {}.", operator, self.seen_keys(operator), ROTATE)
                )
        _forget_ended_session(request)
        return None

    @admin.action(description="Enable again", permissions=["propose"])
    def enable(self, request: HttpRequest, chosen: QuerySet[Operator]) -> HttpResponse | None:
        return self._decide(request, chosen, OperatorGroups.name)

    @admin.action(description="Remove lost passkeys", permissions=["propose"])
    def remove_passkeys(self, request: HttpRequest, chosen: QuerySet[Operator]) -> HttpResponse | None:
        return self._decide(request, chosen, RemovePasskeys.name)

    def _decide(self, request: HttpRequest, chosen: QuerySet[Operator], kind: str) -> HttpResponse | None:
        if len(chosen) == 1:
            return HttpResponseRedirect(decision_url(kind, str(chosen[0].pk)))
        messages.error(request, "Choose one operator.")
        return None


class OwnSessionsFilter(admin.SimpleListFilter):
    """The filter for the signed-in operator's sessions."""

    title, parameter_name = "operator", "whose"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return [("own", "you")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        return queryset.filter(operator_id=request.user.pk) if self.value() else queryset


@admin.register(ConsoleSession)
class ConsoleSessionAdmin(ReadOnlyAdmin):
    """The list of open sessions at the console.

    Operators see and end their own sessions. Operators with the permission `PROPOSE` see and end all sessions.
    """

    list_display = ["operator", "began_at", "address", "browser", "expire_date"]
    fields = list_display
    list_select_related = ["operator"]
    search_fields = ["operator__username", "address"]
    list_filter = [OwnSessionsFilter]
    ordering = ["-began_at"]
    actions = ["end"]

    def get_queryset(self, request: HttpRequest) -> QuerySet[ConsoleSession]:
        rows = super().get_queryset(request).filter(expire_date__gt=timezone.now(), operator__isnull=False)
        return rows if request.user.has_perm(PROPOSE) else rows.filter(operator_id=request.user.pk)

    @admin.action(description="End")
    def end(self, request: HttpRequest, chosen: QuerySet[ConsoleSession]) -> None:
        for_each(request, chosen, lambda session: session_end(session, actor=actor(request)), "ended")
        _forget_ended_session(request)


@admin.register(ApiUser)
class ApiUserAdmin(ReadOnlyAdmin):
    """The page of API users.

    The operator who creates an API user becomes its owner, and can't approve deletions that this user requests.
    """

    ordering = ["name"]
    list_display = ["name", "id_short", "owner", "default_policy", "share_count", "created_at"]
    fields = ["name"]
    search_fields = ["name", "id", "default_policy__id"]
    who_adds = "Only the “operator” group can add API users."
    actions = ["make_key", "delete_users"]
    change_form_template = "console/apiuser.html"

    def has_add_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("keys.add_apiuser")

    def has_add_key_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("keys.add_apikey")

    def has_remove_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("keys.delete_apiuser")

    def get_queryset(self, request: HttpRequest) -> QuerySet[ApiUser]:
        return users_with_counts().select_related("owner", "default_policy")

    def get_fields(self, request: HttpRequest, obj: Model | None = None) -> Any:
        return (
            self.fields
            if obj is None
            else ["name", "id_short", "owner", "created_at", "policy_shown", "shares_shown", "api_keys_shown"]
        )

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Any:
        user = super().get_object(request, object_id, from_field)
        if user is not None:
            user.policy_changeable = may_write(request)  # a field's method gets no request
        return user

    @display(description="default policy")
    def policy_shown(self, user: ApiUser) -> SafeString:
        return default_policy_html(user, changeable=user.policy_changeable)  # type: ignore[attr-defined]

    @display(description="shares")
    def shares_shown(self, user: Any) -> SafeString:
        return _list_link("keyshare", counted(user.key_count, "share"), q=str(user.pk))

    @display(description="API keys")
    def api_keys_shown(self, user: Any) -> SafeString:
        return _list_link("apikey", counted(user.api_key_count, "valid API key"), q=str(user.pk))

    def get_readonly_fields(self, request: HttpRequest, obj: Model | None = None) -> Any:
        return [] if obj is None else self.get_fields(request, obj)

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        try:
            return super().add_view(request, form_url, extra_context)
        except ApiError as error:
            messages.error(request, f"No user was created: {error}.")
            return HttpResponseRedirect(request.path)

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Show a user with its valid API keys. A POST makes or revokes one."""
        if (user := self.get_object(request, object_id)) is None or not self.has_view_permission(request):
            return super().change_view(request, object_id, form_url, extra_context)
        valid = user.api_keys.filter(revoked_at=None).order_by("-created_at")
        may_manage = self.has_add_key_permission(request) and user.retired_at is None
        if request.method != "POST":
            context = {"api_keys": valid[:SHOWN], "may_manage": may_manage}
            return super().change_view(request, object_id, form_url, (extra_context or {}) | context)
        if may_manage and request.POST.get("change") == "make_key":
            return _make_key(request, user)
        if not may_manage or "revoke" not in request.POST:
            raise PermissionDenied
        chosen = user.api_keys.filter(pk=request.POST["revoke"].replace("\0", ""))
        return _revoke(request, chosen) or HttpResponseRedirect(request.path)

    def save_model(self, request: HttpRequest, obj: ApiUser, form: Any, change: bool) -> None:
        owner = Operator.objects.get(username=request.user.get_username())
        user, token = users.user_create(name=obj.name, owner=owner, actor=actor(request))
        obj.pk = user.pk
        request.new_token = token  # type: ignore[attr-defined]

    def response_add(self, request: HttpRequest, obj: ApiUser, post_url_continue: str | None = None) -> HttpResponse:
        return token_page(request, request.new_token, obj.name, reverse("admin:keys_apiuser_changelist"))  # type: ignore[attr-defined]

    @admin.action(description="Make a further API key", permissions=["add_key"])
    def make_key(self, request: HttpRequest, chosen: QuerySet[ApiUser]) -> HttpResponse | None:
        if len(chosen) != 1:
            messages.error(request, "Choose one user.")
            return None
        return _make_key(request, chosen[0])

    @admin.action(description="Delete or retire users without key shares", permissions=["remove"])
    def delete_users(self, request: HttpRequest, chosen: QuerySet[ApiUser]) -> HttpResponse | None:
        effect = "Their API keys and webhooks end immediately. This can't be undone."
        if page := confirmation_page(request, chosen, "Remove these API users", effect):
            return page
        for_each(request, chosen, lambda user: users.user_delete(user_id=user.pk, actor=actor(request)), "removed")
        return None

    @display(description="shares")
    def share_count(self, user: ApiUser) -> int:
        return user.key_count  # type: ignore[attr-defined]


@admin.register(ApiKey)
class ApiKeyAdmin(ReadOnlyAdmin):
    list_display = [
        "public_id",
        "bearer",
        "shown_to",
        "state",
        "created_at",
        "last_used_at",
        "expires_at",
        "revoked_at",
    ]
    fields = list_display
    search_fields = ["public_id", "user__name", "user__id", "operator__username", "issued_to"]
    list_filter = [SeenByFilter]
    list_select_related = ["user", "operator"]
    ordering = ["-created_at"]
    actions = ["revoke"]

    def has_revoke_permission(self, request: HttpRequest) -> bool:
        own = ApiKey.objects.filter(operator__username=request.user.get_username(), revoked_at=None)
        return request.user.has_perm("keys.delete_apikey") or own.exists()

    @admin.action(description="Revoke", permissions=["revoke"])
    def revoke(self, request: HttpRequest, chosen: QuerySet[ApiKey]) -> HttpResponse | None:
        return _revoke(request, chosen)

    @display(description="bearer")
    def bearer(self, key: ApiKey) -> str:
        return f"operator {key.operator.username}" if key.operator else str(key.user)

    @display(description="shown to", ordering="issued_to")
    def shown_to(self, key: ApiKey) -> str:
        if key.issued_to.startswith(MADE_WITH):
            return f"the holder of {key.issued_to.removeprefix(MADE_WITH)}"
        return "the admin token" if key.issued_to == "admin" else key.issued_to.removeprefix(OPERATOR)

    @display(description="state")
    def state(self, key: ApiKey) -> SafeString:
        if key.revoked_at:
            return badge("revoked")
        return badge("expired" if key.expires_at and key.expires_at <= timezone.now() else "active")
