"""Tests of what an approver reads about a payment, and of values that must be shown whole."""

import hashlib
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Refusal
from keys.chains.ethereum import ethereum_address
from keys.models import FinishedCatchUp, KeyShare, ProtocolSession
from keys.policies.check import policy_check
from keys.signing.handler import SignHandler
from keys.signing.start import check_request, signed_data
from tests.audit.console import client_of
from tests.console.pages import page_of, url, visible
from tests.console.payments import PAY, SHOWN, TO, TRANSFER, held, key, signed_lately
from tests.keys.address_book.messages import (
    GENERATOR,
    PAID,
    SENDER,
    USDC,
    fill_book,
    list_token,
    signing,
    token_call,
    typed,
)
from tests.keys.policed import rule
from tests.transactions.ethereum_encoding import dynamic, legacy, rlp
from transactions.ethereum import keccak256, text_message
from vertex.errors import ApiError
from wallets.history.from_log import read_log
from wallets.history.notes import note_versions
from wallets.models import Account, Payment

__all__ = ["key"]
pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
TOKEN = "0x" + "35" * 20
FEE = "on Ethereum, fee at most 0.000042 ETH"

# A transaction, the words for it, and other texts of its page.
PAYMENTS = [
    (dynamic(**PAY), f"pay 0.3 ETH to {SHOWN} {FEE}", ["Chain Ethereum (chain 1)", "Data none", "Nonce 7"]),
    (
        dynamic(**PAY, chain=137),
        f"pay 0.3 POL to {SHOWN} on Polygon, fee at most 0.000042 POL",
        ["Highest fee 0.000042 POL"],
    ),
    (
        dynamic(**PAY, chain=777),
        f"pay 0.3 × 10¹⁸ wei to {SHOWN} on chain 777, fee at most 0.000042 × 10¹⁸ wei",
        ["300,000,000,000,000,000 wei"],
    ),
    (
        legacy(**PAY, price=0),
        f"pay 0.3 × 10¹⁸ wei to {SHOWN} on any chain, fee at most 0 × 10¹⁸ wei",
        ["specify a chain"],
    ),
    (b"\1" + rlp([1, 9, 2 * 10**9, 21_000, TO, 10**18, b"", []]), f"pay 1 ETH to {SHOWN} {FEE}", ["Nonce 9"]),
    (
        dynamic(value=0, data=TRANSFER),
        f"pay 1,500,000 smallest units of the token {TOKEN} to {SHOWN} {FEE} "
        "(no rule lists the token, so it may not be an ERC-20)",
        [f"Data 0x{TRANSFER.hex()}"],
    ),
]


def test_payment_is_the_heading_of_its_page_and_of_its_line_in_lists(key: KeyShare) -> None:
    client = client_of("approver")
    for message, heading, texts in PAYMENTS:
        answer = client.get(page_of(held(key, message)), follow=True)
        assert visible(answer, "h1") == f"The API user treasury asks to {heading}, with the key “Hot wallet”."
        page = visible(answer)
        assert [text for text in (*texts, message.hex()) if text not in page] == []
        assert ("ETH" in page) == ("ETH" in heading)
    assert "Waiting for an approver, such as approver." in visible(client_of("operator").get("/console/"))
    for path in ("/console/", "/console/audit/decision/"):
        page = visible(client.get(path))
        assert [heading for _, heading, _ in PAYMENTS if heading not in page] == []
        assert "not an ERC-20" in page


def test_decision_of_a_release_without_effects_is_shown_in_words(key: KeyShare) -> None:
    decision = held(key, dynamic(**PAY, chain=137))
    del decision.statement["effects"]
    decided = {"state": "used", "decided_by": "admin", "decided_at": decision.created_at}
    Decision.objects.update(statement=decision.statement, **decided)
    assert f"asked to pay 0.3 POL to {SHOWN}" in visible(client_of("viewer").get(page_of(decision)), "h1")


