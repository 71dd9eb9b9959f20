"""Tests of the console's form for the rule `transfers`. Each step sends what a browser would send."""

from collections import defaultdict
from collections.abc import Callable
from html.parser import HTMLParser
from typing import Any

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from console.toolkit.forms.fields import Amount
from console.toolkit.forms.transfer_fields import MAX_ASSETS
from console.toolkit.forms.transfers import OFFERED
from console.toolkit.wording.assets import NamedAsset
from keys.models import NamedAddress, Policy, Rule
from tests.audit.console import client_of
from tests.console.pages import url, visible
from tests.console.test_rule_forms import errors_of
from tests.console.test_transfer_sentences import OTHER, PAYOUTS, PAYROLL, SAFE, USDC, book
from tests.keys.policed import rule, validated_parameters

__all__ = ["book"]
pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators", "book")]
Fields = dict[str, Any]
KEY = f"1_{USDC}_6"
ONCE, DAILY, ABOVE = (f"{name}_{KEY}" for name in ("max_amount", "max_per_day", "approve_above"))
TYPED = {
    "name": "Payouts",
    ONCE: "12,500 USDC",
    DAILY: "50 000",
    ABOVE: "5000.00",
    "max_fee_1": "0.002 ETH",
    "fees_per_day_1": "0.1",
    "named": [PAYROLL],
}
# What differs from `TYPED`, the only field with an error, and a part of that error.
MISTAKES: list[tuple[Fields, str, str]] = [
    ({ONCE: "12.500"}, ONCE, "12.5 for twelve point five, or 12500 for twelve thousand five hundred."),
    ({ONCE: "12,5"}, ONCE, "12.5 if you mean twelve point five."),
    ({ONCE: "5 ETH"}, ONCE, "unit USDC"),
    ({ONCE: "0.0000001"}, ONCE, "at most 6 digits"),
    ({DAILY: ""}, DAILY, "or tick “No limit for a day”"),
    ({f"no_{ABOVE}": "on"}, ABOVE, "Choose one"),
    ({ABOVE: "12,500"}, ABOVE, "reach approval"),
    ({"max_fee_1": ""}, "max_fee_1", "maximum fee"),
    ({"max_fee_1": "2000000000000000"}, "max_fee_1", "looks like wei"),
    ({"fees_per_day_1": ""}, "fees_per_day_1", "Enter an amount"),
    ({"fees_per_day_1": "0.001"}, "max_fee_1", "daily limit"),
    ({"named": []}, "to", "Choose a recipient"),
    ({"to": "any"}, "to", "remove the recipients"),
    ({"named": [SAFE]}, "named", "only for chain 8453"),
    ({"recipients": "Safe"}, "recipients", "no recipient named “Safe”"),
    ({"recipients": "USDC"}, "recipients", "no recipient named “USDC”"),
    ({"recipients": f"{OTHER[:-1]}5"}, "recipients", "checksum"),
    ({"calls": f"1 {OTHER}"}, "calls", "and a selector"),
    ({"calls": f"1 {OTHER} 0x12"}, "calls", "“0x12”"),
    ({"calls": f"1 {USDC} 0x39509351"}, "calls", "bypass the limits"),
    ({"typed_data": "Mail domain=A chain=1"}, "typed_data", "in this order"),
    ({"deploys": "0x12"}, "deploys", "“0x12”"),
    ({"new_asset": KEY}, "new_asset", "has this asset"),
    ({"new_asset": "1_x"}, "new_asset", "not a valid asset"),
    ({"new_asset": "1", "new_chain": "1"}, "new_asset", "Either choose"),
    ({"new_contract": OTHER}, "new_chain", "Enter the id"),
    ({"new_chain": "0"}, "new_chain", "No chain"),
    ({"new_chain": "1", "new_decimals": "6"}, "new_contract", "Enter the token's address"),
    ({"new_chain": "1", "new_contract": OTHER}, "new_decimals", "Enter the decimals"),
    ({"new_chain": "1", "new_contract": OTHER, "new_decimals": "99"}, "new_decimals", "at most"),
    ({"new_chain": "1", "new_contract": USDC, "new_decimals": "18"}, "new_decimals", "USDC, with 6 decimals"),
]


