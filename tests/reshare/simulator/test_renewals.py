"""Histories in which a vertex renews its identity."""

import pytest
from django.db import transaction

from audit import log
from audit import services as audit
from audit.exported import Checks
from audit.heads import PublicKey
from audit.models import Holding
from keys import vertex_identity
from keys.models import KeyShare, PairState, Policy, Rule
from keys.shares.bans import ban_parties
from peers.models import Plan
from peers.renewal.progress import progress
from peers.renewal.steps import _store_moves
from reshare.models import Reshare
from reshare.proofs.rendering import as_lines
from reshare.selectors import reshare_detail
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from tests.peers.made import new_keys
from tests.reshare.simulator.runner import Ending
from tests.reshare.simulator.steps import parse

WAIT = "wait seconds=70\n"
ASKED = f"renew at=a\naccept_cards at=bcd\n{WAIT * 2}"
FINISH = f"approve_renewal at=abc\n{WAIT * 4}expect_renewal at=a state=done\n"
long = pytest.mark.long


def play(simulator, text, ending=Ending.NONE):
    outcome = simulator.play(parse(text), ending=ending)
    assert (outcome.violations, outcome.excuses) == ({}, [])
    return simulator.world


def go_on(world, text):
    for each in parse(text):
        each.run(world)
        world.settle()
    assert world.truth.violations == {}


def shares(world, name):
    world.enter(name)
    return list(KeyShare.objects.exclude(gid=None).select_related("identity").order_by("created_at"))


@pytest.mark.parametrize("holders", ["ab", pytest.param("abc", marks=long)])
def test_the_vertex_gets_a_new_party_and_nothing_old_is_left(simulator, holders):
    world = play(
        simulator,
        f"""
        create_keys holders={holders}
        renew at=a
        expect_renewal at=a state=moving peers=bcd keys=peers
        accept_cards at=bcd
        {WAIT * 2}
        expect_renewal at=a state=moving keys=moving
        {FINISH}
        """,
    )
    old, new = shares(world, "a")
    assert (old.state, old.identity.data_key, new.state, new.generation) == ("erased", None, "active", 2)
    assert (new.user_id, new.title, new.public_key) == (old.user_id, old.title, old.public_key)
    assert bytes(old.identity.public).hex() not in new.parties
    report = log.verify_table(Checks(key=PublicKey.from_pem(vertex_identity.public_pem().encode())))
    assert report.signed > 0
    for name in holders:
        world.enter(name)
        assert list(Holding.objects.filter(ended_at=None).values_list("kind", flat=True)) == ["stolen"]
        assert {(tuple(row.unsigned), tuple(row.alarms)) for row in Reshare.objects.all()} == {((), ())}


@pytest.mark.parametrize("earlier", ["refresh", pytest.param("", marks=long)])
def test_proofs_and_pages_show_a_renewal_as_one(simulator, earlier):
    precaution = ASKED.replace("renew at=a", "renew at=a stolen=0")
    world = play(simulator, f"create_keys holders=ab\n{earlier}\n{WAIT}{precaution}{FINISH}")
    for name in "ab":
        world.enter(name)
        report = report_about(proof_of(scope_of()))
        text = "\n".join(as_lines(report))
        assert "No company left or joined, but a got a new party." in text
        assert [word for word in ("FORGED", "DISPUTED", "MAY STILL", "restored") if word in text] == [], text
        for row in Reshare.objects.exclude(moved=None):
            assert [each["old_share"] for each in reshare_detail(row)["old_holders"]] == ["erased"] * 2


@long
def test_a_peer_that_is_away_for_a_day_holds_up_only_its_own_keys(simulator):
    play(
        simulator,
        f"""
        create_keys holders=ab
        create_keys holders=abc
        go_offline at=c
        renew at=a
        accept_cards at=bd
        {WAIT * 2}
        approve_renewal at=ab
        wait seconds=86400
        expect_renewal at=a state=moving peers=c keys=peers
        come_back at=c
        accept_cards at=c
        {WAIT * 2}
        {FINISH}
        """,
        Ending.FULL,
    )


@long
@pytest.mark.parametrize("at", "ab")
@pytest.mark.parametrize("after", range(1, 40, 6))
def test_a_crash_in_the_move_delays_the_renewal(simulator, at, after):
    history = f"""
        create_keys holders=ab
        {ASKED}
        crash at={at} after={after}
        approve_renewal at=ab
        come_back at={at}
        {WAIT * 6}
        come_back at={at}
        {WAIT * 4}
        expect_renewal at=a state=done
        """
    outcome = simulator.play(parse(history), shared=5, ending=Ending.SIGNATURE)
    assert (outcome.violations, outcome.excuses) == ({}, [])


