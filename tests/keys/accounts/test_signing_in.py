"""Tests of signing in to the console: sessions, limits on guesses, tokens, and who may use a password."""

from collections.abc import Callable
from datetime import timedelta
from threading import BoundedSemaphore
from typing import Any
from uuid import uuid4

import pytest
from django.conf import settings as configured
from django.test import Client
from django.utils import timezone

from audit.models import Decision, Event
from keys import users
from keys.accounts import sessions, signing_in
from keys.accounts.operators import OperatorEntry, operator_ensure
from keys.models import ConsoleSession, Operator
from tests.api import PASSWORD, Api, error_of
from vertex.rates import Rate

pytestmark = pytest.mark.long

ACCOUNT, CONSOLE = "/console/account/", "/console/"
NewOperator = Callable[..., tuple[Operator, Api]]


@pytest.fixture(autouse=True)
def few_guesses(settings: Any) -> None:
    settings.VERTEX_PASSWORD_RATE = Rate(3, 3600)


def enter(username: str, password: str = PASSWORD, browser: Client | None = None, **headers: str) -> Client:
    browser = browser or Client()
    browser.post("/console/login/", {"username": username, "password": password, "next": CONSOLE}, headers=headers)
    return browser


def is_signed_in(browser: Client, **headers: str) -> bool:
    return browser.get(CONSOLE, headers=headers).status_code == 200


def actions(browser: Client, model: str, action: str, *rows: Any) -> Any:
    chosen = {"action": action, "_selected_action": [row.pk for row in rows], "confirmed": "yes"}
    return browser.post(f"/console/keys/{model}/", chosen, follow=True)


def test_database_does_not_hold_what_a_session_needs(new_operator: NewOperator) -> None:
    new_operator("olga", "approver")
    browser = enter("olga")
    assert is_signed_in(browser)
    thief = Client()
    for value in ConsoleSession.objects.values_list("session_key", flat=True):
        thief.cookies[configured.SESSION_COOKIE_NAME] = value
        assert not is_signed_in(thief)


def test_session_ends_after_idle_minutes_and_after_eight_hours(
    new_operator: NewOperator, monkeypatch: pytest.MonkeyPatch
) -> None:
    new_operator("olga", "approver")
    browser, began = enter("olga"), timezone.now()

    def at(minutes: int) -> None:
        monkeypatch.setattr(timezone, "now", lambda: began + timedelta(minutes=minutes))

    for minutes in range(10, 8 * 60, 10):
        at(minutes)
        assert is_signed_in(browser), minutes
    at(8 * 60 + 1)
    assert not is_signed_in(browser)

    began = began + timedelta(days=1)
    at(0)
    browser = enter("olga")
    for minutes in (5, 10, 14):
        at(minutes)
        assert is_signed_in(browser, **{sessions.REFRESH: "1"})
    at(16)
    assert not is_signed_in(browser), "a page that refreshes itself kept the session alive"


def test_operators_end_their_own_sessions_and_some_end_all(new_operator: NewOperator) -> None:
    new_operator("vera", "viewer")
    new_operator("olga", "approver")
    vera, olga = enter("vera"), enter("olga")
    assert "olga" not in vera.get("/console/keys/consolesession/").content.decode()
    actions(vera, "consolesession", "end", ConsoleSession.objects.get(operator__username="olga"))
    assert is_signed_in(olga)
    actions(olga, "consolesession", "end", ConsoleSession.objects.get(operator__username="vera"))
    assert not is_signed_in(vera)
    assert Event.objects.get(action="operator.session_ended").subject == "operator:vera"


@pytest.mark.parametrize(("model", "action"), [(Operator, "disable"), (ConsoleSession, "end")])
def test_operator_who_ends_the_own_session_gets_the_sign_in_page(new_operator: NewOperator, model, action) -> None:
    new_operator("olga", "approver")
    answer = actions(enter("olga"), model._meta.model_name, action, model.objects.get())
    assert (answer.status_code, answer.request["PATH_INFO"]) == (200, "/console/login/")


