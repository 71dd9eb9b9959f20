"""Tests of the two people of a decision: who counts in which order, and what the page offers to each."""

import re
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import transaction
from django.test import Client
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Event
from keys import users
from keys.accounts.operators import passkey_add
from keys.models import ApiKey, Operator, Passkey, Stop
from keys.safeguards import stopping
from tests.api import Api
from tests.audit.shown import ready_deletion
from tests.console.factories import share
from tests.console.pages import buttons, consequence, visible
from tests.decided import decide, question_hash
from tests.keys.accounts import test_passkeys as console
from tests.keys.accounts.authenticator import Authenticator
from vertex.errors import ApiError

pytestmark = pytest.mark.long

START = (stopping.StartDecision.name, stopping.SUBJECT)
OLGA, PAUL, PIA = "operator:olga", "operator:paul", "operator:pia"


@pytest.fixture(autouse=True)
def tokens(new_operator: Callable[..., Any], settings: Any) -> dict[str, Api]:
    """The tokens of the only approver, olga, and of two operators. The vertex is stopped."""
    settings.VERTEX_TWO_PERSON = True
    groups = {"olga": "approver", "paul": "operator", "pia": "operator"}
    made = {name: new_operator(name, group)[1] for name, group in groups.items()}
    stopping.stop(actor=PAUL, reason="a test")
    return made


def signed_in(name: str) -> Client:
    return console.with_password(name)


def operator(name: str) -> Operator:
    return Operator.objects.get(username=name)


def propose_as_a_release_did(reason: str = "mended") -> None:
    """Store olga's proposal. Its event doesn't state whether it came from the console or from a token."""
    with transaction.atomic():
        statement = stopping.StartDecision().question(stopping.SUBJECT, {}).statement
        stated = {"kind": START[0], "asked_by": OLGA, "proposed_by": OLGA, "reason": reason}
        digest = audit.statement_hash(statement)
        row = Decision.objects.create(subject=START[1], statement=statement, statement_hash=digest, **stated)
        data = stated | {"decision": str(row.pk), "statement": digest.hex()}
        audit.record(action="decision.proposed", actor=OLGA, subject=START[1], data=data)


@pytest.mark.parametrize("order", [("olga", "paul"), ("paul", "olga")])
def test_approver_and_operator_decide_in_either_order(order: tuple[str, str]) -> None:
    console.decide(signed_in(order[0]))
    assert Stop.objects.exists()
    console.decide(signed_in(order[1]))
    assert not Stop.objects.exists()
    taken = Decision.objects.get()
    assert (taken.proposed_by, taken.decided_by) == tuple(f"operator:{name}" for name in order)
    console.verify()


def test_owner_of_the_api_user_counts_as_the_operator_but_not_as_the_approver() -> None:
    deletion = ready_deletion(owner="olga")
    assert not decide("deletion", deletion.pk, OLGA)
    with pytest.raises(ApiError, match="ask an approver"):
        decide("deletion", deletion.pk, PAUL)
    user, _ = users.user_create(name="treasury", owner=operator("paul"), actor=PAUL)
    assert not decide("api_key", user.pk, OLGA)
    assert decide("api_key", user.pk, PAUL)


def test_one_person_twice_and_two_operators_decide_nothing() -> None:
    for first, second, refusal in ((OLGA, OLGA, "another operator"), (PAUL, PIA, "ask an approver")):
        Decision.objects.all().delete()
        assert not decide(*START, first)
        with pytest.raises(ApiError, match=refusal):
            decide(*START, second)
    assert Stop.objects.exists()


def test_token_never_gives_the_last_answer() -> None:
    for in_person in (True, False):
        Decision.objects.all().delete()
        assert not decide(*START, OLGA, in_person=in_person)
        with pytest.raises(ApiError, match=r"a token can only propose|ask an approver"):
            decide(*START, PAUL, in_person=False)
    assert Stop.objects.exists()


def test_approver_who_proposed_with_a_token_approves_after_the_operator() -> None:
    assert not decide(*START, OLGA, in_person=False)
    assert not decide(*START, PAUL)
    assert decide(*START, OLGA)
    assert (Decision.objects.get().proposed_by, Decision.objects.get().decided_by) == (PAUL, OLGA)
    console.verify()


def test_api_key_goes_to_the_approver_who_asked_for_it() -> None:
    user, _ = users.user_create(name="treasury", owner=None, actor="admin")
    share(user, state="superseded")
    with pytest.raises(ApiError, match="another operator must approve"):
        users.api_key_propose(user_id=user.pk, actor=OLGA)
    assert not decide("api_key", user.pk, PAUL)
    assert decide("api_key", user.pk, OLGA)
    with pytest.raises(ApiError, match="another operator must approve"):
        users.api_key_create(user_id=user.pk, actor=PAUL)
    assert users.api_key_create(user_id=user.pk, actor=OLGA)[0].issued_to == OLGA


def test_approver_who_lost_the_role_counts_only_as_an_operator() -> None:
    assert not decide(*START, OLGA)
    operator("olga").groups.set(operator("paul").groups.all())
    with pytest.raises(ApiError, match="ask an approver"):
        decide(*START, PAUL)


def test_proposal_of_a_disabled_operator_does_not_count() -> None:
    assert not decide(*START, PAUL)
    Operator.objects.filter(username="paul").update(is_active=False)
    assert not decide(*START, OLGA)
    assert decide(*START, PIA)


