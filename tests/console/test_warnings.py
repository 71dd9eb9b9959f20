"""Tests that warnings are ranked, true for their reader and never folded, on decisions and on a key's page."""

import re

import pytest
from django.utils import timezone

from audit.models import Deletion, Holding
from console.pages.policy_pages import page_url
from console.toolkit.wording.summaries import Case, readings_of
from keys.models import PartyName, Policy
from keys.safeguards import stopping
from peers.models import Peer, PeerParty
from tests.console import cases, daily_pages
from tests.console.at_a import decision_page, operator
from tests.console.pages import in_sight, visible
from tests.console.test_summaries import page_of
from tests.keys.address_book.messages import GENERATOR
from tests.keys.policed import policy_of, rule
from tests.peers.plans.scene import UNUSABLE, scene

pytestmark = pytest.mark.long
__all__ = ["operator", "scene"]


def test_gravest_warning_comes_first_and_each_says_what_to_do(operator, scene):
    plan = scene.asked(scene.content("move", "abcd", "abe", [scene.key("abcd", 3)]), absent="d")
    ranks = re.findall(r"(Danger|Caution|Note)(?:, as things stand now)?:", in_sight(operator.get(decision_page(plan))))
    assert ranks == sorted(ranks, key=["Danger", "Caution", "Note"].index)
    assert len(set(ranks)) == 3
    assert all(risk.advice for risk in readings_of([Case.of(scene.decision(plan))])[0].page_warnings())


def test_restored_vertex_reads_the_names_that_it_has_lost_as_the_initiators_claims(operator, scene):
    key = scene.key(name="Treasury")
    cases.changed(key.share, name="")
    content = scene.content("move", "abc", "abd", [key], absent_names={scene.ids["c"]: "c"})
    Peer.objects.filter(name="c").delete()
    text = in_sight(operator.get(decision_page(scene.asked(content, absent="c"))))
    assert "c (as b reports) leaves and d joins" in text
    assert "b calls it “Treasury”" in text
    assert "is new" not in text


def passed(**rules):
    return [
        {"name": "p", "rules": [{"name": kind, "kind": kind, "parameters": given} for kind, given in rules.items()]}
    ]


ETHER = {"chain": 1, "max_fee": "1"}
LIMITED = {"assets": [ETHER | {"max_per_day": "100"}]}
PASSED_ON = {
    "daily limits": (passed(transfers=LIMITED), True),
    "no daily limit": (passed(transfers={"assets": [ETHER]}), False),
    "any text": (passed(transfers=LIMITED | {"texts": "any"}), False),
    "no check of messages": (passed(rate={"calls": 1, "seconds": 1}), False),
    "an unreadable rule": ([*passed(transfers=LIMITED), *UNUSABLE], False),
}


@pytest.mark.parametrize(("passed_on", "is_folded"), PASSED_ON.values(), ids=PASSED_ON)
def test_joiners_rules_stay_in_sight_unless_the_shown_limits_bound_them(operator, scene, passed_on, is_folded):
    answer = operator.get(decision_page(scene.waiting("move", "joining", passed_on=passed_on)))
    shown = f"Rule {passed_on[0]['rules'][0]['name']}"
    assert (shown in visible(answer), shown in in_sight(answer)) == (True, not is_folded)


@pytest.mark.parametrize("waiver", [False, True])
def test_change_of_policy_folds_the_rules_that_stay_unless_peers_can_sign_anything(operator, scene, waiver):
    stays, ends = rule("operator_approval", "stays"), rule("rate", "ends", calls=1, seconds=1)
    share, new = scene.key(policy=policy_of(stays, ends, name="old")).share, policy_of(stays, name="new")
    Policy.objects.update(callers=["b"], callers_sign_anything=waiver)
    answer = page_of(cases.asked("policy_of_key", share.id, policy_id=str(new.id)))
    assert re.search("Policy “old” “new” Rule ends .* none", in_sight(answer))
    assert ("Rule stays" in visible(answer), "Rule stays" in in_sight(answer)) == (True, waiver)


def transfers(chain):
    return "transfers", {"assets": [{"chain": chain, "max_fee": "1000"}]}


@pytest.mark.parametrize(
    ("kind", "parameters", "refused"),
    [
        (*transfers(1), ["Bitcoin"]),
        (*transfers("bitcoin"), ["Ethereum"]),
        ("ethereum", {"chain_ids": [1]}, ["Bitcoin"]),
        ("allowed_actions", {"actions": ["refresh"]}, ["Bitcoin", "Ethereum"]),
        ("hash_algorithms", {"algorithms": ["keccak256"]}, ["Bitcoin"]),
        ("operator_approval", {}, []),
    ],
)
def test_addresses_that_the_rules_can_not_spend_from_are_marked(operator, scene, kind, parameters, refused):
    share = scene.key(policy=policy_of(rule(kind, **parameters)), public_key=GENERATOR).share
    text = visible(operator.get(page_url(share)))
    assert sorted(re.findall(r"allow no payment on (\w+)", text)) == refused
    assert text.count("Show the address anyway") == len(refused)


FAULTS = {
    "This vertex is stopped": lambda share: stopping.stop(actor="admin", reason="test"),
    "The holder b is suspended": lambda share: Peer.objects.filter(name="b").update(
        suspended_at=timezone.now(), suspended_by="admin"
    ),
    "No rule limits": lambda share: cases.changed(share, policy=None),
    "anything signed": lambda share: Policy.objects.update(callers_sign_anything=True),
    "allow no payment": lambda share: share.policy.rules.add(rule("allowed_actions", actions=["refresh"])),
    "has read a backup": lambda share: (cases.holding(share, "g", "backup"), Holding.objects.update(dispute="00")),
    "has an alarm": lambda share: cases.reshare(share, alarms=["hung"]),
    "Old shares or their backups": lambda share: cases.holding(share, "g", "share"),
}


@pytest.mark.parametrize("warning", FAULTS)
def test_first_tab_of_a_key_says_what_is_wrong(operator, scene, warning):
    FAULTS[warning](share := daily_pages.treasury(scene).share)
    text = in_sight(operator.get(page_url(share)))
    assert (warning in text, "No known problems" in text) == (True, False)


def proposed_loss(scene):
    daily_pages.treasury(scene)
    cases.asked("vertex_lost", "holder:c")


WAITING = {"pay 2 ETH": daily_pages.payment, "old share": daily_pages.deletion, "asks to record": proposed_loss}


@pytest.mark.parametrize("wish", WAITING)
def test_first_tab_of_a_key_lists_what_waits(operator, scene, wish):
    WAITING[wish](scene)
    assert wish in in_sight(operator.get(page_url(scene.user.shares.get()))).partition("Pending requests")[2]


def test_aborted_deletion_promises_no_new_shares(operator, scene):
    url = daily_pages.deletion(scene)
    Deletion.objects.update(state="aborted", aborted_at=timezone.now())
    assert "All new shares are stored" not in visible(operator.get(url))


def test_leaver_is_not_shown_as_a_holder_and_is_warned_of_the_addresses(operator, scene):
    text = visible(operator.get(page_url(scene.key(state="superseded", public_key=GENERATOR).share)))
    assert ("can sign together" in text, text.count("Don't send funds")) == (False, 2)


def test_picture_names_companies_and_marks_a_name_that_is_not_verified(operator, scene):
    key = scene.key("abcd")
    PeerParty.objects.filter(peer__name__in="cd").delete()
    PartyName.objects.create(party=key.parties["c"].public, name="b")
    assert re.findall("<text>(.*?)</text>", operator.get(page_url(key.share)).text) == ["a", "b", "unknown?", "“b”?"]
