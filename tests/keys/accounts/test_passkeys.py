"""Tests of passkeys: signing in, confirming a decision, and the proof in the event log."""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from unittest.mock import patch
from uuid import uuid4

import pytest
from django.core.management import CommandError
from django.test import Client
from fido2.utils import websafe_encode

from audit import chain
from audit.models import Decision, Event
from audit.passkey_proofs import SignatureCheck
from keys.accounts.operators import passkey_add
from keys.models import Operator, Passkey, Stop
from keys.safeguards import stopping
from tests.api import PASSWORD
from tests.audit import logged
from tests.keys.accounts.authenticator import Authenticator

pytestmark = pytest.mark.long

PAGE = f"/console/audit/decision/about/{stopping.StartDecision.name}/{stopping.SUBJECT}/"


@pytest.fixture
def olga(new_operator: Callable[..., Any], settings: Any) -> Authenticator:
    """The passkey of the operator olga. The vertex is stopped, and two operators must decide to start it."""
    settings.VERTEX_TWO_PERSON = True
    new_operator("paul", "approver")
    operator, _ = new_operator("olga", "approver")
    made = Authenticator()
    passkey_add(operator, name="laptop", credential=made.credential)
    stopping.stop(actor="operator:paul", reason="a test")
    return made


def with_password(username: str) -> Client:
    browser = Client()
    browser.post("/console/login/", {"username": username, "password": PASSWORD, "next": "/console/"})
    return browser


def enter(passkey: Authenticator) -> Client:
    browser = with_password("olga")
    question = json.loads(browser.get("/console/login/passkey/").context["question"])
    browser.post("/console/login/passkey/", {"passkey": passkey.answer(question)})
    return browser


def decide(browser: Client, passkey: Authenticator | None = None, **changes: str) -> dict[str, str]:
    """Confirm the waiting decision at the console, signed by the passkey if there is one. Return the sent form."""
    page = browser.get(PAGE).context
    form = {"statement_hash": page["form"].initial["statement_hash"], "decision": "confirm", "reason": "mended"}
    questions = page["questions"]
    signed = passkey.answer(json.loads(questions["json"])["confirm"]) if passkey else ""
    form |= {"password": PASSWORD, "passkey": signed, "nonce": questions.get("nonce", "")} | changes
    browser.post(PAGE, form)
    return form


def verify(change: Callable[[chain.Entry], chain.Entry] = lambda entry: entry) -> None:
    check = SignatureCheck()
    for event in Event.objects.order_by("seq"):
        check(change(event.entry))


def test_operator_with_a_passkey_signs_in_only_with_it(olga: Authenticator) -> None:
    assert with_password("olga").get("/console/").status_code == 302
    assert enter(Authenticator()).get("/console/").status_code == 302
    assert enter(olga).get("/console/").status_code == 200


def test_decision_is_confirmed_by_the_passkey_and_proved_by_the_log(olga: Authenticator) -> None:
    decide(with_password("paul"))
    browser = enter(olga)
    decide(browser)
    decide(browser, Authenticator())
    assert Stop.objects.exists(), "a password or a stranger's passkey has decided"
    decide(browser, olga)
    assert not Stop.objects.exists()
    verify()


@pytest.mark.parametrize("changes", [{"decision": "reject"}, {"statement_hash": "ab" * 32}], ids=str)
def test_passkey_confirms_only_what_the_page_has_shown(olga: Authenticator, changes: dict[str, str]) -> None:
    decide(with_password("paul"))
    decide(enter(olga), olga, **changes)
    assert Decision.objects.get().state == "proposed"
    assert Event.objects.filter(action="decision.passkey_refused").count() == 1


def test_signature_is_valid_once(olga: Authenticator) -> None:
    browser = enter(olga)
    form = decide(browser, olga)
    assert Decision.objects.get().proposed_by == "operator:olga"
    browser.post(PAGE, form)
    assert Event.objects.filter(action="decision.passkey_refused").count() == 1


def test_pages_in_several_tabs_can_be_answered_in_any_order(olga: Authenticator) -> None:
    browser = enter(olga)
    first, second = (browser.get(PAGE).context for _ in range(2))
    for page in (second, first):
        form = {"statement_hash": page["form"].initial["statement_hash"], "decision": "confirm", "reason": "mended"}
        signed = olga.answer(json.loads(page["questions"]["json"])["confirm"])
        browser.post(PAGE, form | {"passkey": signed, "nonce": page["questions"]["nonce"]})
    assert not Event.objects.filter(action="decision.passkey_refused").exists()


def test_decision_with_a_passkey_from_an_archived_part_of_the_log_is_no_error(olga: Authenticator) -> None:
    decide(with_password("paul"))
    decide(enter(olga), olga)
    known = changes()[0]
    newer = replace(known, data=known.data | {"passkey": websafe_encode(Authenticator().credential)})
    check = SignatureCheck(whole=False)
    for entry in (newer, Event.objects.get(action="decision.taken").entry):
        check(entry)