def test_guesses_are_limited_but_lock_nobody_out(new_operator: NewOperator) -> None:
    new_operator("olga", "approver")
    own = enter("olga")
    own.post("/console/logout/")
    for number in range(5):
        enter("olga", f"guess {number}")
    assert not is_signed_in(enter("olga")), "a new browser could go on guessing"
    assert is_signed_in(enter("olga", browser=own)), "somebody else's guesses locked the operator out"


def test_guesses_of_an_address_are_limited_for_all_names_together(new_operator: NewOperator, settings: Any) -> None:
    settings.VERTEX_GUESS_RATE = Rate(3, 3600)
    new_operator("olga", "approver")
    own = enter("olga")
    for number in range(3):
        enter(f"name {number}", "guess")
    assert not is_signed_in(enter("olga"))
    for browser, refused in (Client(), True), (own, False):
        answer = browser.post("/console/login/provider/", follow=True)
        assert ("too many attempts" in answer.content.decode()) == refused


def test_correct_passwords_count_towards_no_limit(new_operator: NewOperator, settings: Any) -> None:
    settings.VERTEX_GUESS_RATE = Rate(3, 3600)
    new_operator("olga", "approver")
    for _ in range(5):
        assert is_signed_in(browser := enter("olga"))
    for _ in range(5):
        weak = {"old_password": PASSWORD, "new_password1": "short", "new_password2": "short"}
        assert "too short" in browser.post("/console/password_change/", weak).content.decode()


def test_correct_password_does_not_forgive_wrong_ones(new_operator: NewOperator) -> None:
    new_operator("olga", "approver")
    for number in range(3):
        assert is_signed_in(enter("olga"))
        enter("olga", f"guess {number}")
    assert not is_signed_in(enter("olga"))


def test_few_passwords_are_checked_at_the_same_time(new_operator: NewOperator, monkeypatch: pytest.MonkeyPatch) -> None:
    new_operator("olga", "approver")
    places = BoundedSemaphore(1)
    monkeypatch.setattr(signing_in, "_hashing", places)
    with places:
        for _ in range(4):  # these attempts check no password, so they don't count as wrong
            assert not is_signed_in(enter("olga"))
    assert is_signed_in(enter("olga"))


def test_old_password_cannot_be_guessed_with_a_stolen_session(new_operator: NewOperator) -> None:
    operator, api = new_operator("olga", "approver")
    browser, new = enter("olga"), {"new_password1": "a new long password", "new_password2": "a new long password"}
    for number in range(4):
        browser.post("/console/password_change/", {"old_password": f"guess {number}", **new})
    browser.post("/console/password_change/", {"old_password": PASSWORD, **new})
    operator.refresh_from_db()
    assert operator.check_password(PASSWORD)
    assert api.call("GET /decisions").status_code == 200


def test_new_password_ends_tokens_and_other_sessions(new_operator: NewOperator) -> None:
    _, api = new_operator("olga", "approver")
    browser, other = enter("olga"), enter("olga")
    form = {"old_password": PASSWORD, "new_password1": "a new long password", "new_password2": "a new long password"}
    assert browser.post("/console/password_change/", form).status_code == 302
    assert (is_signed_in(browser), is_signed_in(other)) == (True, False)
    assert error_of(api.call("GET /decisions"))[0] == 401
    assert Event.objects.filter(action="operator.password_changed", subject="operator:olga").count() == 1


def test_token_is_made_only_shortly_after_signing_in(
    new_operator: NewOperator, monkeypatch: pytest.MonkeyPatch
) -> None:
    operator, _ = new_operator("olga", "approver")
    browser, before = enter("olga"), operator.tokens.count()
    form = {"scope": "read", "days": "30"}
    monkeypatch.setattr(sessions, "RECENT", timedelta(0))
    assert browser.post(ACCOUNT, form).status_code == 302
    assert operator.tokens.count() == before
    monkeypatch.undo()
    browser.post(ACCOUNT, form | {"days": "91"})
    assert operator.tokens.count() == before
    page = browser.post(ACCOUNT, form).content.decode()
    token = operator.tokens.latest("created_at")
    assert token.public_id in page
    assert token.expires_at is not None
    assert timedelta(days=29) < token.expires_at - timezone.now() < timedelta(days=31)


