"""Tests of what the console shows about the peers that may ask for signatures, and about their calls."""

import time

import pytest
from django.contrib.auth import get_user_model
from django.db import transaction
from django.utils.html import strip_tags
from pytest_django import Settings

from audit import services as audit
from audit.models import Decision, Event
from console.toolkit.wording.events import sentence
from keys.models import KeyShare, Policy, ProtocolSession
from keys.policies import attaching, editing
from tests.audit.console import PASSWORD, client_of
from tests.console.pages import page_of, url, visible
from tests.console.payments import PAY, SHOWN, key
from tests.keys.callers import TWO_OF_THREE, signed
from tests.keys.policed import rule
from tests.keys.policies.called import attach, denial, policy_for
from tests.transactions.ethereum_encoding import dynamic

__all__ = ["key"]
pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]


def test_pages_of_key_and_policy_name_the_callers_and_the_waiver(key: KeyShare) -> None:
    client, page = client_of("viewer"), url(KeyShare, "change", key.pk)
    assert "Who may ask here only its owner" in visible(client.get(page))
    attach(key, policy_for("c", waiver=True, name="waived"))
    assert "The peer c can get anything signed with this key. " in visible(client.get(page))
    attach(key, judged := policy_for("<b>", rules=(rule("operator_approval"),), name="judged"), default=True)
    text = visible(client.get(page))
    assert "Who may ask here its owner and the peers <b>, c" in text
    assert "c can get anything signed with this key, unless" in text
    assert "<b> may ask for signatures." in visible(client.get(url(Policy, "change", judged.pk)), "body")
    policy_for("d", name="unjudged")
    listed = visible(client.get(url(Policy)), "table")
    assert [each for each in ("c, for anything", "d, once a rule") if each not in listed] == []


