"""Tests of the one search, and of the search for a key in each list that shows it."""

from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.models import Permission
from django.test import Client
from django.urls import reverse

from audit.models import Decision, Deletion, Event, Segment
from console.toolkit.lists import search_terms
from keys.accounts.operators import GROUPS
from keys.models import KeyShare, NamedAddress, Operator
from keys.shares import address_index
from keys.shares.wallet_facts import wallet_facts
from reshare.models import BulkDeletion, Move, Reshare
from tests.api import Api
from tests.audit.console import client_of
from tests.console.factories import event_about, share
from tests.console.pages import found, list_of
from tests.console.searched import decision_about, moved_key, named_key
from wallets.key_search import shares_for
from wallets.models import PaymentRecord, PaymentTerm

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]


def hits(client: Client, text: str) -> set[str]:
    answer = client.get(reverse("search"), {"q": text})
    assert answer.status_code == 200
    return {hit.url for section in answer.context["sections"] for hit in section.hits}


def pages(*rows: Any) -> set[str]:
    return {f"{list_of(type(row))}{row.pk}/change/" for row in rows}


def shortened(value: Any) -> str:
    return f"{str(value)[:10]}…{str(value)[-6:]}"


def test_key_finds_its_rows_in_all_lists_however_it_is_pasted() -> None:
    rows, _, client = moved_key("Treasury-EU 1"), moved_key("Payroll"), client_of("viewer")
    key = rows[KeyShare]
    public, addresses = key.public_key.hex(), wallet_facts(key)["addresses"]
    for model, row in rows.items():
        assert found(client, model, "treasury") == {row.pk}, model
    for text in (
        ' "TREASURY-eu" ',
        f"0X{public[:30].upper()}\r\n {public[30:]}",
        addresses["ethereum"][2:],
        addresses["bitcoin"].upper(),
        f"{addresses['ethereum'][:6]}...{addresses['ethereum'][-4:]}",
        *map(shortened, (key.id, public[2:], key.gid.hex())),
    ):
        assert hits(client, text) == pages(*rows.values()), text
    for text in ("", "Cold", f"{public[:10]}…zz", "[(\\ *'%", "vtx1abc…", "------…", "ECDSA key of 9999-12-31 23:59"):
        assert hits(client, text) == set(), text
    assert client.get(reverse("search"), {"q": "x" * 1001}).status_code == 400


def test_company_recipient_and_shortened_ids_find_their_rows() -> None:
    rows, client, address = moved_key("Treasury", "Beta"), client_of("viewer"), "0x" + "aB" * 20
    for model in (Move, Reshare, Decision):
        assert pages(rows[model]) <= hits(client, shortened(rows[model].pk)), model
    asked = decision_about("1", asked_by="peer:Beta", statement={"effects": [{"to": address}]})
    entry = NamedAddress.objects.create(name="Exchange", address=address)
    assert pages(rows[Deletion], asked) < hits(client, "beta")
    assert pages(rows[Deletion]) < hits(client, shortened(rows[Deletion].keygen_id))
    for text in ("exchange", "“Exchange”", address[:12], address[2:].upper(), shortened(address)):
        assert hits(client, text) == pages(entry, asked), text


def test_name_finds_the_calls_of_all_generations_and_a_move_that_brings_the_key() -> None:
    first, move, client = named_key(""), Move.objects.create(), client_of("viewer")
    assert found(client, KeyShare, first.title) == {first.pk}
    second = share(first.user, name="Treasury", state="erased", predecessor=first, generation=2)
    KeyShare.objects.filter(pk=second.pk).update(identity=first.identity)
    call = decision_about("ab" * 32, statement={"key_id": str(first.id)})
    joining = decision_about(move.id, statement={"plan": {"keys": [{"name": "Their treasury"}]}})
    events = {event_about(call.subject), event_about(move.id)}
    for model, rows in {KeyShare: {second.pk}, Move: {move.pk}, Decision: {call.pk, joining.pk}, Event: events}.items():
        assert found(client, model, "Treasury") == rows, model


def test_payment_is_found_by_key_recipient_hash_and_company_but_not_without_a_group() -> None:
    key, client, digest, to, base58 = named_key("Treasury"), client_of("viewer"), "cd" * 32, "ab" * 20, "5Kz" * 29
    ids = {"user_id": key.user_id, "key_id": key.identity_id, "share_id": key.id, "transaction_hash": digest}
    record = PaymentRecord.objects.create(time=key.created_at, caller="peer:beta", outcome="signed", **ids)
    for term in (digest, to, base58, *["ab" * 19 + "00"] * 30):
        PaymentTerm.objects.create(record=record, text=term, time=record.time)
    NamedAddress.objects.create(name="Exchange", address=f"0x{to}")
    for text in ("treasury", f"0x{digest.upper()}", "exchange", "Beta", *map(shortened, (to, f"0x{digest}", base58))):
        answer = client.get(reverse("search"), {"q": text})
        [section] = (each for each in answer.context["sections"] if each.title.startswith("Payments"))
        assert digest in answer.content.decode(), text
        assert [line.record for line in client.get(section.url).context["lines"]] == [record], text
    assert len(client.get(reverse("payments"), {"q": shortened(digest)}).context["lines"]) == 1
    assert hits(client, "Payroll") == set()
    Operator.objects.get(username="viewer").groups.clear()
    assert hits(client, digest) == set()


