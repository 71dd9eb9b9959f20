"""Tests that a lying initiator gets no second share, and that no vertex deals before its operators have decided."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from msgspec.structs import replace

from peers.letters.plan_kinds import Ask, Start
from peers.plans.content import KeyInPlan
from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.lying_initiator import JOINER, LIFE, NOTHING, OUTSIDER, Initiator, LiarsPlan
from tests.vertices.peers.taken_over import LIAR, VICTIM, taken_over
from tests.vertices.peers.wallets import Wallet
from tests.vertices.policies import create_policy, route

pytestmark = pytest.mark.long

BOTH = JOINER + VICTIM
STRANGER = "x"
KINDS = ("key", "move")
NEW_KEY = {"kind": "key", "old": [], "old_threshold": 0, "keys": [KeyInPlan("ed25519")]}


@pytest.fixture(scope="module")
def held(cluster: Companies) -> Wallet:
    """A 2-of-2 key of the victim and the liar. It has no policies."""
    wallet = cluster.generate(VICTIM + LIAR, 2)
    until(lambda: sorted(wallet[VICTIM].key["party_names"].values()), [VICTIM, LIAR])
    return wallet


@pytest.fixture
def initiator(cluster: Companies, held: Wallet, kind: str) -> Iterator[Initiator]:
    """The liar. After the test, the victim's share of their key must be as it was."""
    before = held[VICTIM].key
    with taken_over(cluster, held) as liar:
        made = Initiator(liar, kind)
        yield made
        for plan in made.plans:
            plan.end()
    assert held[VICTIM].key == before


@pytest.mark.parametrize("kind", KINDS)
def test_truthful_letters_open_a_session(initiator: Initiator, kind: str) -> None:
    """The control for all other tests here: only the lie makes a vertex refuse."""
    plan = initiator.plan().agreed_by(BOTH)
    for name in BOTH:
        assert plan.answer_to(plan.start(), to=name) == "followed"
        until(lambda name=name: plan.begun(name), {"attempts": 1, "sessions": 1, "reshares": int(kind == "move")})


BAD_PLANS: dict[str, tuple[Callable[[Initiator], LiarsPlan], str]] = {
    "itself twice": (lambda liar: liar.plan(BOTH + LIAR + LIAR), "invalid"),
    "itself under a second card": (lambda liar: liar.plan(BOTH + LIAR + STRANGER), "stranger"),
    "threshold 1": (lambda liar: liar.plan(new_threshold=1), "invalid"),
}


@pytest.mark.parametrize("case", BAD_PLANS)
@pytest.mark.parametrize("kind", KINDS)
def test_plan_that_lets_the_initiator_sign_alone_is_not_stored(initiator: Initiator, case: str) -> None:
    make, cause = BAD_PLANS[case]
    plan = make(initiator)
    for name in BOTH:
        assert plan.answer_to(plan.first_letter(), to=name) == cause
        assert (plan.stored_text(name), plan.decisions(name)) == (None, [])


@pytest.mark.parametrize("kind", ["move"])
def test_plan_in_the_name_of_another_vertex_is_not_stored(initiator: Initiator) -> None:
    plan = initiator.plan(initiator=initiator.vertex(VICTIM))
    assert plan.answer_to(plan.first_letter(), to=JOINER) == "invalid"
    assert plan.stored_text(JOINER) is None


@pytest.mark.parametrize("kind", KINDS)
def test_other_list_in_the_second_letter_reaches_no_operator(initiator: Initiator) -> None:
    plan = initiator.plan()
    plan.check(VICTIM)
    other = initiator.plan(OUTSIDER + VICTIM + LIAR, id=plan.content.id)
    first = other.first_letter()
    assert plan.answer_to(replace(plan.opening(VICTIM), text=first.text, signature=first.signature)) == "invalid"
    assert (plan.stored_text(VICTIM), plan.decisions(VICTIM)) == (plan.text, [])


def with_victim(plan: LiarsPlan, **changed: Any) -> Ask:
    return plan.opening(JOINER, proofs=plan.proofs | {VICTIM: replace(plan.proofs[VICTIM], **changed)})


BAD_OPENINGS: dict[str, Callable[[LiarsPlan], Ask]] = {
    "its own party as the victim's": lambda plan: plan.opening(
        JOINER, proofs=plan.proofs | {VICTIM: plan.proofs[LIAR]}
    ),
    "a proof that the victim has not signed": lambda plan: with_victim(plan, signature=plan.proofs[LIAR].signature),
    "its own rules as the victim's": lambda plan: plan.opening(JOINER, rules=plan.rules | {VICTIM: plan.rules[LIAR]}),
    "the victim's rules dropped": lambda plan: plan.opening(JOINER, rules={LIAR: plan.rules[LIAR]}),
}


@pytest.mark.parametrize("case", BAD_OPENINGS)
@pytest.mark.parametrize("kind", ["move"])
def test_forged_answer_of_the_old_quorum_reaches_no_operator_of_the_joiner(initiator: Initiator, case: str) -> None:
    plan = initiator.plan()
    plan.check(BOTH)
    assert plan.answer_to(BAD_OPENINGS[case](plan), to=JOINER) == "invalid"
    assert (plan.decisions(JOINER), plan.shares(JOINER)) == ([], [])


def in_place_of_the_joiner(plan: LiarsPlan, **proof: Any) -> Start:
    """Return a start in which the joiner's party proof has these fields."""
    return plan.start(plan.joining_proofs() | {JOINER: replace(plan.proofs[JOINER], **proof)})