class Page(HTMLParser):
    """The page of the form. `values` has what a browser would send, and `digest` the storing button's value."""

    def __init__(self, query: str = "") -> None:
        super().__init__()
        self.client, self.url = client_of("operator"), f"{url(Rule, 'add')}?kind=transfers{query}"
        self._show(self.client.get(self.url))

    def send(self, changed: Fields) -> "Page":
        self._show(self.client.post(self.url, self.values | changed))
        return self

    def store(self, changed: Fields | None = None) -> "Page":
        assert self.digest, self.errors
        return self.send({"store": self.digest} | (changed or {}))

    def _show(self, answer: Any) -> None:
        self.answer, self.errors, self.digest, self._open = answer, errors_of(answer), "", ""
        self.values: dict[str, list[str]] = defaultdict(list)
        self.feed(answer.content.decode())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        name = given.get("name", "")
        self._open = name if tag in ("textarea", "select") else self._open
        if tag == "input" and (given["type"] in ("text", "hidden") or "checked" in given):
            self.values[name].append(given.get("value", "on" * ("checked" in given)))
        elif tag == "option" and "selected" in given:
            self.values[self._open].append(given["value"])
        elif name == "store":
            self.digest = given["value"]

    def handle_data(self, data: str) -> None:
        if self.lasttag == "textarea" and self._open:
            self.values[self._open], self._open = [data.removeprefix("\n")], ""


def with_usdc(query: str = "") -> Page:
    return Page(query).send({"new_asset": KEY, "step": "add"})


def stored() -> Fields:
    parameters: Fields = Rule.objects.get().parameters
    return parameters


def test_operator_sees_what_the_amounts_mean_and_then_stores_the_rule() -> None:
    policy = Policy.objects.create(name="p")
    page = with_usdc(f"&policy={policy.pk}")
    assert (page.errors, page.digest) == ({}, "")
    shown = visible(page.send(TYPED).answer)
    assert "Most for one payment 12500 USDC, twelve thousand five hundred 12,500,000,000 smallest units" in shown
    assert f"only to this address: Payroll {PAYROLL}" in shown
    assert not Rule.objects.exists()
    assert "at most 12,500 USDC per payment" in visible(page.client.get(page.store().answer.url))
    token, fees = PAYOUTS["assets"]
    written = PAYOUTS | {"assets": [token, fees | {"max_per_day": str(10**17)}]}
    assert policy.rules.get().parameters == validated_parameters("transfers", written)


@pytest.mark.parametrize(("fee", "is_warned"), [("30 gwei", True), ("2100 gwei", False), ("0", False)])
def test_preview_warns_of_a_fee_that_looks_like_a_gas_price(fee: str, is_warned: bool) -> None:
    page = with_usdc().send(TYPED | {"max_fee_1": fee})
    warning = "30 gwei is the gas price, enter the total fee: 0.00063 ETH"
    assert [text in visible(page.answer) for text in ("21,000 gas", warning)] == [is_warned] * 2
    assert page.digest  # a cheap chain may need no more


@pytest.mark.parametrize("fee", ["0.1 ETH", "0.1 test ETH"])
def test_coin_of_a_test_chain_may_be_written_as_eth(fee: str) -> None:
    assert Amount("Fee", asset=NamedAsset.coin(31337)).clean(fee) == str(10**17)


def test_every_parameter_can_be_written() -> None:
    page = with_usdc().send({"new_asset": "1"}).send({"new_chain": "777", "new_contract": OTHER, "new_decimals": "0"})
    ticks = {f"no_{name}_{key}": "on" for key in page.values["assets"] for name in ("max_per_day", "approve_above")}
    limits = {f"max_amount_{key}": "7" for key in page.values["assets"]}
    fees = {"max_fee_1": "2,000,000 gwei", "max_fee_777": "5 wei", "fees_per_day_777": "1", "max_per_day_1": "9"}
    rest = {"name": "all", "recipients": f"payroll\r\n{OTHER.lower()}", "own_accounts": "on", "texts": "none"}
    rare = {"calls": f"1 {SAFE} 0x12345678", "typed_data": f"Mail\nOrder chain=1 contract={SAFE} domain=A B"}
    page.send(ticks | limits | fees | rest | rare | {"deploys": f"0x{'ab' * 32}", "daily_limit_of": "policy"}).store()
    assert stored() == validated_parameters(
        "transfers",
        {
            "assets": [
                {"chain": 1, "contract": USDC, "decimals": 6, "max_amount": "7000000"},
                {"chain": 1, "max_amount": str(7 * 10**18), "max_per_day": str(9 * 10**18), "max_fee": str(2 * 10**15)},
                {"chain": 777, "contract": OTHER, "decimals": 0, "max_amount": "7"},
                {"chain": 777, "max_amount": "0", "max_fee": "5", "max_per_day": str(10**18)},
            ],
            "recipients": [PAYROLL, OTHER],
            "own_accounts": True,
            "daily_limit_of": "policy",
            "calls": [{"chain": 1, "contract": SAFE, "selector": "0x12345678"}],
            "typed_data": [{"type": "Mail"}, {"type": "Order", "chain": 1, "contract": SAFE, "domain": "A B"}],
            "deploys": [f"0x{'ab' * 32}"],
            "texts": "none",
        },
    )