def test_second_operator_confirms_the_waiver(key: KeyShare, settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = True
    policy = policy_for("b", waiver=True, name="waived")
    proposal = attaching.key_policy_set(
        key_id=key.id, policy_id=policy.id, callers_sign_anything=True, actor="operator:operator"
    )
    assert proposal is not None
    client = client_of("approver")
    shown = client.get(page_of(proposal), follow=True)
    assert "Confirm that the peer b can have anything signed with this key" in visible(shown)
    seen = bytes(proposal.statement_hash).hex()
    answer = {"decision": "confirm", "reason": "ours", "password": PASSWORD, "statement_hash": seen}
    for ticked, state in (({}, "proposed"), ({"acknowledged": "on"}, "taken")):
        client.post(shown.request["PATH_INFO"], answer | ticked)
        assert Decision.objects.get().state == state


def test_page_of_a_decision_begins_with_the_peer_that_asks(key: KeyShare) -> None:
    attach(key, policy_for("bank", rules=(rule("operator_approval"),), name="granted"))
    denial(key, "bank", int(time.time()) + 9000, msg=dynamic(**PAY), hash_algo="keccak256")
    client, decision = client_of("approver"), Decision.objects.get()
    page = visible(client.get(page_of(decision), follow=True))
    assert page.startswith(f"Decision The peer bank asks to pay 0.3 ETH to {SHOWN}")
    assert f"stays open until {decision.statement['open_until']}" in page
    assert ("signed as soon as" in page, "perform it once" in page) == (True, False)
    assert "Your approval decides for this vertex." in page
    assert "The peer bank asks to pay" in visible(client.get("/console/"))
    assert "bank" in visible(client.get("/console/audit/decision/"), "table")


def test_owner_of_the_user_is_not_named_as_the_source_of_a_peers_call(key: KeyShare, settings: Settings) -> None:
    attach(key, policy_for("bank", rules=(rule("operator_approval"),), name="granted"))
    settings.VERTEX_TWO_PERSON = True
    key.user.owner = get_user_model().objects.get(username="approver")
    key.user.save()
    denial(key, "bank")
    page = visible(client_of("approver").get(page_of(Decision.objects.get()), follow=True))
    assert "concerns your request" in page
    assert "perform it once" in page


def test_refusal_without_a_rule_is_logged_with_its_reason(key: KeyShare) -> None:
    denial(key, "bank")
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert "allows the peer bank" in page


def test_pages_of_key_and_sessions_name_the_peer_of_a_signature(key: KeyShare) -> None:
    items = [{"error": {}}, {"digest": "11" * 32}]
    place = {"room": "room", "relay": "http://relay", "deadline": "2030-01-01T00:00Z"}
    session = ProtocolSession.objects.create(kind="sign", share=key, peer="bank", params={"items": items}, **place)
    with transaction.atomic():
        data = {"session": str(session.id), "digest": "11" * 32}
        audit.record(action="sign.done", actor="system", subject=str(key.id), data=data)
    client = client_of("viewer")
    assert "asked by the peer bank" in visible(client.get(url(KeyShare, "change", key.pk)))
    for page in (url(ProtocolSession), url(ProtocolSession, "change", session.pk)):
        assert " bank " in visible(client.get(page), "body")


@pytest.mark.parametrize(
    ("threshold", "parties", "in_all", "taken_over"),
    [
        (2, 3, "1.5", "2 ETH if 1 of them is compromised"),
        (3, 4, "1.3334", "1.5 ETH if 1 of them is compromised"),
        (2, 2, "1", "1 ETH if 1 of them is compromised"),
        (3, 6, "2", "2.5 ETH if 1 of them is compromised 4 ETH if 2 of them are compromised"),
        (6, 12, "2", "2.2 ETH if 1 of them is compromised 2.5 ETH if 2 of them are compromised 7 ETH if 5 of them are"),
    ],
)
def test_daily_limit_is_shown_for_vertices_that_are_taken_over(
    key: KeyShare, threshold: int, parties: int, in_all: str, taken_over: str
) -> None:
    assert key.policy is not None
    key.policy.rules.add(rule("ethereum", chain_ids=[1], max_value_per_day=str(10**18)))
    KeyShare.objects.update(threshold=threshold, parties=[f"{7 + n:02x}" * 32 for n in range(parties)])
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert f"{in_all} ETH in all, if each of the {parties} vertices allows 1 ETH {taken_over}" in page


def test_approver_and_event_log_name_the_callers_of_a_signed_request(key):
    key.policy.rules.add(rule("signed_by", **TWO_OF_THREE))
    denial(key, **signed("ecdsa", {"key_id": key.public_key.hex(), "msg": "00", "hash_algo": "sha256"}))
    assert "signed by “Alice”, “Bob”" in visible(
        client_of("approver").get(page_of(Decision.objects.get()), follow=True)
    )
    event = Event(action="sign.released", actor="system", subject=str(key.id), data={"signed_by": ["<i>{x}"]})
    assert "signed by “&lt;i&gt;{x}”" in strip_tags(sentence(event, {}))


def test_approver_is_warned_if_only_signed_by_will_judge_messages(key, settings):
    settings.VERTEX_TWO_PERSON = True
    other, callers = key.policy.rules.get(), rule("signed_by", **TWO_OF_THREE)
    key.policy.rules.add(callers)
    by, alone = {"actor": "operator:operator"}, policy_for("b", rules=(callers,), name="alone")
    proposals = [
        editing.policy_rule_remove(policy_id=key.policy_id, rule_id=callers.id, **by),
        editing.policy_rule_remove(policy_id=key.policy_id, rule_id=other.id, **by),
        attaching.key_policy_set(key_id=key.id, policy_id=alone.id, **by),
    ]
    pages = [visible(client_of("approver").get(page_of(proposal), follow=True)) for proposal in proposals]
    assert ["can get anything signed" in page.partition("Rule by hand")[0] for page in pages] == [False, True, True]


@pytest.mark.parametrize(("threshold", "text"), [(2, "2 holders need"), (3, "no quorum signs an unsigned")])
def test_key_page_states_whether_enough_holders_require_signed_requests(key, threshold, text):
    KeyShare.objects.update(threshold=threshold, parties=[digit * 64 for digit in "123"])
    client, page = client_of("viewer"), url(KeyShare, "change", key.pk)
    assert "unsigned request" not in visible(client.get(page))
    key.policy.rules.add(rule("signed_by", **TWO_OF_THREE))
    assert text in visible(client.get(page))
