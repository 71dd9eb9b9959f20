"""Tests of what approvers read about the safeguards, accounts and payments that leave with a holder."""

import msgspec
import pytest
from vertex_input.repeated_rules import RepeatedRules

from keys.models import KeyShare, Policy
from keys.policies.builtin import KINDS
from peers.letters.plan_kinds import Ask
from peers.plans import grants, steps
from peers.plans.access import Grant
from peers.plans.decisions import terms_set
from peers.plans.state import changing
from reshare.quorum_risks import Loss, LossKind, Safeguards, StatedRule, assess_losses
from tests.console import cases
from tests.console.at_a import confirm, decision_page, filled, operator
from tests.console.pages import visible
from tests.keys.factories import CHAIN, PUBLIC
from tests.peers.plans.scene import JUDGING, scene
from vertex.errors import ApiError
from wallets.ethereum import accounts
from wallets.models import Payment

pytestmark = pytest.mark.check
__all__ = ["operator", "scene"]
REAL_KEY = {"public_key": bytes.fromhex(PUBLIC), "chain_code": bytes.fromhex(CHAIN)}


def hours(start, end):
    """Return a rule. All companies give theirs the same name."""
    parameters = KINDS["time_window"].validated({"begin": start, "end": end, "timezone": "UTC"})
    return {"name": "hours", "kind": "time_window", "parameters": parameters}


EARLY, LATE, [ASK] = hours("06:00", "14:00"), hours("14:00", "22:00"), JUDGING[0]["rules"]
SERVER = {"name": "risk desk", "kind": "external", "parameters": {"url": "https://c.example"}}


def id_of(rule):
    return RepeatedRules([]).id_of(rule)


def own_policy(*rules, **fields):
    policy = Policy.objects.create(name="own", **fields)
    for rule in rules:
        policy.rules.create(**rule)
    return policy


def holds(scene, name, *rules, **stated):
    """Let a peer pass these rules on, and state them."""
    listed = [StatedRule(id_of(rule), rule["name"], rule["kind"]) for rule in rules]
    scene.others[name].policies = [{"name": "treasury", "rules": list(rules)}] if rules else []
    scene.others[name].states = lambda _: Grant(**{"rules": listed} | stated)


def move(scene, old, new, absent="", **fields):
    return scene.asked(scene.content("move", old, new, [scene.key(old, **fields)]), absent)


def page(client, plan):
    return visible(client.get(decision_page(plan)))


def own_grant(scene, plan):
    state = scene.state(plan)
    return grants.access_of(state, state.keys[0]).stated[state.own]


ONE, TWO = StatedRule("1" * 16, "one"), StatedRule("2" * 16, "two")
# The schedules and rules of the leaving and of the staying holders, and the losses.
COMPARED = {
    "only a leaver has a schedule": ([(30, [])], [(None, [])], [Loss(LossKind.SCHEDULE, ("0",), 30)]),
    "the others refresh less often": ([(30, [])], [(90, [])], [Loss(LossKind.SCHEDULE, ("0",), 30, 90)]),
    "another holder has the schedule": ([(30, [])], [(None, []), (30, [])], []),
    "two leavers share a rule": (
        [(None, [ONE, TWO]), (None, [ONE])],
        [(None, [StatedRule(TWO.id)])],
        [Loss(LossKind.RULE, ("0", "1"), rule=ONE)],
    ),
    "a staying holder states nothing": ([(None, [ONE])], [(None, None)], [Loss(LossKind.RULE, ("0",), rule=ONE)]),
    "a leaver states nothing": ([(None, None)], [(None, [])], [Loss(LossKind.UNKNOWN, ("0",))]),
}


@pytest.mark.parametrize(("leaving", "staying", "losses"), COMPARED.values(), ids=COMPARED)
def test_loss_is_what_no_staying_holder_is_known_to_have(leaving, staying, losses):
    sides = ([Safeguards(str(number), *held) for number, held in enumerate(side)] for side in (leaving, staying))
    assert assess_losses(*sides) == losses