def test_approver_sees_exact_units_and_the_origin_of_a_name(key: KeyShare) -> None:
    list_token(key)
    fill_book(age=timedelta(days=6))
    client, decision = client_of("approver"), held(key, token_call())
    page = visible(client.get(page_of(decision), follow=True))
    texts = [f"pay {PAID}", "12,500 USDC (12,500,000,000 smallest units)", f"olga gave {SHOWN} the name Payroll on 20"]
    warnings = [f"The name Payroll of {SHOWN} is new", f"The name USDC of {USDC} is new"]
    assert [text for text in (*texts, *warnings) if text not in page] == []


def test_page_of_a_payment_shows_its_highest_fee_and_neither_nonce_nor_message(key: KeyShare) -> None:
    decision = held(key, dynamic(**PAY), payment={"id": str(uuid4()), "max_fee": str(10**16)})
    page = visible(client_of("approver").get(page_of(decision), follow=True))
    assert "fee at most 0.01 ETH" in page
    assert "sends the same request again" in page
    assert [text for text in ("0.000042", "Nonce", dynamic(**PAY).hex()) if text in page] == []


def test_approver_sees_the_address_of_a_derived_account(key: KeyShare) -> None:
    key.chain_code = bytes(32)
    key.save()
    page = visible(client_of("approver").get(page_of(held(key, dynamic(**PAY), derivation_path=(1,))), follow=True))
    assert f"From the derived account {ethereum_address(GENERATOR, bytes(32), (1,))}" in page


def test_texts_of_the_caller_are_marked_escaped_and_shown_whole(key: KeyShare) -> None:
    client, text = client_of("approver"), "<script>" + "word " * 40 + "end"
    for fields, whole in (
        (signing(text_message(text.encode())), f"The requester's text {text}"),
        (typed("Order", [("note", "string", text)], name="<script>"), f'"note": "{text}" }}, "types": {{'),
    ):
        answer = client.get(page_of(held(key, **fields)), follow=True)
        assert whole in visible(answer)
        assert r'"\u{3c}script\u{3e}' in visible(answer, "h1")
        assert "<script>" not in answer.content.decode().partition("<main")[2]


def test_approver_is_told_why_a_message_is_unreadable(key: KeyShare) -> None:
    page = visible(client_of("approver").get(page_of(held(key, dynamic()[:-1])), follow=True))
    assert "can't read what" in page


def test_other_message_is_shown_whole_and_not_as_a_payment(key: KeyShare) -> None:
    answer = client_of("approver").get(page_of(held(key, dynamic(**PAY), "sha256")), follow=True)
    assert visible(answer, "h1") == "The API user treasury asks to sign a message with the key “Hot wallet”."
    assert dynamic(**PAY).hex() in visible(answer)


def test_no_fact_of_a_decision_is_shortened() -> None:
    recipients, target = [hashlib.sha256(bytes([n])).hexdigest()[:40] for n in range(3)], "04" + "ab" * 300
    statement = {
        "policies": [{"rules": [{"parameters": {"recipients": recipients}}, {"parameters": {}}]}],
        "request": {"target": target, "items": [{"msg": "cd" * 500}, "ef" * 40]},
    }
    decided = {"state": "taken", "decided_by": "admin", "decided_at": "2030-01-01T00:00Z", "statement_hash": bytes(32)}
    decision = Decision.objects.create(kind="export", subject="s", asked_by="admin", statement=statement, **decided)
    page = visible(client_of("viewer").get(page_of(decision)))
    assert [text for text in (*recipients, target, "cd" * 500, "ef" * 40) if text not in page] == []
    assert "rules 2: parameters none" in page
    assert "…" not in page


def test_only_the_page_of_an_ecdsa_key_shows_an_ethereum_address(key: KeyShare) -> None:
    client, page = client_of("viewer"), url(KeyShare, "change", key.pk)
    assert f"Ethereum address {SENDER}" in visible(client.get(page))
    KeyShare.objects.update(scheme="bip340")
    assert "Ethereum address" not in visible(client.get(page))