def second_party(plan: LiarsPlan, claims: str, *, signed: bool = True) -> Start:
    """Return a start with a new party of the liar as the joiner's. Unless `signed`, the joiner's signature stays."""
    proof = plan.new_proof(claims)
    signature = proof.signature if signed else plan.proofs[JOINER].signature
    return in_place_of_the_joiner(plan, party=proof.party, membership=proof.membership, signature=signature)


def swapped(plan: LiarsPlan, under: str) -> Start:
    """Return a start with the outsider in place of the joiner. It has approved another list under the same id."""
    other = plan.initiator.plan(OUTSIDER + LIAR, id=plan.content.id, **NEW_KEY)
    return plan.start(without_joiner(plan) | {under: other.agreed_by(OUTSIDER).proofs[OUTSIDER]})


def from_another_plan(plan: LiarsPlan) -> Start:
    other = plan.initiator.plan(JOINER + LIAR, **NEW_KEY)
    return plan.start(plan.joining_proofs() | {JOINER: other.agreed_by(JOINER).proofs[JOINER]})


def without_joiner(plan: LiarsPlan) -> dict[str, Any]:
    return {name: proof for name, proof in plan.joining_proofs().items() if name != JOINER}


BAD_STARTS: dict[str, Callable[[LiarsPlan], Start]] = {
    "its party twice": lambda plan: plan.start(plan.joining_proofs() | {JOINER: plan.proofs[LIAR]}),
    "a second party as the joiner's": lambda plan: second_party(plan, LIAR),
    "a party that claims to be the joiner's": lambda plan: second_party(plan, JOINER),
    "such a party with the joiner's signature": lambda plan: second_party(plan, JOINER, signed=False),
    "a further party": lambda plan: plan.start(plan.joining_proofs() | {STRANGER: plan.new_proof()}),
    "another joiner": lambda plan: swapped(plan, OUTSIDER),
    "another joiner under the joiner's name": lambda plan: swapped(plan, JOINER),
    "the joiner's party of another plan": from_another_plan,
    "no joiner": lambda plan: plan.start(without_joiner(plan)),
    "the joiner as absent": lambda plan: plan.start(absent=JOINER),
}


@pytest.mark.parametrize("case", BAD_STARTS)
@pytest.mark.parametrize("kind", KINDS)
def test_start_with_other_parties_than_approved_opens_no_session(initiator: Initiator, kind: str, case: str) -> None:
    plan = initiator.plan().agreed_by(BOTH)
    assert plan.answer_to(BAD_STARTS[case](plan)) == "invalid"
    assert (plan.begun(VICTIM), plan.shares(VICTIM)) == (NOTHING, ["created" if kind == "key" else "active"])


@pytest.mark.parametrize("kind", KINDS)
def test_joiner_opens_no_session_with_another_party_in_its_own_place(initiator: Initiator) -> None:
    plan = initiator.plan().agreed_by(BOTH)
    assert plan.answer_to(second_party(plan, JOINER), to=JOINER) == "invalid"
    assert (plan.begun(JOINER), plan.shares(JOINER)) == (NOTHING, ["created"])


def undecided(plan: LiarsPlan) -> None:
    plan.open(VICTIM)


def rejected(plan: LiarsPlan) -> None:
    plan.open(VICTIM)
    plan.decide(VICTIM, "reject")


def approved(plan: LiarsPlan) -> None:
    plan.open(VICTIM)
    plan.approve(VICTIM)


def paused(plan: LiarsPlan) -> None:
    approved(plan)
    plan.cluster.admins[VICTIM].ok(f"POST /moves/{plan.id}/pause", {})


def late(plan: LiarsPlan) -> None:
    approved(plan)
    plan.cluster.set_clocks(VICTIM, 2 * LIFE)


def not_asked(plan: LiarsPlan) -> None:
    """Leave the plan checked, so that the victim has not asked its operators yet."""


@pytest.fixture
def grants(request: pytest.FixtureRequest, held: Wallet, initiator: Initiator) -> Iterator[None]:
    """A policy of the key at the victim. A `lax` one allows reshares and confirms deletions."""
    party = held[VICTIM]
    if request.param != "lax":
        yield
        return
    policy = create_policy(party.admin, allows=["reshare"], confirms_deletion=True)
    party.admin.ok(route("attach-policy-to-key"), {"key_id": party.key_id, "policy_id": policy})
    yield
    party.admin.ok(route("detach-policy-from-key"), {"key_id": party.key_id})


EARLY = (not_asked, undecided, rejected, late)
NOT_APPROVED = [("key", "no policy", each) for each in EARLY] + [
    ("move", grants, each) for grants in ("no policy", "lax") for each in (*EARLY, paused)
]


@pytest.mark.usefixtures("grants", "set_clocks")
@pytest.mark.parametrize(("kind", "grants", "prepare"), NOT_APPROVED, indirect=["grants"])
def test_start_without_a_valid_approval_opens_no_session(
    initiator: Initiator, prepare: Callable[[LiarsPlan], None]
) -> None:
    plan = initiator.plan()
    plan.check(BOTH)
    plan.open(JOINER)
    plan.approve(JOINER)
    prepare(plan)
    proofs = plan.joining_proofs()
    if initiator.kind == "key":
        proofs.setdefault(VICTIM, plan.new_proof(VICTIM))  # the victim makes its party only after the approval
    assert plan.answer_to(plan.start(proofs)) == "not_approved"
    assert plan.begun(VICTIM) == NOTHING