def test_recipients_are_open_or_closed_only_by_choice() -> None:
    for name, changed in {"any": {"to": "any"}, "own": {"own_accounts": "on"}}.items():
        with_usdc().send(TYPED | {"name": name, "named": []} | changed).store()
    assert {each.name: each.parameters.get("recipients") for each in Rule.objects.all()} == {"any": None, "own": []}


def test_rule_for_typed_data_alone_needs_no_asset_and_no_recipient() -> None:
    assert list(Page().send({"name": "new"}).errors) == ["new_asset", "to"]
    Page().send({"name": "new", "typed_data": "Mail"}).store()
    assert (stored()["assets"], stored()["recipients"], stored()["typed_data"]) == ([], [], [{"type": "Mail"}])


def test_mistake_is_refused_beside_its_field_and_loses_no_input() -> None:
    page = with_usdc()
    fresh = page.values
    for changed, field, text in MISTAKES:
        page.values = fresh
        page.send(TYPED | changed)
        assert (list(page.errors), text in page.errors.get(field, "")) == ([field], True), (changed, page.errors)
        sent = {name: value if isinstance(value, list) else [value] for name, value in (TYPED | changed).items()}
        assert [name for name in sent if page.values[name] != sent[name] and sent[name] != ["1_x"]] == []
        assert page.digest == ""


def test_taken_name_is_refused_and_loses_no_input() -> None:
    rule("operator_approval", "Payouts")
    page = with_usdc().send(TYPED).store()
    assert list(page.errors) == ["name"]
    assert page.send({"name": "free"}).store().answer.status_code == 302


def test_adding_and_removing_an_asset_keeps_the_other_input_and_stores_nothing() -> None:
    page = with_usdc().send(TYPED).store({"new_asset": "1"})
    assert (page.values["assets"], page.errors, page.values["no_max_amount_1"]) == ([KEY, "1"], {}, [])
    page.send({"remove": "1"})
    assert (page.values["assets"], page.values[ONCE], page.digest) == ([KEY], ["12,500 USDC"], "")
    assert not Rule.objects.exists()


def _move(name: str) -> Callable[[], object]:
    return lambda: NamedAddress.objects.filter(name=name).update(address=OTHER)


# What differs from `TYPED`, what happens after the preview, and what the operator changes then.
CHANGES: dict[str, tuple[Fields, Callable[[], object], Fields]] = {
    "typed name gets another address": ({"named": [], "recipients": "Payroll"}, _move("Payroll"), {}),
    "ticked name gets another address": ({}, _move("Payroll"), {}),
    "token gets another address": ({ONCE: "12,500"}, _move("USDC"), {}),
    "amount is edited": ({}, list, {ONCE: "125,000"}),
}


@pytest.mark.parametrize(("typed", "happen", "edited"), CHANGES.values(), ids=CHANGES)
def test_change_after_the_preview_needs_a_new_one(typed: Fields, happen: Callable[[], object], edited: Fields) -> None:
    page = with_usdc().send(TYPED | typed)
    happen()
    shown = visible(page.store(edited).answer, "form")
    assert ("has changed since the preview" in shown, Rule.objects.count()) == (True, 0)
    page.store()
    assert (stored()["assets"][0]["contract"], stored()["recipients"]) == (
        USDC,
        [OTHER if "named" in typed else PAYROLL],
    )


def test_token_whose_decimals_have_changed_is_refused() -> None:
    page = with_usdc().send(TYPED)
    NamedAddress.objects.filter(name="USDC").update(decimals=18)
    assert "now gives this token 18 decimals" in page.store().errors[ONCE]


def test_name_of_two_addresses_is_refused() -> None:
    NamedAddress.objects.create(name="payroll", address=OTHER, chain="1")
    assert "different addresses" in with_usdc().send(TYPED | {"recipients": "Payroll"}).errors["recipients"]


def test_form_takes_a_limited_number_of_assets() -> None:
    page = Page().send({"assets": list(range(1, MAX_ASSETS + 1)), "new_asset": KEY})
    assert f"at most {MAX_ASSETS} assets" in page.errors["new_asset"]


def test_large_address_book_costs_no_more_queries() -> None:
    page = with_usdc()
    with CaptureQueriesContext(connection) as few:
        page.send(TYPED | {"recipients": "Payroll"})
    most = len(few)
    NamedAddress.objects.bulk_create(NamedAddress(name=f"A{each}", address=f"0x{each:040}") for each in range(1, 60))
    with CaptureQueriesContext(connection) as many:
        page.send({"recipients": "\n".join(f"A{each}" for each in range(1, 60))})
    assert (len(many), page.answer.content.count(b'name="named"')) == (most, OFFERED + 1)
    assert f"Only the first {OFFERED} are listed" in page.answer.text
    assert b"these 60 addresses: <ul>" in page.answer.content  # a preview folds no address away
    page.store()
    assert len(stored()["recipients"]) == 60
