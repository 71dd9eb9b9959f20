"""Tests of the console's searches, filters and forms with text as people type and paste it."""

from datetime import timedelta
from typing import Any
from unicodedata import normalize
from uuid import UUID

import pytest
from django.contrib import admin

from audit import selectors
from audit.models import Decision, Deletion, Event
from console.pages.reshares import ReceiptsForm
from keys.models import ApiUser, KeyShare, Operator, PartyName, Policy, ProtocolSession, Rule, WebhookDelivery
from mpc.identity import encode_keygen_id
from reshare.models import Move, Reshare
from tests.audit.console import client_of
from tests.audit.shown import RID, ready_deletion
from tests.console.factories import event_about, new_delivery, session_of, share
from tests.console.pages import found, list_of, url, visible
from tests.console.test_deletion_page import form

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]


def spellings(value: UUID) -> list[str]:
    return [f" {str(value).upper()}\u00a0\r\n", value.hex, f'\u200b"{value}"']


def test_every_list_finds_an_id_in_each_spelling() -> None:
    user = ApiUser.objects.create(name="Treasury")
    key, room = share(user, state="erased"), UUID(int=0xABC << 100)
    session = session_of(key, str(room))
    decision = Decision.objects.create(kind="policy_of_key", subject=str(key.id), statement={}, statement_hash=b"")
    rows = [user, key, session, decision, ready_deletion(), new_delivery(user), Move.objects.create(user=user)]
    rows += [Policy.objects.create(name="p"), Rule.objects.create(name="r", kind="ethereum")]
    cases = [(type(row), row.pk, row.pk) for row in rows]
    cases += [
        (ProtocolSession, room, session.pk),
        (Decision, key.id, decision.pk),
        (Event, key.id, event_about(key.id)),
    ]
    event_about("another")
    client = client_of("viewer")
    for model, value, wanted in cases:
        for text in spellings(value):
            assert found(client, model, text) == {wanted}, (model, text)


def test_selector_of_events_finds_an_id_in_each_spelling() -> None:
    subject, digest = UUID(int=0xABC << 100), "ab" * 32
    first, second, third = event_about(subject), event_about(digest), event_about("CAFE")
    cases = [*((text, first) for text in spellings(subject)), (f"0X{digest.upper()}", second), ("CAFE", third)]
    for text, seq in cases:
        assert [event.seq for event in selectors.events(subject=text, action=" Key.Created")] == [seq], text
    assert selectors.events(subject=" ") == []


def test_pasted_list_of_ids_finds_each() -> None:
    user = ApiUser.objects.create(name="Treasury")
    first, second, _ = (share(user, state="erased", gid=bytes([n]) * 32) for n in range(3))
    for separator in (",", ", ", "\r\n", " "):
        text = f"{first.id}{separator}{second.id.hex.upper()}{separator}"
        assert found(client_of("viewer"), KeyShare, text) == {first.id, second.id}


def test_rid_and_public_key_are_found_in_each_spelling_of_hex() -> None:
    user = ApiUser.objects.create(name="Treasury")
    key = share(user, state="erased", public_key=b"\2" + b"\xab" * 32)
    share(user, state="erased", gid=b"2" * 32)
    session, deletion = session_of(key, "room"), ready_deletion()
    quorums = {"old_threshold": 2, "old_parties": [], "new_threshold": 2, "new_parties": []}
    attempt = {"rid": bytes.fromhex(RID), "gid": b"\xcc" * 32, "k": 0}
    attempt |= {"public_key": key.public_key, "deletions_required": 2, "began_at": key.created_at}
    row = Reshare.objects.create(
        user=user, identity=key.identity, old_share=key, session=session, role="departing", **quorums, **attempt
    )
    events = {event_about(row.pk), event_about(deletion.pk)}
    event_about("another")
    wanted = {Reshare: {row.pk}, Deletion: {deletion.pk}, KeyShare: {key.pk}, ProtocolSession: {session.pk}}
    client = client_of("viewer")
    for model, rows in (wanted | {Event: events}).items():
        for text in (RID, f" 0x{RID.upper()} "):
            assert found(client, model, text) == rows, (model, text)
    assert found(client, KeyShare, "0x02" + "AB" * 32) == {key.pk}


@pytest.mark.parametrize("stored", ["Trésor", normalize("NFD", "TRÉSOR")], ids=["composed", "decomposed"])
def test_names_are_found_in_any_case_and_with_either_form_of_accents(stored: str) -> None:
    user, other = ApiUser.objects.create(name=stored), ApiUser.objects.create(name="Tresor")
    named = share(other, state="erased", name=f"Le {stored} d\u2019été")
    owned = share(user, state="erased", name="Cold", gid=b"2" * 32)
    share(other, state="erased", name="Tresor", gid=b"3" * 32)
    wanted = {
        KeyShare: {named.pk, owned.pk},
        ApiUser: {user.pk},
        Policy: {Policy.objects.create(name=stored).pk},
        Operator: {Operator.objects.create(username=stored).pk},
        Event: {event_about("vertex", f"operator:{stored}")} if stored.isalnum() else set(),
    }
    client = client_of("viewer")
    for model, rows in wanted.items():
        for text in ("TRÉSOR ", normalize("NFD", "trésor")):
            assert found(client, model, text) == rows, (model, text)
    assert found(client, KeyShare, "ÉTÉ trés") == {named.pk}


