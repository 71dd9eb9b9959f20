"""Tests of what the console, /decisions and webhooks show of Bitcoin's and Solana's payments."""

from typing import Any

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from audit.models import Decision, Refusal
from keys.address_book.services import address_add
from keys.calls import operations
from keys.chains.bitcoin import bitcoin_wallet
from keys.chains.solana import solana_address
from keys.models import KeyShare, Operation, WebhookEndpoint
from keys.policies.check import policy_check
from keys.signing.start import check_request, signed_data
from tests.api import Api
from tests.audit.console import client_of
from tests.console.factories import SEALED, share
from tests.console.pages import page_of, url, visible
from tests.console.payments import signed_lately
from tests.keys.policed import bind, rule
from tests.keys.session_runs import signing_session
from tests.reshare.test_webhook_events import sent_data
from tests.transactions.bitcoin import samples as btc
from tests.transactions.solana import samples as sol
from vertex.errors import ApiError

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
Fields = dict[str, Any]
SOL = sol.transfer(sol.BOB, 1_500_000_000)
BTC_PAID = f"0.5 BTC to Payroll ({btc.BOB}) on Bitcoin, fee 0.0001 BTC"
SOL_PAID = f"1.5 SOL to Payroll ({sol.BOB}) on Solana, fee at most 0.000005 SOL"


@pytest.fixture
def keys(alice: Api) -> dict[str, KeyShare]:
    """Return a key of each scheme whose signatures an operator must approve. Name two recipients."""
    assert alice.user is not None
    by_hand, found = rule("operator_approval", actions=["sign"]), {}
    stored = {"state": "active", "sealed_share": SEALED, "data_key": "1" * 32, "chain_code": btc.CHAIN_CODE}
    for number, scheme in enumerate(("ecdsa", "bip340", "ed25519")):
        public_key = sol.raw(sol.SIGNER) if scheme == "ed25519" else btc.wallet().public_key
        key = share(alice.user, name=f"Hot {scheme}", gid=bytes([number]) * 32, public_key=public_key, **stored)
        KeyShare.objects.filter(id=key.id).update(scheme=scheme)
        found[scheme] = key
    bind(found["ecdsa"], by_hand)
    KeyShare.objects.update(policy=found["ecdsa"].policy)
    for address in (btc.BOB, sol.BOB):
        address_add(name="Payroll", address=address, actor="operator:olga")
    return {scheme: KeyShare.objects.get(id=key.id) for scheme, key in found.items()}


def held(key: KeyShare, fields: Fields) -> Decision:
    with pytest.raises(ApiError) as refused:
        policy_check(share=key, action="sign", fields=fields)
    return Decision.objects.get(id=refused.value.decision_id)


def payment(key: KeyShare) -> tuple[Fields, str]:
    """Return the request that pays the named recipient, and the words for it."""
    if key.scheme == "ed25519":
        return {"msg": sol.message(SOL)}, SOL_PAID
    return {"psbt": btc.text(btc.psbt(bitcoin_wallet(key), [(btc.BOB, 50_000_000)], fee=10_000))}, BTC_PAID


def page(decision: Decision) -> Any:
    return client_of("approver").get(page_of(decision), follow=True)


def test_payment_is_in_words_on_every_page(keys: dict[str, KeyShare]) -> None:
    client = client_of("approver")
    for key in keys.values():
        fields, words = payment(key)
        Refusal.objects.all().delete()  # so that the next refusal is an event too
        decision = held(key, fields)
        answer = page(decision)
        assert visible(answer, "h1") == f"The API user alice asks to pay {words}, with the key “{key.name}”."
        assert [text for text in ("can't read", "wei", "cHNidP") if text in visible(answer)] == []
        exact = ["1,500,000,000 lamports", "Highest fee"] if "msg" in fields else ["Fee 0.0001 BTC (10,000 satoshi)"]
        assert [text for text in exact if text not in visible(answer)] == []
        assert f"The request: pay {words}" in visible(client.get("/console/audit/event/", {"q": str(key.id)}))

        with pytest.raises(ApiError):
            check_request(share=key, fields=fields)
        assert f"waiting Pay {words}" in signed_lately(key)
    found = visible(client.get("/console/audit/decision/", {"q": sol.BOB}))
    assert (SOL_PAID in found, BTC_PAID in found) == (True, False)


def test_list_sums_up_100_recipients_and_the_page_shows_each(keys: dict[str, KeyShare]) -> None:
    recipients = [(btc.address(b"\0\x14" + bytes([number]) * 20), 10**8 * number) for number in range(1, 101)]
    draft = btc.draft(bitcoin_wallet(keys["ecdsa"]), recipients)
    shown = visible(page(held(keys["ecdsa"], {"psbt": btc.text(draft.encode())})))
    lines = [f"{number} of 100 Pay {number} BTC to {to}" for number, (to, _) in enumerate(recipients, 1)]
    assert [line for line in (*lines, f"Transaction id {draft.txid}") if line not in shown] == []
    for path in ("/console/", "/console/audit/decision/", "/console/audit/event/"):
        listed = visible(client_of("approver").get(path))
        assert "pay 5,050 BTC in all to 100 recipients on Bitcoin" in listed
        assert recipients[0][0] not in listed


def test_page_shows_the_whole_memo_as_text_and_that_a_nonce_never_expires(keys: dict[str, KeyShare]) -> None:
    memo = "<script>" + "word " * 40 + "end"
    answer = page(held(keys["ed25519"], {"msg": sol.message(sol.advance_nonce(), SOL, sol.memo(memo))}))
    texts = [f"The requester's memo {memo}", "The transaction never expires", "Expires never"]
    assert [text for text in texts if text not in visible(answer)] == []
    assert "<script>" not in answer.content.decode().partition("<main")[2]