def test_staying_holder_reads_that_the_schedule_and_a_rule_end(operator, scene):
    holds(scene, "c", LATE, ASK, refresh_days=30)
    plan = move(scene, "abcd", "abd", policy=own_policy(ASK | {"name": "my own name"}))
    text = page(operator, plan)
    assert "The refresh schedule leaves with c. Shares will be refreshed only on request, instead of every 30" in text
    assert "Only c has the rule “hours”. Nobody will enforce that afterwards." in text
    assert "Who enforces the rule “hours”?" in text.partition("What changes")[2]
    assert own_grant(scene, plan).rules == [StatedRule(id_of(ASK))]


def test_leaver_names_its_rules_and_reads_that_its_schedule_ends(operator, scene):
    plan = move(scene, "abcd", "bcd", policy=own_policy(LATE, refresh_every_days=30))
    assert "The refresh schedule leaves with a (this vertex)." in page(operator, plan)
    assert own_grant(scene, plan).rules == [StatedRule(id_of(LATE), "hours", "time_window")]


def test_nothing_is_lost_if_a_staying_holder_has_the_same(scene):
    holds(scene, "c", LATE, refresh_days=30)
    holds(scene, "b", LATE, refresh_days=7)
    assert "losses" not in scene.decision(move(scene, "abcd", "abd")).statement["plan"]


def test_absent_leaver_is_no_proof_that_nothing_is_lost(operator, scene):
    assert "The rules of c are not known here" in page(operator, move(scene, "abc", "abd", absent="c"))


def test_name_that_the_database_would_refuse_is_dropped(operator, scene):
    holds(scene, "c", LATE | {"name": "a\0b"})
    assert "Only c has the rule “unnamed”" in page(operator, move(scene, "abcd", "abd"))


def test_staying_holder_reads_that_the_joiner_could_never_sign(operator, scene):
    holds(scene, "c", LATE, SERVER, refresh_days=30)
    text = page(operator, move(scene, "abc", "abd", policy=own_policy(EARLY)))
    assert (
        'd could never sign: no time of the week satisfies all of the rules "hours (from a)", "hours (from c)"' in text
    )
    assert "Only c has the rule “risk desk”. That may let the leaving company's people or servers" in text
    assert "It continues only if d takes the rules passed on." in text


def test_driver_sends_the_rules_to_the_new_quorum_but_not_to_a_leaver(scene):
    scene.waiting("move", "initiator", passed_on=JUDGING)
    assert {name for name, letter in scene.sent if isinstance(letter, Ask) and letter.rules} == {"b", "d"}


def test_joiner_reads_whose_rule_is_whose_and_declines_one(operator, scene):
    holds(scene, "b", EARLY, ASK)
    holds(scene, "c", ASK)
    holds(scene, "d", LATE, refresh_days=30)
    plan = move(scene, "bcd", "abc")
    text = page(operator, plan)
    assert (
        'you could never sign: no time of the week satisfies all of the rules "hours (from b)", "hours (from d)"'
        in text
    )
    assert all(each in text for each in ("from b and c “ask”", "from b “hours”", "from d “hours”"))
    url = f"{decision_page(plan)}?terms"
    form = operator.get(url)
    assert "“hours”, from d" in visible(form)
    text = visible(operator.post(url, filled(form) | {"decline_rules": id_of(LATE)}, follow=True))
    assert ("never sign" in text, "schedule leaves" in text) == (False, False)
    assert "Only d has the rule “hours”. You don't take that over" in text
    assert filled(operator.get(url))["decline_rules"] == [id_of(LATE)]
    confirm(operator, plan, may_ask="nobody")
    scene.step(plan)
    policy = KeyShare.objects.get().policy
    assert sorted(id_of(vars(rule)) for rule in policy.rules.all()) == sorted(map(id_of, (EARLY, ASK)))
    assert policy.refresh_every_days == 30