def test_no_list_fails_on_a_strange_search_or_shows_all_rows_for_a_bad_filter() -> None:
    client = client_of("operator")
    for model, page in admin.site._registry.items():
        if not page.search_fields:
            continue
        for text in ("9" * 1000, "é" * 1000, "[(\\ *'\" \U0001f511 ß ²"):
            assert found(client, model, text) == set(), (model, text)
        assert "at most 1000 characters" in client.get(list_of(model), {"q": "x" * 1001}).content.decode()
        assert client.get(list_of(model), {"q": "a\0"}).status_code == 400
    for model, query in (
        (Deletion, {"own__exact": "perhaps"}),
        (KeyShare, {"created_at__gte": "yesterday"}),
        (Policy, {"name__regex": "("}),
        (Operator, {"password__startswith": "md5"}),
    ):
        answer = client.get(list_of(model), query)
        assert (answer.status_code, "This list can't be shown" in answer.content.decode()) == (400, True)


def test_event_log_is_filtered_by_time() -> None:
    first, second, third = (Event.objects.get(seq=event_about(number)) for number in range(3))
    at, day = second.time, timedelta(days=1)
    cases = [
        ({"from": at.isoformat()}, [second, third]),
        ({"until": at.replace(tzinfo=None).isoformat()}, [first, second]),
        ({"from": f"{(at + timedelta(hours=2)):%Y-%m-%d %H:%M:%S.%f}+02:00", "until": ""}, [second, third]),
        ({"from": f" {first.time:%Y-%m-%d} ", "until": f"{third.time:%Y-%m-%d}"}, [first, second, third]),
        ({"until": f"{third.time:%Y-%m-%d %H:%M} utc"}, [first, second, third]),
        ({"from": f"{at + day:%Y-%m-%d}"}, []),
        ({"until": f"{first.time - day:%Y-%m-%d}"}, []),
        ({"from": at.isoformat(), "action": "key.renamed"}, []),
    ]
    client = client_of("viewer")
    for query, events in cases:
        assert found(client, Event, **query) == {event.seq for event in events}, query


def test_bad_time_gets_a_message_and_no_events() -> None:
    event_about("vertex")
    client = client_of("viewer")
    for text in ("yesterday", "01/02/2026", "2026-02-30", "2026-01-01 25:00", "0001-01-01T00:00+05:00", "9" * 5000):
        for name in ("from", "until"):
            assert found(client, Event, **{name: text}) == set()
            assert "is not a valid time" in visible(client.get(list_of(Event), {name: text}))
    assert "is after" in visible(client.get(list_of(Event), {"from": "2026-02-01", "until": "2026-01-01"}))


def test_pasted_id_in_a_decisions_address_leads_to_the_one_page_about_it() -> None:
    user = ApiUser.objects.create(name="Treasury")
    answer = client_of("approver").get(f"/console/audit/decision/about/policy_of_user/{user.id.hex.upper()}/")
    assert answer.get("Location") == f"/console/audit/decision/about/policy_of_user/{user.id}/"


def test_line_break_in_a_reason_counts_as_one_character(settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    deletion, reason = ready_deletion(), "\r\n".join(["x" * 9] * 100)
    client_of("approver").post(f"/console/audit/deletion/{deletion.pk}/change/", form(deletion, reason=reason))
    assert Decision.objects.get().reason == reason.replace("\r", "")


def test_receipts_may_be_pasted_with_commas_quotes_and_prefixes() -> None:
    pasted = ReceiptsForm({"bundle": '\ufeff0xAB01,\r\n\r\n"cd02", 0Xef03 \r\n'})
    assert pasted.is_valid()
    bundle = pasted.cleaned_data["bundle"]
    assert (bundle.preimage, bundle.receipts) == (b"\xab\1", [b"\xcd\2", b"\xef\3"])
    assert "Entry 2 is not hex" in str(ReceiptsForm({"bundle": "ab\nxy"}).errors)
    assert not ReceiptsForm({"bundle": ","}).is_valid()


def test_too_long_name_of_a_party_is_refused_and_not_cut() -> None:
    key = share(ApiUser.objects.create(name="Treasury"), state="erased", parties=["07" * 32, "08" * 32])
    names = {"change": "names", encode_keygen_id(b"\x08" * 32): "x" * 101}
    answer = client_of("operator").post(url(KeyShare, "change", key.pk), names, follow=True)
    assert "at most 100 characters" in answer.content.decode()
    assert not PartyName.objects.exists()


def test_malformed_id_in_a_form_is_no_server_error() -> None:
    client = client_of("operator")
    new_delivery(ApiUser.objects.create(name="Treasury"))
    for model, action in ((WebhookDelivery, "retry"), (Operator, "disable")):
        answer = client.post(list_of(model), {"action": action, "_selected_action": "x\0"})
        assert answer.status_code == 400
    assert client.get("/console/keys/apikey/a%00/change/").status_code in (302, 404)
