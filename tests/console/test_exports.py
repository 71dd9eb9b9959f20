"""Tests of the filters of old shares, decisions and events, and of their CSV files."""

import json
import re
from decimal import Decimal
from itertools import product
from typing import Any

import pytest
from django.db import transaction
from django.test import Client
from django.utils import timezone

from audit.models import Decision, Deletion, Event, Holding
from audit.services import record
from console.toolkit.lists.admins import FirstRows
from console.toolkit.lists.csv_cells import Amount, cell
from console.toolkit.lists.csv_export import in_chunks
from keys.accounts.operators import GROUPS
from keys.models import Operator
from tests.api import Api, error_of
from tests.audit.console import client_of
from tests.console.pages import found, list_of
from tests.console.searched import decision_about, exported, moved_key

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
MODELS = (Deletion, Decision, Event)
NAMES_LIKE_VALUES = (
    *("0043", "1e5", "1E-5", "3/4", "TRUE", "wahr", "1,5", ".5", "1 000", "5%", "$5", "5 €", "(5)", "5-", "٤٣", "#N/A"),
    *("12:30", "3 PM", "2026-01-31", "2026-01-31T14:05:09", "Jan 5", "MARCH1", "5. März", "EUR 5"),
)


def test_spreadsheet_neither_computes_nor_rounds_a_cell() -> None:
    for value in (
        "=1+1",
        "+1",
        "-1",
        "@a",
        " =1",
        "\tx",
        "\rx",
        "\uff1d1",
        "'a",
        2**256,
        "1.000000000000000001",
        *NAMES_LIKE_VALUES,
    ):
        assert cell(value) == f"'{value}"
    cases = {None: "", 12: "12", "a-b\nc": "a-b\nc", "a;=1\n=2": "a;'=1\n'=2", b"\xab": "ab"}
    assert {value: cell(value) for value in cases} == cases


def test_other_names_and_ids_get_no_apostrophe() -> None:
    texts = ["Treasury 2", "May", "e1", "Marketing 1", "0x12", "02ab", "12345678-1234-4123-8123-1234567890e2", ""]
    assert list(map(cell, texts)) == texts


def test_manuals_rule_restores_each_text() -> None:
    for text in map("".join, product("';\n=1 a", repeat=4)):
        assert re.sub(r"(^|[;\t\r\n])'", r"\1", str(cell(text))) == text


def test_amount_is_exact_and_has_no_decimal_separator() -> None:
    cases = {(0, 18): "0", (10**20, 18): "100", (1_500_000, 6): "15E-1", (2**256 - 1, 18): f"{2**256 - 1}E-18"}
    for (units, decimals), text in cases.items():
        assert (str(cell(Amount.of(units, decimals))), Decimal(text)) == (text, Decimal(f"{units}E-{decimals}"))


def test_events_data_stays_the_same_json() -> None:
    with transaction.atomic():
        record(action="party.named", actor="admin", subject="0043", data={"name": "a;=1;'b"})
    [row] = exported(client_of("auditor"), Event, action="party.named")
    assert (json.loads(row["data"]), row["subject"]) == ({"name": "a;=1;'b"}, "'0043")
    assert row["time"] == f"{row['time_utc']}Z"


def test_chunks_have_each_row_once_although_times_are_equal() -> None:
    for number in range(7):
        decision_about(number % 3)
    Decision.objects.filter(subject__lt="2").update(created_at=timezone.now())
    for order in (["-created_at"], ["subject", "-created_at"]):
        chunks = list(in_chunks(Decision.objects.order_by(*order), 2))
        assert [len(each) for each in chunks] == [2, 2, 2, 1]
        assert [row for each in chunks for row in each] == list(Decision.objects.order_by(*order, "-pk"))