def test_joiner_that_takes_no_rules_reads_that_the_schedule_ends(operator, scene):
    holds(scene, "d", ASK, refresh_days=30)
    plan = move(scene, "bcd", "abc")
    terms_set(subject=str(plan.id), actor="admin", take_rules=False)
    assert "The refresh schedule leaves with d. Shares will be refreshed only on request" in page(operator, plan)
    terms_set(subject=str(plan.id), actor="admin", policy_id=own_policy(refresh_every_days=7).id)
    assert "schedule leaves" not in page(operator, plan)


def test_joiner_hears_of_a_conflict_with_its_own_policy(scene):
    holds(scene, "d", LATE)
    terms = {"policy_id": own_policy(EARLY).id, "take_rules": True}
    asked = terms_set(subject=str(move(scene, "bcd", "abc").id), actor="admin", **terms)
    assert asked.statement["terms"]["conflicts"] == [
        'no time of the week satisfies all of the rules "hours", "hours (from d)"'
    ]


def test_declining_the_only_rule_that_checks_messages_leaves_no_callers(scene, admin):
    plan = scene.waiting("move", "joining", passed_on=JUDGING)
    asked = scene.decision(plan)
    assert asked.statement["terms"]["callers"] == ["b", "c"]
    with pytest.raises(ApiError, match="decline_rules: no rule with the id"):
        terms_set(subject=str(plan.id), actor="admin", decline_rules=["0" * 16])
    body = {"decline_rules": [rule["id"] for rule in asked.statement["plan"]["passed_rules"]]}
    assert admin.call(f"POST /decisions/{asked.id}/approve", body).status_code == 200
    scene.step(plan)
    assert KeyShare.objects.get().policy is None


def test_holder_states_its_accounts_only_if_a_vertex_joins(scene):
    key = scene.key("abc", **REAL_KEY)
    accounts.register(key.share, [0, 1])
    for new, paths in (("ab", []), ("abd", [[0, 1]])):
        plan = scene.asked(scene.content("move", "abc", new, [key]))
        assert own_grant(scene, plan).accounts == paths
        scene.reject(plan)


def test_statement_keeps_its_callers_when_accounts_and_rules_do_not_fit():
    grant = Grant([1], rules=[ONE] * 20, accounts=[[0, number] for number in range(5_000)])
    [large], [small], [least] = (
        msgspec.json.decode(grants._encode_within([grant], limit))["grants"] for limit in (40_000, 2_000, 10)
    )
    assert (len(large["accounts"]), len(small["accounts"]), len(small["rules"])) == (1_000, 100, 20)
    assert least == {"callers": [1], "more_accounts": True}


def test_joiner_gets_the_accounts_of_all_old_holders(operator, scene):
    holds(scene, "b", accounts=[[0, 1], [0] * 40])
    holds(scene, "d", accounts=[[0, 1], [0, 2], [2**31]])
    plan = move(scene, "bcd", "abc")
    text = page(operator, plan)
    assert "also gets 2 accounts" in text
    assert "more accounts than can be passed on" in text
    scene.approve(plan)
    stored = {"gid": b"g", "threshold": 2, "sealed_share": b"s", "data_key": "k"}
    KeyShare.objects.update(state="active", **stored, **REAL_KEY)
    share = KeyShare.objects.get()
    with changing(plan.id) as state:
        state.keys[0].seen = state.keys[0].seen._replace(new_share_id=share.id)
        steps.complete(state, state.keys)
    paths = [accounts.signer_of(share.user, address).path for address in accounts.addresses_of(share.user)]
    assert sorted(paths) == [[], [0, 1], [0, 2]]


@pytest.mark.parametrize(("new", "is_warned"), [("bcd", True), ("abd", False)])
def test_only_a_leaver_reads_of_its_unmined_payments(operator, scene, new, is_warned):
    plan = move(scene, "abc", new, **REAL_KEY)
    share = KeyShare.objects.get()
    sender = accounts.register(share, [0, 1]).address
    cases.payment(share, sender=sender)
    assert (f"Your payment with nonce 7 of {sender} isn't mined yet" in page(operator, plan)) == is_warned
    Payment.objects.update(used_at="2020-01-01T00:00Z")
    assert "isn't mined" not in page(operator, plan)
