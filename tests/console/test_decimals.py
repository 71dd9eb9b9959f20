"""Tests that one person can't choose the decimals with which approvers read a token's amounts."""

from typing import Any

import pytest

from audit import services as audit
from audit.models import Decision
from audit.services.decisions import DECISION_KINDS
from console.toolkit.wording.day_totals import RuledKey, totals_of_move
from console.toolkit.wording.rules import rule_sentences
from keys.address_book.services import address_add, address_remove
from keys.models import KeyShare, NamedAddress
from tests.api import Api
from tests.audit.console import client_of
from tests.console.pages import page_of, visible
from tests.console.payments import held, key
from tests.keys.address_book.messages import PAYROLL, USDC, list_token, token_call
from vertex.errors import ApiError

__all__ = ["key"]
MILLION = token_call(units=10**12)


@pytest.fixture(autouse=True)
def _two_operators_decide(operators: None, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True


def name_token(decimals: int) -> NamedAddress:
    return address_add(name="USDC", address=USDC, chain=1, decimals=decimals, actor="operator:operator")


def confirm(entry: NamedAddress, actor: str = "operator:approver") -> None:
    seen = bytes(Decision.objects.get(subject=str(entry.id)).statement_hash)
    audit.decide(kind="token_decimals", subject=str(entry.id), answer=audit.OperatorAnswer(actor, "", seen, True))


def check_reads(decision: Decision, admin: Api, amount: str, warning: str) -> None:
    """Check a decision's words in the console and in the API, and that its statement has kept its hash."""
    page = visible(client_of("approver").get(page_of(decision), follow=True))
    answer = admin.call(f"GET /decisions/{decision.id}").json()
    assert (f"asks to pay {amount}" in page, warning in page) == (True, True)
    assert (f"Pay {amount}" in answer["sentence"], warning in " ".join(answer["warnings"])) == (True, True)
    question = DECISION_KINDS[decision.kind].question(decision.subject, decision.arguments)
    assert audit.statement_hash(question.statement) == bytes(decision.statement_hash)


def test_rule_and_entry_of_one_person_do_not_shrink_a_waiting_payment(key: KeyShare, admin: Api) -> None:
    decision = held(key, MILLION)
    list_token(key, decimals=12)
    check_reads(decision, admin, "1,000,000,000,000 smallest units", "not confirmed")
    entry = name_token(12)
    with pytest.raises(ApiError, match="another operator must approve"):
        confirm(entry, "operator:operator")
    check_reads(decision, admin, "1,000,000,000,000 smallest units", "not confirmed")
    assert "decimals" not in held(key, token_call()).statement


def test_statement_without_decimals_keeps_its_hash_when_they_are_confirmed(key: KeyShare, admin: Api) -> None:
    list_token(key)
    decision = held(key, MILLION)
    confirm(name_token(6))
    check_reads(decision, admin, "1,000,000 USDC", "is new")


def test_statement_keeps_the_confirmed_decimals(key: KeyShare, admin: Api) -> None:
    list_token(key)
    confirm(entry := name_token(6))
    decision = held(key, MILLION)
    assert decision.statement["decimals"] == {USDC: 6}
    address_remove(address_id=entry.id, actor="admin")
    name_token(12)
    list_token(key, decimals=12)
    check_reads(decision, admin, "1,000,000 of the token", "disagree")


# The decimals in the book, whether they are confirmed, and the words for a billion USDC in a rule with 12 decimals.
LIMITS = {
    "no entry": (None, False, "1,000,000,000,000,000 smallest units (1,000 tokens if it has 12 decimals)"),
    "one operator": (12, False, "1,000,000,000,000,000 smallest units (1,000 USDC if it has 12 decimals)"),
    "two operators": (6, True, "1,000,000,000 USDC"),
}


@pytest.mark.parametrize(("decimals", "confirmed", "words"), LIMITS.values(), ids=LIMITS)
def test_limit_is_in_smallest_units_until_two_agree(decimals: int | None, confirmed: bool, words: str) -> None:
    if decimals is not None:
        name_token(decimals)
    if confirmed:
        confirm(NamedAddress.objects.get())
    parameters = {"assets": [{"chain": 1, "contract": USDC, "decimals": 12, "max_per_day": str(10**15)}]}
    sentence = rule_sentences("transfers", parameters)[0]
    assert (f"at most {words} a day" in sentence, "not confirmed" in sentence) == (True, not confirmed)
    policy = {"rules": [{"name": "r", "kind": "transfers", "parameters": parameters}]}
    keys = [RuledKey("ecdsa", [policy])]
    [totals] = totals_of_move([policy], keys=keys, before=(3, 2), that_day=(4, 2), afterwards=(3, 2))
    assert f"if each signs up to {words} of the token {USDC}" in totals.label


def test_earlier_token_is_proposed_in_the_console_and_its_removal_ends_the_proposal() -> None:
    token = NamedAddress.objects.create(name="USDC", address=USDC, chain="1", decimals=6)
    recipient = NamedAddress.objects.create(name="Payroll", address=PAYROLL)
    form = {"action": "confirm", "_selected_action": [token.id, recipient.id]}
    page = client_of("operator").post("/console/keys/namedaddress/", form, follow=True).content.decode()
    assert ("6 decimals, not confirmed" in page, "only tokens have" in page) == (True, True)
    assert Decision.objects.get().proposed_by == "operator:operator"
    address_remove(address_id=token.id, actor="admin")
    assert Decision.objects.get().state == "void"


def test_admin_token_names_a_token_but_does_not_confirm_it(admin: Api) -> None:
    assert (
        admin.call("POST /address-book", {"name": "USDC", "address": USDC, "chain": 1, "decimals": 12}).status_code
        == 200
    )
    for actor in ("operator:operator", "operator:approver"):
        assert not NamedAddress.objects.get().is_confirmed
        confirm(NamedAddress.objects.get(), actor)
    assert NamedAddress.objects.get().is_confirmed