def record_signature(key: KeyShare, fields: dict[str, Any], sender: str = SENDER) -> None:
    """Record the events of a signature that the peer bank has asked for, and list it."""
    item = signed_data(key, fields)
    data = {"session": str(uuid4()), "digest": item["digest"]}
    released = data | {"effects": item["effects"], "sender": sender}
    with transaction.atomic():
        audit.record(action="sign.requested", actor="peer:bank", subject=str(key.id), data=data)
        audit.record(action="sign.released", actor="system", subject=str(key.id), data=released)
        audit.record(action="sign.done", actor="system", subject=str(key.id), data=data)
    FinishedCatchUp.objects.all().delete()  # only that job lists a payment that has just these events
    read_log()


def test_page_of_a_key_shows_its_payments_and_other_signatures_once(key: KeyShare) -> None:
    list_token(key)
    for message in (dynamic(**PAY), token_call(), text_message(b"hello")):
        record_signature(key, signing(message))
    fill_book()
    texts = [f"Pay 0.3 ETH to Payroll ({SHOWN}) {FEE} asked by the peer bank", f"Pay {PAID}", "Sign a text"]
    assert list(map(signed_lately(key).count, texts)) == [1, 1, 1]
    assert f"The request: pay {PAID}" in visible(client_of("viewer").get("/console/audit/event/"))


def derived(key: KeyShare, *path: int) -> str:
    key.chain_code = bytes(32)
    key.save()
    return ethereum_address(GENERATOR, bytes(32), path)


def test_only_a_derived_account_is_named_as_the_sender(key: KeyShare) -> None:
    message, first, second = dynamic(**PAY), derived(key, 1), derived(key, 2)
    for sender in (SENDER, first, second):
        record_signature(key, signing(message), sender)
    for page in (signed_lately(key), visible(client_of("viewer").get("/console/audit/event/"))):
        assert [page.count(f"rom the derived account {each}, pay 0.3 ETH") for each in (first, second)] == [1, 1]
        assert (page.count("ay 0.3 ETH"), SENDER in page) == (3, False)


def test_failed_batch_shows_each_of_its_payments(key: KeyShare) -> None:
    key.policy = None
    items = [check_request(share=key, fields=signing(dynamic(**PAY, nonce=nonce))).params for nonce in range(3)]
    session = ProtocolSession(kind="sign", share=key, params={"items": items})
    SignHandler().fail_calls(session, ApiError("executor_result", "nobody came"))
    assert signed_lately(key).count(f"failed Pay 0.3 ETH to {SHOWN} {FEE} asked by treasury · nobody came") == 3


def test_page_of_a_key_shows_hash_nonce_and_state_of_a_wallets_payments(key: KeyShare) -> None:
    now = "2030-01-01T00:00Z"
    states: dict[str, dict[str, Any]] = {
        "pending": {},
        "stuck": {"refusal": "underpriced"},
        "blocked": {},
        "cancelled (not final)": {"used_at": now, "outcome": "cancelled", "mined_hash": "0xcd"},
        "paid": {"used_at": now, "outcome": "paid", "is_final": True, "mined_hash": "0xfast"},
        "of another account": {"sender": SHOWN},
    }
    for nonce, (state, fields) in enumerate(states.items()):
        message = dynamic(**PAY, nonce=nonce)
        record_signature(key, signing(message))
        stored = {"chain": 1, "sender": SENDER, "nonce": nonce, "message": message, "signed": state.encode()}
        Payment.objects.create(user=key.user, fingerprint=b"", due_at=now, **stored | fields)
    note_versions(Payment.objects.all())
    page = signed_lately(key)
    hashes = {state: keccak256(state.encode()).hex() for state in states} | {"paid": "fast"}
    paid = f"Pay 0.3 ETH to {SHOWN} {FEE} asked by the peer bank"
    lines = [f"{state} {paid} payment with nonce {nonce}, hash 0x{hashes[state]}" for nonce, state in enumerate(states)]
    assert [line for line in lines if line not in page] == lines[-1:]
    assert page.count("hash") == 5