def test_sweep_stores_all_addresses_and_again_for_another_network(monkeypatch: Any, settings: Any) -> None:
    keys = [named_key("") for _ in range(3)]
    monkeypatch.setattr(address_index, "BATCH", 2)
    monkeypatch.setattr(address_index, "COMPUTED", 1)
    assert not address_index.store_addresses(), "an open transaction may still add an earlier share"
    KeyShare.objects.update(activated_at=keys[0].created_at - timedelta(hours=1))
    for network in (settings.VERTEX_BITCOIN_NETWORK, "regtest"):
        settings.VERTEX_BITCOIN_NETWORK = network
        assert [address_index.store_addresses() for _ in range(2)] == [True, False]
        for key in keys:
            for address in wallet_facts(key)["addresses"].values():
                assert KeyShare.objects.get(shares_for(address)) == key


def test_search_that_leaves_keys_out_says_so_and_is_not_exported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search_terms, "MOST_KEYS", 1)
    keys, client = {named_key(f"Wallet {n}").pk for n in range(3)}, client_of("viewer")
    assert found(client, KeyShare, "wallet") == keys
    for url, status in ((reverse("search"), 200), (list_of(Deletion), 200), (f"{list_of(Deletion)}csv/", 400)):
        answer = client.get(url, {"q": "wallet"})
        assert (answer.status_code, b"only the newest are searched" in answer.content) == (status, True)


def test_word_of_most_keys_is_found_without_the_index(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("wallets.key_search._SAMPLE", 4)
    common, rare = {named_key(f"Wallet {n}") for n in range(3)}, {named_key("Treasury")}
    for word, keys, is_hidden in (("wall", common, True), ("treas", rare, False)):
        rows = KeyShare.objects.filter(shares_for(word))
        assert (set(rows), "CASE" in str(rows.query)) == (keys, is_hidden)


def test_each_role_finds_only_what_its_lists_show() -> None:
    rows = moved_key("Treasury")
    assert Client().get(reverse("search"), {"q": "Treasury"}).status_code == 302
    for group in GROUPS:
        assert hits(client_of(group), "Treasury") == pages(*rows.values()), group
    client, viewer = client_of("viewer"), Operator.objects.get(username="viewer")
    viewer.groups.clear()
    assert hits(client, "Treasury") == set()
    viewer.user_permissions.add(Permission.objects.get(codename="view_move"))
    assert hits(client, "Treasury") == pages(rows[Move])


def test_markup_in_a_name_or_a_search_stays_text() -> None:
    name = '"><img src=x>\nTreasury'
    rows, client = moved_key(name), client_of("viewer")
    assert hits(client, name) == pages(*rows.values())
    page = client.get(reverse("search"), {"q": name}).content.decode()
    assert "<img src=x" not in page
    assert page.count("&lt;img src=x&gt;") > len(rows)


def test_number_finds_only_earlier_events() -> None:
    event = event_about(named_key("Wallet 0").pk)
    assert [event in found(client_of("viewer"), Event, text) for text in ("wallet 0", "0")] == [True, False]


@pytest.mark.parametrize("text", ["CHG-1042", "1042", "genehmigt", "PRÜFUNG", "vendor exit"])
def test_reasons_of_a_move_find_it_and_its_old_shares(text: str) -> None:
    rows, _, client = moved_key("Treasury"), moved_key("Payroll"), client_of("viewer")
    Reshare.objects.filter(pk=rows[Reshare].pk).update(moved=rows[Move].keys.get())
    reasons = {"proposed_reason": "see CHG-1042.", "reason": "Prüfung genehmigt"}
    statement = {"request_reason": {"given_by": "beta", "text": "Exit of the vendor"}}
    decision = decision_about(rows[Move].pk, kind="move", statement=statement, **reasons)
    others = pages(*Event.objects.all()) if text.isdecimal() else set()  # a number is also that of an event
    assert hits(client, text) - others == pages(decision, rows[Move], rows[Reshare], rows[Deletion])


def test_events_of_a_reshare_are_listed_over_rest(admin: Api) -> None:
    rows, _ = moved_key("Treasury"), moved_key("Payroll")
    numbers = [rows[Event].seq, event_about(rows[Deletion].pk)]
    for name in ("rid", "subject"):
        first = admin.call(f"GET /audit/events?{name}={rows[Reshare].attempt}&limit=1").json()
        second = admin.call(f"GET {first['next']}").json()
        assert ([page["results"][0]["seq"] for page in (first, second)], second["next"]) == (numbers, None)
    assert admin.call(f"GET /audit/events?rid={'0' * 64}").json()["results"] == []
    assert admin.call("GET /audit/events?rid=abc").status_code == 400


def test_search_for_an_archived_reshare_says_so_and_is_not_exported() -> None:
    row, client = moved_key("Treasury")[Reshare], client_of("auditor")
    Reshare.objects.update(created_at=row.created_at - timedelta(days=100))
    assert client.get(f"{list_of(Event)}csv/", {"q": row.attempt}).status_code == 200
    Segment.objects.create(first=0, last=0, hash=bytes(32), file="old.jsonl", sha256=bytes(32))
    for url, status in ((list_of(Event), 200), (f"{list_of(Event)}csv/", 400)):
        answer = client.get(url, {"q": row.attempt})
        assert (answer.status_code, "were archived" in answer.text) == (status, True)


def test_bulk_deletion_is_found_from_its_old_shares_and_they_from_its_reason() -> None:
    rows, left_out, client = moved_key("Treasury"), moved_key("Payroll"), client_of("viewer")
    bulk = BulkDeletion.objects.create(change={})
    for deletion, state in ((rows[Deletion], "confirmed"), (left_out[Deletion], "backups")):
        bulk.items.create(deletion=deletion, state=state)
    decision_about(bulk.pk, kind="bulk_deletion", proposed_reason="CHG-7")
    assert found(client, Deletion, "CHG-7") == {rows[Deletion].pk}
    approval = event_about(bulk.pk)
    assert [approval in found(client, Event, key[Reshare].attempt) for key in (rows, left_out)] == [True, False]