@pytest.mark.parametrize(
    ("scope", "allowed"), [("read", {"read"}), ("protect", {"read", "stop"}), ("act", {"read", "stop", "create"})]
)
def test_scope_limits_a_token(new_operator: NewOperator, scope: str, allowed: set[str]) -> None:
    operator, _ = new_operator("olga", "operator", "approver")
    api = Api(users.operator_token_create(operator=operator, actor="system", scope=scope))
    calls = {
        "read": ("GET /decisions", None),
        "stop": ("POST /admin/stop", {"reason": "an alarm"}),
        "create": ("GET /admin/create-user", None),
    }
    assert {name for name, (route, body) in calls.items() if api.call(route, body).status_code == 200} == allowed


def test_scope_limits_a_token_on_routes_of_api_users_too(new_operator: NewOperator) -> None:
    operator, _ = new_operator("olga", "operator", "approver")
    api = Api(users.operator_token_create(operator=operator, actor="system", scope="read"))
    for route in (f"DELETE /webhooks/{uuid4()}", "POST /webhooks", "POST /create-room"):
        assert error_of(api.call(route, {}))[1] == "access_denied"


def test_operators_without_a_way_to_sign_in_keep_neither_token_nor_session(
    new_operator: NewOperator, settings: Any
) -> None:
    """Forbid passwords while olga has a token and a session. Both must become invalid.

    Olga can now get a second account through the OpenID provider. With both accounts she would count as two operators.
    """
    _, api = new_operator("olga", "approver")
    browser = enter("olga")
    settings.VERTEX_PASSWORDS = False
    assert error_of(api.call("GET /decisions"))[0] == 401
    assert not is_signed_in(browser)


def test_without_passwords_only_the_emergency_account_signs_in_and_raises_an_alarm(
    new_operator: NewOperator, settings: Any
) -> None:
    new_operator("olga", "approver")
    new_operator("sealed", "emergency")
    settings.VERTEX_PASSWORDS = False
    assert not is_signed_in(enter("olga"))
    assert is_signed_in(enter("sealed"))
    assert Event.objects.get(action="operator.emergency_login").actor == "operator:sealed"


@pytest.mark.django_db
def test_emergency_account_has_no_other_group() -> None:
    with pytest.raises(ValueError, match="any other group"):
        operator_ensure(
            entry=OperatorEntry(username="sealed", password=PASSWORD, groups=["approver", "emergency"]), actor="system"
        )


def test_disabled_operator_is_out_at_once_until_two_others_agree(new_operator: NewOperator, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    for name in ("olga", "paul", "rita"):
        new_operator(name, "approver")
    leaver, api = new_operator("leo", "approver")
    olga, leo = enter("olga"), enter("leo")
    actions(olga, "operator", "disable", leaver)
    assert not is_signed_in(leo)
    assert error_of(api.call("GET /decisions"))[0] == 401
    page = actions(olga, "operator", "enable", leaver).request["PATH_INFO"]
    for name, enabled in (("olga", False), ("paul", True)):
        browser = enter(name)
        shown = browser.get(page).context["form"].initial["statement_hash"]
        answer = {"statement_hash": shown, "decision": "confirm", "reason": "back again", "password": PASSWORD}
        browser.post(page, answer)
        leaver.refresh_from_db()
        assert leaver.is_active is enabled
    assert Decision.objects.get().state == "taken"


def test_one_of_the_last_two_approvers_cannot_be_disabled(new_operator: NewOperator, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    new_operator("olga", "approver")
    two, _ = new_operator("paul", "approver")
    answer = actions(enter("olga"), "operator", "disable", two)
    assert "last two approvers" in answer.content.decode()
    assert Operator.objects.filter(is_active=True).count() == 2