def test_old_shares_are_filtered_and_exported_by_company_and_state() -> None:
    late: dict[str, Any] = {"state": "complete", "alarms": ["deletions_overdue"]}
    overdue, erased, lost = (moved_key("Cold", company, **late)[Deletion] for company in ("beta", "beta", "gamma"))
    due, used = (moved_key("Hot", "gamma", state=state)[Deletion] for state in ("committed", "voting"))
    Deletion.objects.filter(pk=erased.pk).update(state="erased", erased_at="2026-01-02T03:04:05Z")
    held = {"gid": lost.gid, "origin": lost.gid, "party": lost.party, "since": lost.created_at, "kind": "share"}
    Holding.objects.create(key_id=lost.pk, threshold=2, is_old=True, lost_at=lost.created_at, **held)
    reasons, client = {"overdue": overdue, "lost": lost, "due": due, "in_use": used}, client_of("viewer")
    for query, rows in (
        *(({"remaining": reason}, [row]) for reason, row in reasons.items()),
        ({"company": "beta"}, [erased, overdue]),
        ({"company": "gamma", "q": "hot", "state__exact": "pending"}, [used, due]),
        ({"until": "2020-01-01"}, []),
    ):
        assert found(client, Deletion, **query) == {row.pk for row in rows}, query
        assert [each["id"] for each in exported(client, Deletion, **query)] == [str(row.pk) for row in rows], query
    lines = [(x["key"], x["company"], x["remaining"], x["erased_at"]) for x in exported(client, Deletion, q="beta")]
    assert lines == [("Cold", "beta", "", "2026-01-02T03:04:05Z"), ("Cold", "beta", "overdue", "")]


def test_export_has_all_filtered_rows_with_names_as_text(monkeypatch: pytest.MonkeyPatch) -> None:
    name, client = '=SUM(1), "<b>Treasury</b>"\n&amp;', client_of("auditor")
    moved_key(name)
    moved_key("Payroll")
    decision_about("1", state="void")
    monkeypatch.setattr(FirstRows, "MOST", 1)
    assert [each["key"] for each in exported(client, Deletion, q="treasury")] == [f"'{name}"]
    assert [name in each["decision"] for each in exported(client, Decision, state__exact="expired")] == [False, True]
    assert [name in each["what"] for each in exported(client, Event, **{"from": "2020-01-01"})] == [False, True]
    assert b'href="csv/?kind=move&amp;q=a"' in client.get(list_of(Decision), {"kind": "move", "q": "a"}).content


def test_bad_filter_gets_an_error_in_place_of_a_file() -> None:
    client = client_of("viewer")
    causes = {"from": "not a valid time", "company": "nor one of its peers", "remaining": "overdue", "owner": "unknown"}
    for name, cause in causes.items():
        answer = client.get(f"{list_of(Deletion)}csv/", {name: "x"})
        assert (answer.status_code, cause in answer.content.decode()) == (400, True), name


def test_each_group_exports_its_lists_and_only_auditors_the_event_log() -> None:
    def statuses(client: Client) -> list[int]:
        return [client.get(f"{list_of(model)}csv/").status_code for model in MODELS]

    for group in GROUPS:
        client = client_of(group)
        assert statuses(client) == [200, 200, 200 if group == "auditor" else 403], group
        assert (b"Export CSV" in client.get(list_of(Event)).content) == (group == "auditor")
    Operator.objects.get(username="viewer").groups.clear()
    assert (statuses(client_of("viewer")), statuses(Client())) == ([403] * 3, [302] * 3)


def test_api_filters_decisions_on_each_page_and_only_among_the_callers(alice: Api, bob: Api) -> None:
    assert alice.user is not None
    cases = [("void", "policy_of_key"), ("expired", "policy_of_key"), ("void", "policy_of_user")]
    for number, (state, kind) in enumerate(cases):
        decision_about(number, state=state, kind=kind, user_id=alice.user.id)
    wanted = {"": "012", "state=void": "02", "kind=policy_of_key": "01", "state=void&kind=policy_of_user": "2"}
    for query, subjects in wanted.items():
        path, listed = f"/decisions?limit=1&{query}", ""
        assert bob.call(f"GET {path}").json()["results"] == []
        while path:
            page = alice.call(f"GET {path}").json()
            path, listed = page["next"], listed + "".join(each["subject"] for each in page["results"])
        assert listed == subjects, query
    for query, choice in {"state=open": "proposed", "kind=payment": "move"}.items():
        answer = alice.call(f"GET /decisions?{query}")
        assert (error_of(answer), choice in answer.json()["err_msg"]) == ((400, "bad_request_params"), True)
