"""Tests of the list of payments: which calls share a row, what finds it, and who sees it."""

import csv
from datetime import timedelta
from unittest.mock import Mock
from urllib.parse import urlencode
from uuid import uuid4

import pytest
from django.db import OperationalError, transaction
from django.db.models import F
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from keys import catch_up
from keys.catch_up import Job
from keys.chains.bitcoin import bitcoin_wallet
from keys.effects import effects_for_log
from keys.models import KeyShare, LostPeriod, NamedAddress
from keys.policies.check import Permit
from keys.policies.request import GuardedCall
from keys.signing.start import check_request, signed_data
from keys.signing.steps import SigningStep
from tests.api import error_of
from tests.audit.console import client_of
from tests.console.pages import visible
from tests.keys.address_book.messages import typed
from tests.keys.factories import new_active_key
from tests.keys.policed import bind, rule
from tests.life import vertex
from tests.transactions.bitcoin import samples as btc
from tests.transactions.ethereum_encoding import dynamic
from tests.transactions.solana import samples as sol
from tests.wallets.scene import FRIEND, Scene, scene, signature_of
from transactions.ethereum import Unsigned, keccak256
from transactions.solana.messages import transaction_id
from vertex.errors import ApiError
from wallets.ethereum.requests import signed_bytes
from wallets.history import from_log, old_speed_ups, selectors
from wallets.history.filters import Filters
from wallets.history.merging import locked, merge, merge_notes
from wallets.history.notes import new_note
from wallets.history.upkeep import maintain_history
from wallets.models import PaymentNote, PaymentRecord

__all__ = ["scene", "vertex"]
TO, PAGE = "0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045", "/console/payments/all/"
ONE, TWO = ({"payment": {"id": str(uuid4()), "max_fee": str(10**18)}} for _ in range(2))


@pytest.fixture
def key(alice):
    made = new_active_key(alice)
    KeyShare.objects.update(name="Hot Treasury")
    return made


def fields(payment=None, **changed):
    message = dynamic(**{"to": bytes.fromhex(TO[2:]), "value": 10**18} | changed)
    return {"msg": message, "hash_algo": "keccak256"} | ({"payment": payment} if payment else {})


def step(key, outcome, peer="", asked=None, **changed):
    asked = asked or fields(**changed)
    item = signed_data(key, asked) | {
        "permit": Permit(GuardedCall.from_fields(key, "sign", asked, peer=peer)).to_data()
    }
    SigningStep(key, item, "released" if outcome == "done" else outcome).report()
    if outcome == "done":
        SigningStep(key, item, outcome, signature=signature_of(bytes.fromhex(item["digest"]))).report()


def outcomes():
    return [each.outcome for each in reversed(selectors.page(Filters(), 100))]


def listed(api, **query):
    return api.call(f"GET /payments?{urlencode(query)}").json()["results"]


STEPS = {
    "repeated refusal": ([("refused", {})] * 2, "refused"),
    "another caller's refusal": ([(None, {}), ("refused", {"peer": "bank"})], "waiting refused"),
    "second attempt": ([("failed", {}), ("done", {})], "signed"),
    "repetition": ([("done", {}), ("done", {}), ("released", {}), ("refused", {})], "signed"),
    "failure after the release": ([("released", {}), ("failed", {})], "may_be_signed"),
    "speed-up": ([("done", {}), ("done", {"gas": 30_000})], "signed"),
    "next nonce": ([("done", ONE), ("done", ONE | {"nonce": 8})], "signed signed"),
    "other chain": ([("done", {}), ("done", {"chain": 10})], "signed signed"),
    "other amount": ([("done", {}), ("refused", {"value": 2})], "signed refused"),
    "other data": ([("done", {"data": b"call1"}), ("done", {"data": b"call2"})], "signed signed"),
    "approved with another nonce": ([(None, ONE), ("done", ONE | {"nonce": 8})], "signed"),
    "equal payments wait": ([(None, ONE), (None, TWO), (None, ONE), ("done", TWO | {"nonce": 8})], "waiting signed"),
    "nonce given back": ([("failed", ONE), ("done", TWO), ("done", ONE | {"nonce": 8})], "signed signed"),
}