def test_key_is_found_by_its_ethereum_addresses(key: KeyShare) -> None:
    client, used = client_of("viewer"), derived(key, 1)
    Account.objects.create(user=key.user, address=used, public_key=GENERATOR, path=[1])
    for text, is_found in ((SENDER, True), (SENDER.lower(), True), (used.lower(), True), (SHOWN, False)):
        assert ("Hot wallet" in visible(client.get(url(KeyShare), {"q": text}))) == is_found, text


def test_log_tells_a_call_that_waits_from_a_refused_one(key: KeyShare) -> None:
    client, decision = client_of("viewer"), held(key, dynamic(**PAY))
    page = visible(client.get("/console/audit/event/"))
    assert "“by hand” required approval for a call (sign) by treasury" in page
    assert "“by hand” refused" not in page
    Decision.objects.filter(pk=decision.pk).update(state="rejected", decided_by="admin", decided_at=timezone.now())
    Refusal.objects.all().delete()
    held(key, dynamic(**PAY))
    assert "“by hand” refused" in visible(client.get("/console/audit/event/"))


@pytest.mark.parametrize("state", ["taken", "used", "rejected"])
def test_only_an_open_decision_says_what_an_approval_allows(key: KeyShare, state: str) -> None:
    decision = held(key, dynamic(**PAY), payment={"id": str(uuid4()), "max_fee": str(10**16)})
    assert "perform it once" in visible(client_of("approver").get(page_of(decision), follow=True))
    Decision.objects.filter(pk=decision.pk).update(state=state, decided_by="admin", decided_at=timezone.now())
    page = visible(client_of("approver").get(page_of(decision), follow=True))
    assert "perform it once" not in page


def test_queries_of_pages_with_effects_do_not_grow_with_their_rows(key: KeyShare) -> None:
    list_token(key)
    client, counts = client_of("approver"), []
    pages = (url(KeyShare, "change", key.pk), "/console/audit/event/", "/console/audit/decision/")
    for numbers in ((1,), (2, 3, 4)):
        for number in numbers:
            message = token_call(to=f"0x{number:040x}")
            held(key, message)
            record_signature(key, signing(message))
            Refusal.objects.all().delete()  # so that the next refusal is an event too
        client.get(pages[0])
        with CaptureQueriesContext(connection) as queries:
            assert [client.get(page).status_code for page in pages] == [200] * 3
        counts.append(len(queries))
    assert counts[0] == counts[1]


def test_page_of_a_key_shows_the_lowest_daily_limit_of_each_asset(key: KeyShare) -> None:
    fill_book()
    list_token(key, max_per_day=str(50_000 * 10**6))
    list_token(key, max_per_day=str(10_000 * 10**6), daily_limit_of="policy")
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert (
        f"ETH on Ethereum (chain 1) no limit – – The token USDC ({USDC}) on Ethereum (chain 1) "
        "10,000 USDC 0 USDC 10,000 USDC Other keys with this rule share the same limit. "
        "15,000 USDC in all, if each of the 3 vertices allows 10,000 USDC 20,000 USDC if 1 of them is compromised"
    ) in page


def test_daily_limit_names_the_coin_of_its_chain(key: KeyShare) -> None:
    assert key.policy is not None
    key.policy.rules.add(rule("ethereum", max_value_per_day=str(10**18), chain_ids=[56]))
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert "1.5 BNB in all, if each of the 3 vertices allows 1 BNB" in page


def test_key_and_user_without_names_are_shown_once(key: KeyShare) -> None:
    KeyShare.objects.update(name="")
    key = KeyShare.objects.get(id=key.id)
    key.user.name = str(key.user_id)
    key.user.save()
    with pytest.raises(ApiError):
        policy_check(share=key, action="sign", fields={"key_id": str(key.id), "msg": b"hello", "hash_algo": "sha256"})
    facts = visible(client_of("approver").get(page_of(Decision.objects.get()), follow=True)).partition(" Facts ")[2]
    assert [facts.count(str(each)[:8]) for each in (key.id, key.user_id)] == [1, 1], facts