def test_operator_who_became_an_approver_afterwards_has_not_approved() -> None:
    assert not decide(*START, PAUL)
    operator("paul").groups.set(operator("olga").groups.all())
    assert not decide(*START, PIA)
    assert decide(*START, PAUL)


def test_first_approval_needs_a_passkey_that_the_approver_still_has() -> None:
    assert not decide(*START, OLGA)
    passkey = Authenticator()
    passkey_add(operator("olga"), name="laptop", credential=passkey.credential)
    assert not decide(*START, PAUL), "a password has approved for an approver with a passkey"
    Decision.objects.all().delete()
    console.decide(console.enter(passkey), passkey)
    with transaction.atomic():
        Passkey.objects.all().delete()
        assert not decide(*START, PAUL), "a removed passkey has approved"
        transaction.set_rollback(True)
    assert decide(*START, PAUL)
    console.verify()


def test_second_operator_with_a_passkey_must_sign() -> None:
    passkey_add(operator("paul"), name="laptop", credential=Authenticator().credential)
    assert not decide(*START, OLGA)
    with pytest.raises(ApiError, match="you have a passkey"):
        decide(*START, PAUL)


def test_password_does_not_approve_once_passkeys_are_required(settings: Any) -> None:
    assert not decide(*START, OLGA)
    settings.VERTEX_PASSKEYS = True
    assert not decide(*START, PAUL)


def test_stuck_decision_of_a_release_is_taken_by_the_next_approval() -> None:
    propose_as_a_release_did()
    console.decide(signed_in("paul"))
    assert not Stop.objects.exists()
    console.verify()


@pytest.mark.parametrize("reason", ["mended", ""])
def test_proposal_of_a_release_that_may_come_from_a_token_needs_the_approver_again(reason: str) -> None:
    if reason:
        ApiKey.objects.filter(operator__username="olga").update(last_used_at=timezone.now())
    propose_as_a_release_did(reason)
    assert not decide(*START, PAUL)
    assert decide(*START, OLGA)


def test_page_names_who_is_missing_and_has_only_buttons_that_work() -> None:
    browsers = {name: signed_in(name) for name in ("olga", "paul", "pia")}
    cases = {
        "olga": ("a second operator", "paul or pia", {"paul": "you or pia", "pia": "you or paul"}),
        "paul": ("an approver", "olga", {"olga": "you"}),
    }
    for first, (who, others, able) in cases.items():
        Decision.objects.all().delete()
        console.decide(browsers[first])
        for name, browser in browsers.items():
            page, overview = browser.get(console.PAGE), visible(browser.get("/console/"))
            missing = f"Waiting for {who}, such as {able.get(name, others)}."
            assert ("You are the second operator. Your approval decides" if name in able else missing) in visible(page)
            assert bool(re.search("disabled [^>]+>Approve<", page.text)) == (name not in able)
            assert buttons(page) == ({"confirm", "reject"} if name in able else {"reject"})
            assert missing in overview
            assert (" Review " in overview) == (name in able)


def test_consequence_beside_the_button_is_what_the_click_does(settings: Any) -> None:
    def click(name: str) -> tuple[bool, bool]:
        """Return whether the page has said that the click starts the vertex, and whether it did."""
        text = consequence(signed_in(name).get(console.PAGE))
        assert ("You would be the first" in text) != ("Your approval decides" in text)
        assert "The vertex can sign" in text
        console.decide(signed_in(name))
        return "Your approval decides" in text, not Stop.objects.exists()

    assert [click("paul"), click("olga")] == [(False, False), (True, True)]
    stopping.stop(actor=PAUL, reason="a test")
    decide(*START, OLGA, in_person=False)  # a token's proposal is no approval
    assert [click("paul"), click("olga")] == [(False, False), (True, True)]
    stopping.stop(actor=PAUL, reason="a test")
    settings.VERTEX_TWO_PERSON = False
    assert click("paul") == (True, True)


def test_page_says_if_nobody_can_approve() -> None:
    deletion = ready_deletion(owner="olga")
    decide("deletion", deletion.pk, PAUL)
    page = signed_in("olga").get(f"/console/audit/deletion/{deletion.pk}/change/")
    assert "an approver, but no account" in visible(page)
    assert buttons(page) == {"reject"}


def test_page_shows_when_the_operator_proposed_and_not_when_the_user_asked() -> None:
    audit.request_decision(kind=START[0], subject=START[1], arguments={}, asked_by="system")
    Decision.objects.update(created_at=timezone.now() - timedelta(days=1))
    decide(*START, PAUL, statement_hash=question_hash(*START))
    time = Event.objects.get(action="decision.proposed").time
    assert f"paul proposed this on {time:%Y-%m-%d %H:%M} UTC" in visible(signed_in("olga").get(console.PAGE))


@pytest.mark.parametrize(("host", "works"), [("127.0.0.1:8443", False), ("[::1]", False), ("localhost:8443", True)])
def test_pages_say_that_passkeys_need_a_host_name(host: str, works: bool, settings: Any) -> None:
    settings.ALLOWED_HOSTS = ["*"]
    passkey = Authenticator()
    passkey_add(operator("olga"), name="laptop", credential=passkey.credential)
    inside, outside = console.enter(passkey), signed_in("olga")
    for browser, path, button in (
        (inside, "/console/account/", "Add a passkey"),
        (inside, console.PAGE, 'value="confirm"'),
        (outside, "/console/login/passkey/", "Use the passkey"),
    ):
        page = browser.get(path, headers={"Host": host}).content.decode()
        assert ("at an IP address" in page, "VERTEX_PUBLIC_URL" in page) == (not works,) * 2
        assert (button in page) == works