@pytest.mark.parametrize("at_once", [True, False])
def test_one_payment_is_one_row(key, at_once):
    for name, (steps, expected) in STEPS.items():
        for outcome, changed in steps:
            step(key, outcome, **changed)
            merge_notes(0 if at_once else 1)
        assert outcomes() == expected.split(), name
        with locked():
            PaymentRecord.objects.all().delete()


@pytest.mark.long
def test_each_signer_in_a_room_lists_the_payment_with_its_hash(vertex):
    parties, asked = vertex.keygen("ab", 2), fields()
    operation, _ = vertex.sign(parties, asked["msg"], hash_algo="keccak256")
    sent = keccak256(signed_bytes(Unsigned.decode(asked["msg"]), operation.result))
    vertex.sign(parties)
    assert outcomes() == ["signed"] * 2
    assert {each.share_id for each in selectors.page(Filters(q=sent.hex()), 9)} == {each.key_id for each in parties}


def test_permit_and_sponsored_transaction_have_no_hash(key, alice):
    terms = [(name, "address", TO) for name in ("owner", "spender")]
    terms += [(name, "uint256", "5") for name in ("value", "nonce", "deadline")]
    step(key, "done", asked=typed("Permit", terms, chainId=1, verifyingContract=FRIEND))
    assert [(each["outcome"], each["transaction_hash"]) for each in listed(alice)] == [("signed", None)]
    message = sol.message(sol.transfer(sol.BOB, 1))
    assert [transaction_id(message, each, bytes(64)) for each in (sol.SIGNER, sol.BOB)] == ["1" * 64, ""]


def test_psbt_shares_its_row_with_its_fee_bump_but_not_with_an_equal_payment(key):
    for changed, rows in (({}, 1), ({"fee": 2_000, "change": 19_000}, 1), ({"seed": 1}, 2)):
        step(key, "released", asked={"psbt": btc.text(btc.psbt(bitcoin_wallet(key), inputs=3, **changed))})
        assert len(selectors.page(Filters(q=btc.BOB.upper()), 9)) == rows


def test_fee_bumps_share_a_row_only_while_all_spend_one_coin(key):
    for coins, rows in (("a", 1), ("ab", 1), ("b", 2), ("ab", 2)):
        note = new_note(key, signed_data(key, fields()) | {"digest": coins}, "signed", caller="", sender="")
        note.slots = list(coins)
        with locked():
            merge([(timezone.now(), note)])
        assert len(outcomes()) == rows, coins


@pytest.mark.long
def test_filters_and_searches_find_only_the_users_matching_payments(key, alice, bob, admin):
    step(key, "done")
    step(key, "refused", peer="bank", chain=10, to=bytes.fromhex(FRIEND[2:]))
    both = refused, signed = listed(alice)
    by_id = (TO, TO.lower(), f" {TO[2:]}\n", signed["transaction_hash"].upper(), signed["id"])
    cases = [
        *(({"q": text}, [signed]) for text in by_id),
        *(({name: text}, both) for name in ("q", "key") for text in ("treas", key.id, signed["public_key"])),
        *(({name: "cold"}, []) for name in ("q", "key", "caller")),
        *(({"caller": text}, [signed]) for text in ("Alice", key.user_id, signed["caller"])),
        *(({"caller": text}, [refused]) for text in ("bank", "peer:bank")),
        ({"chain": "Ethereum"}, [signed]),
        ({"chain": 10, "outcome": "refused"}, [refused]),
        ({"q": TO, "outcome": "refused"}, []),
        ({"since": refused["time"]}, [refused]),
        ({"until": signed["time"], "q": signed["sender"]}, [signed]),
        ({"until": refused["time"][:10]}, both),
    ]
    for query, expected in cases:
        assert [listed(each, **query) for each in (alice, admin, bob)] == [expected, expected, []], query
    assert [str(each.id) for each in selectors.page(Filters(q=TO), 5)] == [signed["id"]]
    for name in ("chain", "outcome", "since", "until", "after"):
        answer = alice.call(f"GET /payments?{name}=2026-02-30")
        assert (error_of(answer)[1], answer.json()["err_msg"].partition(":")[0]) == ("bad_request_params", name)


