"""Tests of what an approver reads about a payment, and of values that must be shown whole."""

import hashlib
from typing import Any

import pytest
from django.db import transaction

from audit import services as audit
from audit.models import Decision
from keys.message_digest import digest_of
from keys.models import ApiUser, KeyShare, Policy, ProtocolSession
from keys.policies.check import policy_check
from keys.services.signing import check_request
from keys.sessions.signing_requests import params_without_messages
from tests.audit.console import client_of
from tests.keys.console.pages import visible
from tests.keys.policies.test_ethereum import dynamic, legacy
from tests.keys.test_console import SEALED, share, url
from vertex.errors import ApiError

pytestmark = pytest.mark.usefixtures("operators")
SHOWN = "0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045"
TO = bytes.fromhex(SHOWN[2:])
TOKEN = "0x" + "35" * 20
PAY: dict[str, Any] = {"to": TO, "value": 3 * 10**17}
TRANSFER = bytes.fromhex("a9059cbb") + TO.rjust(32, b"\0") + (1_500_000).to_bytes(32, "big")
# The public key and the address of the private key 1.
GENERATOR = bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
ADDRESS = "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"

# A transaction, the words for it, and other texts of its page.
PAYMENTS = [
    (dynamic(**PAY), f"send 0.3 ETH to {SHOWN}", ["Chain Ethereum (chain 1)", "Highest fee 0.000042 ETH", "Data none"]),
    (dynamic(to=TO, value=10**24 + 1), f"send 1,000,000.000000000000000001 ETH to {SHOWN}", []),
    (dynamic(**PAY, chain=137), f"send 0.3 POL to {SHOWN} on Polygon (chain 137)", ["Highest fee 0.000042 POL"]),
    (dynamic(**PAY, chain=777), f"send 0.3 × 10¹⁸ wei to {SHOWN} on chain 777", ["300000000000000000 wei"]),
    (legacy(**PAY), f"send 0.3 × 10¹⁸ wei to {SHOWN} on any chain", ["names no chain"]),
    (
        dynamic(value=0, data=TRANSFER),
        f"call {TOKEN} with 0 ETH and 68 bytes of data",
        [f"sends 1500000 of its smallest units to {SHOWN}", f"Data 0x{TRANSFER.hex()}"],
    ),
    (dynamic(**PAY, data=b"\1"), f"call {SHOWN} with 0.3 ETH and 1 byte of data", ["can move tokens"]),
    (dynamic(to=b"", data=b"\x60" * 40), "create a contract with 1 ETH and 40 bytes of code", ["0x" + "60" * 40]),
]


@pytest.fixture
def key() -> KeyShare:
    policy = Policy.objects.create(name="p")
    policy.rules.create(name="by hand", kind="operator_approval", parameters={"actions": ["sign"]})
    user = ApiUser.objects.create(name="treasury")
    stored = {"sealed_share": SEALED, "data_key": "1" * 32, "public_key": GENERATOR}
    return share(user, name="Hot wallet", state="active", policy=policy, **stored)


def held(key: KeyShare, message: bytes, hash_algo: str = "keccak256") -> Decision:
    with pytest.raises(ApiError) as refused:
        policy_check(key=key, action="sign", fields={"msg": message, "hash_algo": hash_algo})
    return Decision.objects.get(id=refused.value.decision_id)


def page_of(decision: Decision) -> str:
    return f"/console/audit/decision/{decision.pk}/change/"


def test_payment_is_the_heading_of_its_page_and_of_its_line_in_lists(key: KeyShare) -> None:
    client = client_of("approver")
    for message, heading, texts in PAYMENTS:
        answer = client.get(page_of(held(key, message)), follow=True)
        assert visible(answer, "h1") == f"The API user treasury asks to {heading}, from the key “Hot wallet”."
        page = visible(answer)
        assert [text for text in (*texts, message.hex()) if text not in page] == []
        assert ("ETH" in page) == ("ETH" in heading)
    assert "Missing: an approver, such as approver." in visible(client_of("operator").get("/console/"))
    for path in ("/console/", "/console/audit/decision/"):
        page = visible(client.get(path))
        assert [heading for _, heading, _ in PAYMENTS if heading not in page] == []
        assert f"sends 1500000 of its smallest units to {SHOWN}" in page


def test_decision_of_a_release_keeps_its_statement_and_is_shown_whole(key: KeyShare) -> None:
    message = dynamic(**PAY, chain=137)
    decision = held(key, message)
    described = {"chain": 137, "to": SHOWN.lower(), "value": "0.3 ETH", "fee_at_most": "0.000042 ETH"}
    statement = {
        "action": "sign",
        "user": "treasury",
        "key_id": str(key.id),
        "public_key": GENERATOR.hex(),
        "rule": "by hand",
        "api_key": "any of this user",
        "transaction": described | {"bytes_of_data": 0},
        "request": {"msg": message.hex(), "hash_algo": "keccak256"},
    }
    assert bytes(decision.statement_hash) == audit.statement_hash(statement)
    Decision.objects.update(state="used", decided_by="admin", decided_at=decision.created_at)
    assert f"asked to send 0.3 POL to {SHOWN}" in visible(client_of("viewer").get(page_of(decision)), "h1")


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
    assert f"Ethereum address {ADDRESS}" in visible(client.get(page))
    KeyShare.objects.update(scheme="bip340")
    assert "Ethereum address" not in visible(client.get(page))


def test_page_of_a_key_shows_the_payments_that_it_signed(key: KeyShare) -> None:
    approved, direct = dynamic(**PAY), dynamic(to=TO, value=2 * 10**18)
    Decision.objects.filter(pk=held(key, approved).pk).update(
        state="used", decided_by="admin", decided_at="2030-01-01T00:00Z"
    )
    key.policy = None
    params = check_request(key=key, fields={"msg": direct, "hash_algo": "keccak256"}).params
    place = {"room": "room", "relay": "http://relay", "deadline": "2030-01-01T00:00Z"}
    session = ProtocolSession(kind="sign", share=key, params=params, **place)
    session.params = params_without_messages(session)
    session.save()
    with transaction.atomic():
        for message in (approved, direct):
            data = {"session": str(session.id), "digest": digest_of(message, "keccak256").hex()}
            audit.record(action="sign.done", actor="system", subject=str(key.id), data=data)
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert f"Send 0.3 ETH to {SHOWN}" in page
    assert f"Send 2 ETH to {SHOWN}" in page


def test_daily_limit_names_the_coin_of_its_chain(key: KeyShare) -> None:
    assert key.policy is not None
    key.policy.rules.create(name="l", kind="ethereum", parameters={"max_value_per_day": str(10**18), "chain_ids": [56]})
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert "1.5 BNB in all, if each of the 3 vertices allows 1 BNB" in page


def test_key_and_user_without_names_are_shown_once(key: KeyShare) -> None:
    KeyShare.objects.update(name="")
    key = KeyShare.objects.get(id=key.id)
    key.user.name = str(key.user_id)
    key.user.save()
    with pytest.raises(ApiError):
        policy_check(key=key, action="sign", fields={"key_id": str(key.id), "msg": b"hello", "hash_algo": "sha256"})
    facts = visible(client_of("approver").get(page_of(Decision.objects.get()), follow=True)).partition(" Facts ")[2]
    assert [facts.count(str(each)[:8]) for each in (key.id, key.user_id)] == [1, 1], facts