def test_page_of_another_ed25519_message_has_its_text_or_why_it_is_unread(keys: dict[str, KeyShare]) -> None:
    for message, text in (
        (b"Sign in", "The requester's text Sign in"),
        (sol.message(SOL, table=[sol.BOB]), "lookup table"),
    ):
        shown = visible(page(held(keys["ed25519"], {"msg": message})))
        assert (text in shown, message.hex() in shown) == (True, True)


def test_only_a_derived_solana_account_is_named_as_the_sender(keys: dict[str, KeyShare]) -> None:
    key = keys["ed25519"]
    derived = solana_address(sol.raw(sol.SIGNER), btc.CHAIN_CODE, (1,))
    message = sol.message(sol.transfer(sol.BOB, 10**9, source=derived), payer=derived)
    assert f"From the derived account {derived}" in visible(page(held(key, {"msg": message, "derivation_path": (1,)})))
    Refusal.objects.all().delete()  # so that the next refusal is an event too
    held(key, payment(key)[0])
    log = visible(client_of("viewer").get("/console/audit/event/"))
    assert f"The request: from the derived account {derived}, pay 1 SOL" in log
    assert f"The request: pay {SOL_PAID}" in log


def test_page_of_a_key_has_what_a_wallet_needs(keys: dict[str, KeyShare]) -> None:
    client = client_of("viewer")
    pages = {scheme: visible(client.get(url(KeyShare, "change", key.pk))) for scheme, key in keys.items()}
    for scheme, wallet in (("ecdsa", btc.wallet()), ("bip340", btc.wallet(taproot=True))):
        texts = [f"First address {wallet.address((0, 0))}", f"key {wallet.xpub}", *wallet.descriptors]
        assert [text for text in texts if text not in pages[scheme]] == []
    assert (f"Electrum {btc.wallet().zpub}" in pages["ecdsa"], "Electrum" in pages["bip340"]) == (True, False)
    assert (f"Solana address {sol.SIGNER}" in pages["ed25519"], "Bitcoin" in pages["ed25519"]) == (True, False)
    found = visible(client.get(url(KeyShare), {"q": sol.SIGNER}))
    assert ("Hot ed25519" in found, "Hot ecdsa" in found) == (True, False)


def test_page_of_a_key_shows_daily_limits_in_each_coin(keys: dict[str, KeyShare]) -> None:
    key = keys["ecdsa"]
    assert key.policy is not None
    assets = [{"chain": chain, "max_fee": "1", "max_per_day": str(10**9)} for chain in ("bitcoin", "solana")]
    key.policy.rules.add(rule("transfers", assets=assets))
    for scheme, text in (
        ("ecdsa", "on Bitcoin 10 BTC 0 BTC 10 BTC 15 BTC in all"),
        ("ed25519", "on Solana 1 SOL 0 SOL 1 SOL 1.5 SOL in all"),
    ):
        assert text in visible(client_of("viewer").get(url(KeyShare, "change", keys[scheme].pk)))


def test_decisions_and_webhooks_have_effects_and_name_recipients_only_for_operators(
    keys: dict[str, KeyShare], admin: Api, alice: Api, settings: Any
) -> None:
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.example"]
    hooks = [WebhookEndpoint.objects.create(user=user, url="https://hooks.example/") for user in (None, alice.user)]
    decisions = [held(key, payment(key)[0]) for key in (keys["bip340"], keys["ed25519"])]
    effects = [
        [{"kind": "transfer", "chain": chain, "amount": paid, "to": to}, {"kind": "fee", "chain": chain, "amount": fee}]
        for chain, paid, to, fee in (
            ("bitcoin", "50000000", btc.BOB, "10000"),
            ("solana", "1500000000", sol.BOB, "5000"),
        )
    ]
    named = [f"Pay {BTC_PAID}", f"Pay {SOL_PAID}"]
    unnamed = [each.replace("Payroll (", "").replace(")", "") for each in named]
    for caller, hook, sentences in zip((admin, alice), hooks, (named, unnamed), strict=True):
        listed = caller.call("GET /decisions").json()["results"]
        for answers in (listed, sent_data(hook, "decision.proposed")):
            assert [(each["effects"], each["sentence"]) for each in answers] == list(
                zip(effects, sentences, strict=True)
            )
        assert caller.call(f"GET /decisions/{decisions[0].id}").json() == listed[0]


def test_webhook_of_a_solana_signature_has_its_effects(keys: dict[str, KeyShare], settings: Any) -> None:
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.example"]
    key, hook = keys["ed25519"], WebhookEndpoint.objects.create(url="https://hooks.example/")
    operation = Operation.objects.create(user=key.user, caller="x", action="ed25519.sign", deadline=timezone.now())
    with transaction.atomic():
        signing_session(key, operation=operation, params=signed_data(key, payment(key)[0]))
        operations.finish(operation_id=operation.id, result={})
    assert [data["sentence"] for data in sent_data(hook, "operation.finished")] == [f"Pay {SOL_PAID}"]


def test_queries_for_token_accounts_do_not_grow_with_the_decisions(keys: dict[str, KeyShare], admin: Api) -> None:
    counts = []
    for owners in ((sol.BOB,), (sol.ALICE, sol.NONCE)):
        for owner in owners:
            held(keys["ed25519"], {"msg": sol.message(sol.token_transfer(owner, 1))})
        with CaptureQueriesContext(connection) as queries:
            listed = admin.call("GET /decisions").json()["results"]
        counts.append(len(queries))
    assert counts[0] == counts[1]
    assert [f"of Payroll ({sol.BOB})" in each["sentence"] for each in listed] == [True, False, False]