def test_a_restored_database_brings_back_no_old_card_and_hides_no_old_party(simulator):
    world = play(simulator, "create_keys holders=ab")
    backup = world.machines.backups["a"]
    go_on(world, "create_keys holders=ab\nrenew at=a")
    world.machines.backups["a"] = backup  # it lacks the second key
    world.enter("a")
    renewed = vertex_identity.public_pem()
    go_on(world, f"restore_database at=a\n{WAIT}")
    world.enter("a")
    assert vertex_identity.pem_of(vertex_identity.private_key()) == vertex_identity.public_pem() == renewed
    assert len(progress().keys) == Holding.objects.filter(kind="stolen").count() == 2


def test_peers_refuse_a_renewal_by_a_card_that_they_have_not_replaced(simulator):
    world = play(simulator, "create_keys holders=ab")
    held = shares(world, "a")
    with world.process("a"), transaction.atomic():
        _store_moves(held, asked_by="operator:ann", was_stolen=True)
    go_on(world, WAIT)
    world.enter("b")
    plan = Plan.objects.get()
    assert (plan.keys.get().refusal["cause"]["code"], plan.decision) == ("same_card", None)


@pytest.mark.parametrize("knows_signer", [True, False])
def test_a_copy_of_the_old_card_is_dealt_nothing(simulator, monkeypatch, knows_signer):
    world = play(simulator, "create_keys holders=ab")
    world.sites.cards["a"] = new_keys()  # so the simulated vertex is the copy
    if not knows_signer:
        monkeypatch.setattr("reshare.engine.unsigned_receipts.first_signers", lambda receipts: {})
    go_on(world, f"accept_cards at=b\n{WAIT}refresh")
    assert len(shares(world, "a")) == 1
    world.enter("b")
    assert "has a new card" in Reshare.objects.get().session.error["err_msg"]


@long
def test_a_rejected_move_is_requested_again_only_when_an_operator_asks(simulator):
    world = play(simulator, f"create_keys holders=ab\n{ASKED}")
    world.enter("b")
    plan = Plan.objects.get()
    with world.process("b"):
        audit.reject(kind="move", subject=str(plan.id), answer=audit.OperatorAnswer("operator:ann"))
    go_on(world, f"{WAIT * 3}expect_renewal at=a state=moving keys=stopped\ncontinue_renewal at=a\n{WAIT}{FINISH}")


@long
@pytest.mark.parametrize("at", "ab")
def test_a_new_party_does_not_get_around_a_ban(simulator, at):
    world = play(simulator, f"create_keys holders=ab scheme=ecdsa\n{ASKED}")
    [share] = shares(world, at)
    ban_parties(share, [bytes(PairState.objects.get().peer)], reason="a failed check")
    go_on(world, f"approve_renewal at=ab\n{WAIT * 8}")
    assert world.truth.attempts == {}
    world.enter(at)
    assert "banned for a failed check" in Plan.objects.get().keys.get().error


@long
def test_the_new_party_keeps_its_own_policy_and_takes_no_rules_of_others(simulator):

    world = play(simulator, "create_keys holders=ab")
    for name, limit in ("a", 5), ("b", 7):
        world.enter(name)
        policy = Policy.objects.create(name=f"limit {limit}", callers=[], allows=["refresh"])
        policy.rules.add(Rule.objects.create(name="rate", kind="rate", parameters={"calls": limit, "seconds": 60}))
        KeyShare.objects.update(policy=policy)
    go_on(world, ASKED + FINISH)
    new = shares(world, "a")[-1]
    assert (new.state, new.policy.name, new.received_policies) == ("active", "limit 5", [])


def test_a_request_from_before_the_switch_ends_and_unused_parties_are_discarded(simulator):
    world = play(simulator, "create_keys holders=ab\ngo_offline at=d\nmove_through at=a to=abd")
    world.enter("a")
    unused = world.sites.vertex.party("a")
    go_on(world, f"renew at=a\naccept_cards at=b\n{WAIT * 2}")
    for name, cause in ("a", "renewed"), ("b", "stranger"):
        world.enter(name)
        first = Plan.objects.order_by("created_at").first()
        assert (first.ended_at is not None, first.stop["cause"]["code"]) == (True, cause)
    world.enter("a")
    assert unused.share.state == "discarded"
