"""Tests of the effects in statements, the dry run, webhooks and events."""

from typing import Any
from uuid import uuid4

import pytest
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Event
from keys.calls import operations
from keys.chains.ethereum import ethereum_address
from keys.models import KeyShare, Operation, WebhookEndpoint
from keys.policies.approvals import arguments_of, subject_of
from keys.policies.request import GuardedCall, plain
from keys.sessions.lease import Lease
from keys.signing.handler import release
from keys.signing.start import check_request
from mpc.protocol import Release
from peers.models import SigningRequest
from peers.signing.history import History
from peers.signing.requests import Changes, Request
from tests.api import Api
from tests.keys.address_book.messages import (
    GENERATOR,
    PAID,
    PAYROLL,
    SENDER,
    USDC,
    fill_book,
    list_token,
    signing,
    token_call,
    typed,
)
from tests.keys.policed import bind, decide_waiting_call, passes, rule
from tests.keys.session_runs import signing_session
from tests.reshare.test_webhook_events import sent_data
from tests.transactions.ethereum_encoding import dynamic

TRANSFER = {"kind": "transfer", "chain": "1", "asset": USDC, "amount": "12500000000", "to": PAYROLL}
EFFECTS = [
    TRANSFER | {"contract": USDC, "selector": "0xa9059cbb"},
    {"kind": "fee", "chain": "1", "amount": "2000000000000000"},
]
FOR_OPERATORS, FOR_USERS = f"Pay {PAID}", f"Pay {PAID}".replace(f"Payroll ({PAYROLL})", PAYROLL)


@pytest.fixture
def held(key: KeyShare) -> KeyShare:
    """Return a key whose rules list USDC, and whose signatures an operator must approve."""
    key.public_key = GENERATOR
    key.save()
    bind(key, rule("operator_approval", actions=["sign"]))
    list_token(key)
    return key


def test_statement_has_effects_and_does_not_depend_on_names(held: KeyShare) -> None:
    assert not passes(held, **signing(token_call()))
    assert Decision.objects.get().statement["effects"] == EFFECTS
    fill_book()
    assert decide_waiting_call(True).state == "taken"
    assert passes(held, **signing(token_call()))


def test_pending_decision_of_a_release_keeps_its_hash(held: KeyShare) -> None:
    assert held.policy is not None
    call, holding = (
        GuardedCall.from_fields(held, "sign", signing(dynamic())),
        held.policy.rules.get(kind="operator_approval"),
    )
    described = {
        "chain": 1,
        "to": "0x" + "35" * 20,
        "value": "1 ETH",
        "fee_at_most": "0.000042 ETH",
        "bytes_of_data": 0,
    }
    statement = {"action": "sign", "user": "alice", "key_id": str(held.id), "public_key": GENERATOR.hex()}
    statement |= {"rule": holding.name, "api_key": "any of this user"}
    stored = {**statement, "transaction": described, "request": call.request}
    old = Decision.objects.create(
        kind="call",
        subject=subject_of(call, holding),
        arguments=arguments_of(call, holding),
        statement=stored,
        statement_hash=audit.statement_hash(stored),
        asked_by=call.actor,
    )
    assert not passes(held, **signing(dynamic()))
    assert decide_waiting_call(True).id == old.id
    assert passes(held, **signing(dynamic()))


def test_statement_of_a_payment_has_its_highest_fee_and_no_message(held: KeyShare) -> None:
    payment = {"id": str(uuid4()), "max_fee": str(10**16)}
    assert not passes(held, **signing(token_call(), payment=payment))
    statement = Decision.objects.get().statement
    assert statement["effects"] == [EFFECTS[0], EFFECTS[1] | {"amount": str(10**16)}]
    assert statement["request"] == {"hash_algo": "keccak256", "payment": payment}
    assert ("transaction" in statement, statement["data"][:10]) == (False, "0xa9059cbb")
    assert decide_waiting_call(True).state == "taken"


def test_dry_run_has_effects_and_names_recipients_only_for_operators(held: KeyShare, alice: Api, admin: Api) -> None:
    def evaluated(caller: Api, fields: dict[str, Any]) -> dict[str, Any]:
        body = {"key_id": str(held.id), "action": "sign", "request": plain(fields)}
        answer = caller.call("POST /policies/evaluate", body).json()
        return {name: answer[name] for name in answer.keys() - {"passes", "verdicts"}}

    fill_book()
    for caller, sentence in ((admin, FOR_OPERATORS), (alice, FOR_USERS)):
        assert evaluated(caller, signing(token_call())) == {"effects": EFFECTS, "sentence": sentence, "warnings": []}
    assert '"Order"' in evaluated(alice, typed("Order", [("id", "uint8", 1)], name="Shop"))["sentence"]
    assert "truncated" in evaluated(alice, signing(token_call()[:-1]))["unreadable"]
    assert evaluated(alice, {"msg": token_call(), "hash_algo": "sha256"}) == {}


@pytest.fixture
def endpoints(held: KeyShare, settings: Any) -> list[WebhookEndpoint]:
    """Return an endpoint of the admins and one of the key's user."""
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.example"]
    fill_book()
    return [WebhookEndpoint.objects.create(user=user, url="https://hooks.example/") for user in (None, held.user)]


def test_webhook_of_a_decision_names_recipients_only_for_operators(
    held: KeyShare, endpoints: list[WebhookEndpoint]
) -> None:
    assert not passes(held, **signing(token_call()))
    sent = [data for endpoint in endpoints for data in sent_data(endpoint, "decision.proposed")]
    assert [(data["effects"], data["sentence"]) for data in sent] == [(EFFECTS, FOR_OPERATORS), (EFFECTS, FOR_USERS)]


@pytest.mark.parametrize("with_room", [True, False], ids=["with a room", "through one vertex"])
def test_webhook_of_a_signature_has_its_effects(
    held: KeyShare, endpoints: list[WebhookEndpoint], with_room: bool
) -> None:
    operation = Operation.objects.create(user=held.user, caller="x", action="ecdsa.sign", deadline=timezone.now())
    with transaction.atomic():
        if with_room:
            signing_session(held, operation=operation, params={"effects": EFFECTS})
            operations.finish(operation_id=operation.id, result={})
        else:
            changes = Changes()
            changes.end(
                Request(SigningRequest(operation=operation, share=held, item={"effects": EFFECTS}), History()), {}
            )
            changes.store()
    sent = [data["sentence"] for endpoint in endpoints for data in sent_data(endpoint, "operation.finished")]
    assert sent == [FOR_OPERATORS, FOR_USERS]


def test_release_records_effects_sender_and_the_path_of_the_recipient(share: KeyShare) -> None:
    fields = signing(token_call(), derivation_path=(0, 1), recipient_path=(7, 99_999))
    session = signing_session(share, params=check_request(share=share, fields=fields).params)
    release(session, Lease(session.id, 0), Release(bytes(32), ()))
    data = Event.objects.get(action="sign.released").data
    sender = ethereum_address(share.public_key or b"", share.chain_code or b"", (0, 1))
    assert (data["effects"], data["sender"], data["recipient_path"]) == (EFFECTS, sender, [7, 99_999])


def test_refusal_records_effects_with_a_bounded_text_of_the_caller(held: KeyShare) -> None:
    assert not passes(held, **typed("Order", [("id", "uint8", 1)], name="😀" * 256))
    data = Event.objects.get(action="policy.denied").data
    assert data["effects"] == [{"kind": "other", "type": "Order", "domain": "😀" * 100 + "…"}]
    assert data["sender"] == SENDER