def test_pages_keep_the_filters_and_skip_no_payment_with_an_equal_time(key, alice):
    for nonce in range(4):
        step(key, "done" if nonce else "failed", nonce=nonce)
    PaymentNote.objects.update(time=timezone.now())
    for query in ("", f"&q={TO}"):
        first = alice.call(f"GET /payments?limit=2&outcome=signed{query}").json()
        second = alice.call(f"GET {first['next']}").json()
        assert (first["results"] + second["results"], second["next"]) == (listed(alice, outcome="signed"), None)


@pytest.mark.long
def test_console_shows_a_refused_call_once_and_exports_all_digits(key, operators, client):
    KeyShare.objects.update(name="=<b>x")
    bind(key, rule("hash_algorithms", algorithms=["sha256d"]))
    for asked in [fields(value=2**256 - 1), {"msg": b"no payment", "hash_algo": "sha256"}] * 2:
        with pytest.raises(ApiError):
            check_request(share=key, fields=asked)
    viewer = client_of("viewer")
    lines = viewer.get(f"/console/keys/keyshare/{key.id}/change/").context["signed"]
    assert [each.state for each in lines] == ["refused", "refused"]
    assert visible(viewer.get(PAGE)).count("=<b>x refused") == 1
    [row] = csv.DictReader(viewer.get(f"{PAGE}csv/").getvalue().decode("utf-8-sig").splitlines())
    assert (row["key"], row["recipients"], row["amounts"]) == ("'=<b>x", TO, f"'{2**256 - 1}")
    assert len(viewer.get(f"{PAGE}csv/?outcome=signed").getvalue().splitlines()) == 1
    for query in ("outcom=paid", "chain=1&chain=10", "since=2026-02-01&until=2026-01-01"):
        assert viewer.get(f"{PAGE}csv/?{query}").status_code == 400
    assert [client.get(each).status_code for each in (PAGE, f"{PAGE}csv/")] == [302, 302]


@pytest.mark.parametrize(("state", "outcome"), [("rejected", "refused"), ("expired", "abandoned")])
def test_wait_ends_with_its_decision_and_only_unsigned_rows_are_deleted(key, state, outcome):
    step(key, "released", nonce=1)
    bind(key, rule("operator_approval", actions=["sign"]))
    with pytest.raises(ApiError):
        check_request(share=key, fields=fields())
    maintain_history()
    assert outcomes() == ["may_be_signed", "waiting"]
    decided = {"decided_by": "admin", "decided_at": timezone.now()} if state == "rejected" else {}
    Decision.objects.update(state=state, **decided)
    maintain_history()
    assert outcomes() == ["may_be_signed", outcome]
    PaymentRecord.objects.update(time=F("time") - timedelta(days=31))
    maintain_history()
    assert outcomes() == ["may_be_signed"]


@transaction.atomic
def log(key, item, *actions):
    for action in actions:
        data = {"session": item["digest"], "digest": item["digest"]}
        data |= effects_for_log(key, item, ()) if action == "released" else {}
        audit.record(action=f"sign.{action}", actor="peer:bank", subject=str(key.id), data=data)


def test_payments_of_an_earlier_release_are_listed_once(key, alice, monkeypatch):
    monkeypatch.setattr(from_log, "BATCH", 2)
    old, noted, running = (signed_data(key, fields(nonce=nonce)) for nonce in range(3))
    for item in (old, old, noted):
        log(key, item, "requested", "released", "done")
    step(key, "done", nonce=1)
    log(key, running, "requested", "released")
    assert ([from_log.read_log() for _ in range(2)], outcomes()) == ([True, False], ["signed"] * 2)
    assert not catch_up.is_finished(Job.PAYMENTS)
    log(key, running, "done")
    from_log.read_log()
    assert catch_up.is_finished(Job.PAYMENTS)
    assert [each["caller"][:4] for each in listed(alice, outcome="signed", q=TO)] == ["peer", "user", "peer"]


