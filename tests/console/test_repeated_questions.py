"""A decision's page never mixes an earlier answer with a new question, and an answer hits only what it has shown."""

import pytest

from audit.models import Decision
from console.pages.decisions import decision_url
from console.pages.policy_pages import page_url
from keys.models import Stop
from keys.policies.attaching import key_policy_set
from keys.policies.editing import policy_rule_remove
from keys.safeguards import stopping
from tests.audit.console import PASSWORD, client_of
from tests.console import cases
from tests.console.at_a import filled
from tests.console.pages import buttons, consequence, visible
from tests.decided import decide
from tests.reshare.console import submit_decision

pytestmark = pytest.mark.usefixtures("operators")
START, STOP = decision_url("start", "vertex"), "/console/keys/stop/"
REJECTION = {"decision": "reject", "reason": "Too loose", "password": PASSWORD}


@pytest.fixture
def limited(settings):
    """A key with a policy, at a vertex where two operators decide."""
    settings.VERTEX_TWO_PERSON = True
    return cases.new_key(policy=cases.policy("Limits"))


def propose_removal(key):
    return policy_rule_remove(policy_id=key.policy_id, rule_id=key.policy.rules.get().pk, actor="operator:operator")


def test_second_stop_does_not_show_the_first_approval():
    stopping.stop(actor="operator:operator", reason="first")
    assert decide("start", "vertex", "admin")
    stopping.stop(actor="operator:operator", reason="second")
    page = client_of("approver").get(START)
    assert ("decided on" in visible(page), buttons(page)) == (False, {"confirm"})


def test_rejection_leads_to_its_record_without_a_form(limited):
    url = decision_url("remove_rule", propose_removal(limited).subject)
    page = submit_decision(client_of("approver"), url, decision="reject")
    assert ("rejected" in visible(page), buttons(page)) == (True, set())


def test_rejection_does_not_hit_a_proposal_that_has_replaced_the_shown_one(limited):
    client, url = client_of("approver"), decision_url("policy_of_key", str(limited.pk))
    key_policy_set(key_id=limited.pk, policy_id=None, actor="operator:operator")
    shown = filled(client.get(url))
    other = key_policy_set(key_id=limited.pk, policy_id=cases.policy("Other").pk, actor="operator:operator")
    answer = client.post(url, shown | REJECTION, follow=True)
    assert Decision.objects.get(id=other.id).state == "proposed"
    assert "the facts have changed" in visible(answer, "body")


def test_rejection_of_the_shown_proposal_survives_a_change_of_its_facts(limited):
    proposal, client = propose_removal(limited), client_of("approver")
    url = decision_url("remove_rule", proposal.subject)
    cases.new_key("Second", gid=b"\x44" * 32, policy=limited.policy)
    client.post(url, filled(client.get(url)) | REJECTION)
    assert Decision.objects.get(id=proposal.id).state == "rejected"


def test_pending_removal_and_start_are_shown_where_they_were_proposed(limited):
    stopping.stop(actor="operator:operator", reason="")
    assert not decide("start", "vertex", "operator:operator")
    propose_removal(limited)
    for url in (page_url(limited.policy), STOP):
        text = visible(client_of("viewer").get(url))
        assert ("waiting for a second operator" in text, "operator:" in text) == (True, False), url


def test_approver_who_has_proposed_can_approve_first(limited):
    subject = f"{limited.policy_id}:{limited.policy.rules.get().pk}"
    assert not decide("remove_rule", subject, "operator:approver", in_person=False)
    url, approver = decision_url("remove_rule", subject), client_of("approver")
    assert "not an approval yet" in consequence(approver.get(url))
    assert buttons(submit_decision(approver, url)) == {"reject"}
    assert limited.policy.rules.exists()
    submit_decision(client_of("operator"), url)
    assert not limited.policy.rules.exists()


def test_open_form_does_not_overwrite_another_operators_stop():
    client = client_of("operator")
    shown = filled(client.get(STOP))
    stopping.stop(actor="operator:approver", reason="Stolen laptop")
    client.post(STOP, shown | {"reason": "A drill"})
    assert Stop.objects.values_list("stopped_by", "reason").get() == ("operator:approver", "Stolen laptop")


def test_detaching_the_only_policy_speaks_of_no_remaining_rules(limited):
    text = visible(client_of("operator").get(f"/console/keys/policy/of-key/{limited.pk}/?policy=none"))
    assert ("is removed" in text, "remaining rules" in text) == (True, False)


def test_page_names_no_route_of_the_api():
    text = visible(client_of("operator").get(decision_url("resume_peer", "peer:gone")))
    assert ("no peer with this name" in text, "GET /" in text) == (True, False)