def without_proof(entry: chain.Entry) -> chain.Entry:
    return replace(entry, data={name: value for name, value in entry.data.items() if name != "passkey"})


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda entry: replace(entry, subject="another vertex"), "signed something other"),
        (lambda entry: replace(entry, data=entry.data | {"statement": "00" * 32}), "signed something other"),
        (lambda entry: replace(entry, actor="operator:paul"), "no valid signature"),
        (lambda entry: replace(entry, data=entry.data | {"passkey": {}}), "no valid signature"),
        (without_proof, "no valid signature"),
    ],
    ids=["subject", "facts", "person", "nonsense", "no proof"],
)
def test_log_reveals_a_decision_that_the_operator_did_not_sign(
    olga: Authenticator, change: Callable[[chain.Entry], chain.Entry], reason: str
) -> None:
    decide(with_password("paul"))
    decide(enter(olga), olga)
    with pytest.raises(chain.Broken, match=reason):
        verify(lambda entry: change(entry) if entry.action == "decision.taken" else entry)


def change(browser: Client, passkey: Authenticator, question: dict[str, str], **form: str) -> Any:
    """Send a form of the operator's account page, with the passkey's signature that the page requires."""
    signed = passkey.answer(json.loads(question["json"]))
    return browser.post("/console/account/", form | {"passkey": signed, "nonce": question["nonce"]})


def test_further_passkey_needs_the_signature_of_another_one(olga: Authenticator) -> None:
    browser, second = enter(olga), Authenticator()
    registration = json.loads(browser.get("/console/account/").context["registration"])
    page = browser.post("/console/account/", {"name": "phone", "passkey": second.register(registration)})
    change(browser, second, page.context["question"], confirm="1")
    assert Passkey.objects.count() == 1, "the new passkey has signed for itself"
    registration = json.loads(browser.get("/console/account/").context["registration"])
    page = browser.post("/console/account/", {"name": "phone", "passkey": second.register(registration)})
    change(browser, olga, page.context["question"], confirm="1")
    [(first, question), _] = browser.get("/console/account/").context["passkeys"]
    change(browser, second, question, remove=str(first.pk))
    assert [passkey.name for passkey in Passkey.objects.all()] == ["phone"]
    verify()
    assert not any(entry.data.get("proof") is None for entry in changes()[1:])


def changes() -> list[chain.Entry]:
    return [event.entry for event in Event.objects.filter(action__startswith="passkey.").order_by("seq")]


def test_log_reveals_a_passkey_that_somebody_else_has_added(olga: Authenticator) -> None:
    decide(with_password("paul"))
    decide(enter(olga), olga)
    [first] = changes()
    forged = replace(first, data=first.data | {"passkey": websafe_encode(Authenticator().credential)})
    check = SignatureCheck()
    check(first)
    with pytest.raises(chain.Broken, match="no valid signature"):
        check(forged)


def test_passkey_replaced_in_the_database_is_reported_and_hides_no_later_fault(olga: Authenticator) -> None:
    Passkey.objects.all().delete()
    passkey_add(Operator.objects.get(username="olga"), name="new", credential=(new := Authenticator()).credential)
    decide(with_password("paul"))
    decide(enter(new), new)
    assert not Stop.objects.exists()
    replaced, last = changes()[-1].seq, Event.objects.latest("seq").seq

    def reported() -> list[int]:
        with pytest.raises(CommandError) as failure:
            logged.verify()
        assert failure.value.returncode == 1
        return [int(seq) for seq in re.findall(r"event (\d+):", str(failure.value))]

    assert reported() == [replaced]
    logged.as_owner(f"UPDATE audit_event SET subject = 'x' WHERE seq = {last}")
    assert reported() == [replaced, last]


def test_passkey_added_meanwhile_must_sign_the_approval(new_operator: Callable[..., Any], settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    for name in ("paul", "olga"):
        new_operator(name, "approver")
    stopping.stop(actor="operator:paul", reason="a test")
    decide(with_password("paul"))
    browser = with_password("olga")
    check = Operator.check_password

    def add_meanwhile(operator: Operator, password: str) -> bool:
        passkey_add(operator, name="laptop", credential=Authenticator().credential)
        return check(operator, password)

    with patch.object(Operator, "check_password", add_meanwhile):
        decide(browser)
    assert Stop.objects.exists()
    verify()


def test_repeated_form_is_not_taken_for_a_replayed_signature(olga: Authenticator) -> None:
    browser = enter(olga)
    answer = browser.post(PAGE, decide(browser, olga, csrfmiddlewaretoken=uuid4().hex), follow=True)
    assert {message.level_tag for message in answer.context["messages"]} <= {"success", "info"}
    assert not Event.objects.filter(action="decision.passkey_refused").exists()


def test_lost_passkeys_are_removed_by_two_others(olga: Authenticator, new_operator: Callable[..., Any]) -> None:
    new_operator("rita", "approver")
    lost = Operator.objects.get(username="olga")
    page = f"/console/audit/decision/about/remove_passkeys/{lost.pk}/"
    for name in ("paul", "rita"):
        browser = with_password(name)
        shown = browser.get(page).context["form"].initial["statement_hash"]
        form = {"statement_hash": shown, "decision": "confirm", "reason": "lost", "password": PASSWORD}
        browser.post(page, form)
    assert not lost.passkeys.exists()
    verify()
    assert with_password("olga").get("/console/").status_code == 200


def test_where_passkeys_are_required_a_password_decides_nothing(olga: Authenticator, settings: Any) -> None:
    settings.VERTEX_PASSKEYS = True
    browser = with_password("paul")
    assert "Add one to your account" in browser.get(PAGE).content.decode()
    decide(browser)
    assert not Decision.objects.exists()