def test_log_is_read_again_after_an_interruption_but_not_after_its_end(key, monkeypatch):
    first, second = (signed_data(key, fields(nonce=nonce)) for nonce in range(2))
    log(key, first, "requested", "released", "done")
    with monkeypatch.context() as patched:
        patched.setattr(from_log, "merge", Mock(side_effect=OperationalError))
        with pytest.raises(OperationalError):
            maintain_history()
    old_speed_ups.join_old_speed_ups()
    assert not any(map(catch_up.is_finished, (Job.PAYMENTS, Job.SPEED_UPS)))
    maintain_history()
    assert all(map(catch_up.is_finished, (Job.PAYMENTS, Job.SPEED_UPS)))
    log(key, second, "requested", "released", "done")
    monkeypatch.setattr(from_log, "_WINDOW", 1)
    monkeypatch.setattr(old_speed_ups, "locked", Mock(side_effect=AssertionError))
    maintain_history()
    assert (outcomes(), from_log.is_behind()) == (["signed"], False)


def old_version(price, tip=1, **changed):
    """Return the fields of a request for a transaction. The prices are in gwei."""
    prices = {"max_fee_per_gas": round(price * 10**9), "max_priority_fee_per_gas": round(tip * 10**9)}
    usual = {"type": 2, "chain_id": 1, "nonce": 3, "gas": 21_000, "to": bytes.fromhex(TO[2:]), "value": 10**18}
    return {"msg": Unsigned(**usual | {"data": b""} | prices | changed).encode(), "hash_algo": "keccak256"}


TOKENS = {"to": b"\7" * 20, "value": 0, "gas": 61_237, "data": bytes.fromhex(f"a9059cbb{TO[2:]:0>64}{5:064x}")}
# What a peer has signed under 0.2.0, and the position of the last version in each row.
OLD_VERSIONS = {
    "speed-up": ([old_version(21), old_version(42, 2)], [1]),
    "two speed-ups": ([old_version(20.123456789), old_version(23, 1.1), old_version(26, 1.21)], [2]),
    "only the later tip is usual": ([old_version(21, 0.0137), old_version(42, 2)], [1]),
    "gas prices": ([old_version(20.123456789, type=0), old_version(31.987654321, type=0)], [1]),
    "tokens": ([old_version(21, **TOKENS), old_version(42, 2, **TOKENS)], [1]),
    "equal payment between": ([old_version(21), old_version(30, nonce=4), old_version(42, 2)], [2, 1]),
    "dearer second payment": ([old_version(21), old_version(42, 2, nonce=4)], [0, 1]),
    "other amount": ([old_version(21), old_version(42, 2, value=1)], [0, 1]),
    "no proof": ([old_version(21, 1.234567891), old_version(42, 2)], [0, 1]),
}


@pytest.mark.long
@pytest.mark.parametrize(("case", "is_listed"), [*((case, False) for case in OLD_VERSIONS), ("speed-up", True)])
def test_peer_lists_old_versions_once_if_their_digests_prove_one_nonce(key, alice, case, is_listed):
    versions, expected = OLD_VERSIONS[case]
    items = [signed_data(key, each) for each in versions]
    for item in items:
        log(key, item, "requested", "released", "done")
    if is_listed:  # by 0.3.0
        from_log.read_log()
    old_ids = [str(each.id) for each in PaymentRecord.objects.all()]
    for _ in versions:
        maintain_history()
    assert catch_up.is_finished(Job.SPEED_UPS)
    assert [each.digest for each in PaymentRecord.objects.order_by("time")] == [items[x]["digest"] for x in expected]
    assert {len(listed(alice, q=text)) for text in (*old_ids, *(item["digest"] for item in items))} == {1}


@pytest.mark.long
@pytest.mark.parametrize("is_upgraded", [False, True])
@pytest.mark.parametrize(("verb", "expected"), [("speed-up", ["paid"]), ("cancel", ["cancelled", "paid"])])
def test_wallets_payment_gets_its_outcome_from_the_chain(scene, monkeypatch, verb, expected, is_upgraded):
    def sign(request, local_failure):
        SigningStep(scene.key, request.row.item, "released").report()
        log(scene.key, request.row.item, "released", "done")
        return Scene._sign(scene, request, local_failure)

    monkeypatch.setattr(scene, "_sign", sign)
    scene.mines = False
    first = scene.pay()
    scene.order(verb, first)
    scene.mine()
    mined = scene.shown(first)["mined_hash"]
    if is_upgraded:
        PaymentNote.objects.all().delete()
    maintain_history()
    assert outcomes() == expected
    assert listed(scene.api)[0]["transaction_hash"] == mined != first
    assert [each["outcome"] for each in listed(scene.api, q=mined if is_upgraded else first)] == [
        expected[-is_upgraded]
    ]


def test_approved_payment_that_is_signed_as_a_digest_is_not_listed_as_unsigned(key):
    decision, waits = Decision(), ApiError("policy_validation_failed", "waits")
    item = signed_data(key, fields()) | {"permit": Permit(GuardedCall.from_fields(key, "sign", fields())).to_data()}
    waits.decision_id = decision.id
    SigningStep(key, item, None, waits).report()
    assert outcomes() == ["waiting"]
    del item["effects"]
    SigningStep(key, item, "released", approvals=[decision, Decision()]).report()
    assert outcomes() == ["may_be_signed"]


def test_refusals_of_one_caller_are_listed_up_to_a_limit(key, monkeypatch):
    monkeypatch.setattr("wallets.history.notes.REFUSALS_A_DAY", 2)
    for nonce, outcome in enumerate(["refused"] * 3 + ["done"]):
        step(key, outcome, nonce=nonce)
    assert outcomes() == ["refused", "refused", "signed"]


def test_final_payment_stays_paid(key):
    for outcome in ("signed", "paid", "unknown"):
        note = new_note(key, signed_data(key, fields()), outcome, caller="", sender="")
        note.is_final, note.wallet_payment_id = True, uuid4()
        with locked():
            merge([(timezone.now(), note)])
    assert outcomes() == ["paid"]


def test_note_that_fails_holds_back_no_other_and_is_kept(key):
    step(key, "done")
    broken = PaymentNote.objects.create(data={"outcome": 5})
    step(key, "refused", value=2)
    assert (outcomes(), list(PaymentNote.objects.all())) == (["signed", "refused"], [broken])


def test_search_finds_what_a_row_shows(key, alice, admin):
    step(key, "done", peer="bank")
    NamedAddress.objects.create(name="Landlord", address=TO)
    found = [len(listed(admin, q=text)) for text in ("landlord", "Bank", f"{TO[:20]} {TO[20:]}", "tenant")]
    assert found == [1, 1, 1, 0]
    assert [len(listed(alice, q=text)) for text in ("landlord", TO)] == [0, 1]


@pytest.mark.long
def test_list_file_and_api_name_a_lost_period(key, alice, operators):
    def warnings(query=""):
        rows = csv.DictReader(client.get(f"{PAGE}csv/?{query}").getvalue().decode("utf-8-sig").splitlines())
        return [
            "was restored" in visible(client.get(f"{PAGE}?{query}")),
            any(row["outcome"] == "lost_period" and "was restored" in row["reason"] for row in rows),
            "lost_periods" in alice.call(f"GET /payments?{query}").json(),
        ]

    client, long_ago = client_of("viewer"), timezone.now() - timedelta(days=400)
    assert warnings() == [False] * 3
    LostPeriod.objects.create(since=long_ago, until=long_ago, found_at=long_ago + timedelta(days=2), marks=[])
    assert warnings() == warnings(f"since={long_ago + timedelta(days=1):%Y-%m-%d}") == [True] * 3
    assert warnings(f"since={long_ago + timedelta(days=4):%Y-%m-%d}") == [False] * 3


@pytest.mark.long
def test_page_warns_of_a_note_that_has_failed(key, operators):
    client = client_of("viewer")
    assert b"payment_not_listed" not in client.get(PAGE).content
    PaymentNote.objects.create(data={"outcome": 5})
    assert b"payment_not_listed" in client.get(PAGE).content
