"""Tests of resharing: the new quorum has the same public key, and PROMISED receipts are exchanged before any share."""

from typing import Any

import pytest

from mpc.attempt import HelloComplete
from mpc.derive import offset
from mpc.errors import Abort, ParameterMismatch
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.protocol import Checkpoint, Frame, SystemRng
from mpc.reshare import Promises, ReshareResult, reshare
from mpc.sign import SignRequest
from mpc.wire import ReshareDeal, decode
from tests.mpc.reshares import OLD, PUBLIC_KEY, A, B, C, assert_only_new_shares_give_the_key, run
from tests.mpc.simulator import (
    Network,
    Stalled,
    identities,
    identity,
    recorded_messages,
    refuse,
    reshare_config,
    reshare_parties,
    run_sign,
)

pytestmark = pytest.mark.long

# From 2-of-3 {A, B, C} to 3-of-5 {A, B, D, E, F}: C leaves, and three parties join.
MOVED = run("ABCDEF", "ABDEF", 3)


def request(size: int, **more: Any) -> SignRequest:
    return SignRequest(room="after", size=size, digest=TH("test/after"), **more)


@pytest.mark.parametrize(
    ("names", "new", "new_t"),
    [
        pytest.param("ABC", "ABC", 2, id="refresh"),
        pytest.param("ABC", "AB", 2, id="smaller"),
        pytest.param("ABD", "ABD", 2, id="a departing party that takes no part"),
        pytest.param("ABDE", "DE", 2, id="no old party remains, the departing ones deal"),
        pytest.param("ABC", "ABC", 3, id="higher threshold"),
    ],
)
def test_new_quorum_signs_with_the_same_public_key(names: str, new: str, new_t: int) -> None:
    more = {name: {"expected_pubkey": PUBLIC_KEY} for name in new if name not in "ABC"}
    outcomes = run(names, new, new_t, **more)
    assert all(isinstance(outcome, ReshareResult) for outcome in outcomes.values()), outcomes
    signers = identities(new)[:new_t]
    shares = [outcomes[one.public].share for one in signers]
    assert {share.public_key for share in shares} == {PUBLIC_KEY}
    assert {share.chain_code for share in shares} == {OLD[A].share.chain_code}
    signature = run_sign(outcomes, signers, request(new_t))[signers[0].public]
    assert signature.s <= G.order // 2, signature


def test_new_quorum_signs_with_the_same_derived_keys() -> None:
    for path in ((), (7,)):
        signers = [identity(name) for name in "DEF"]
        outcomes = run_sign(MOVED, signers, request(3, path=path))
        assert len(set(outcomes.values())) == 1, outcomes
    assert offset(PUBLIC_KEY, MOVED[A].share.chain_code, (7,)) == offset(PUBLIC_KEY, OLD[A].share.chain_code, (7,))


def test_departing_party_gets_the_digest_but_no_share() -> None:
    assert MOVED[C].share is None
    assert not MOVED[C].pairs
    assert len({(one.rid, one.k, one.gid_new, one.digest, one.preimage) for one in MOVED.values()}) == 1
    assert MOVED[A].share.gid == MOVED[A].gid_new != OLD[A].gid


def test_old_and_new_shares_can_not_be_combined() -> None:
    mixed = {A: OLD[A], B: MOVED[B]}
    outcomes = run_sign(mixed, [identity("A"), identity("B")], request(3))
    assert {type(outcome) for outcome in outcomes.values()} == {Stalled}
    both = run_sign({**MOVED, A: OLD[A]}, [identity(name) for name in "ABD"], request(3))
    named = [outcome.field for outcome in both.values() if isinstance(outcome, ParameterMismatch)]
    assert named
    assert not [outcome for outcome in both.values() if not isinstance(outcome, ParameterMismatch | Stalled)]
    assert_only_new_shares_give_the_key(OLD, MOVED)


def test_fewer_signers_than_the_new_threshold_are_refused() -> None:
    with pytest.raises(ValueError, match="3 to 5 parties"):
        run_sign(MOVED, [identity("D"), identity("E")], request(2))


def test_reshared_key_can_be_reshared_again() -> None:
    outcomes = Network().run(reshare_parties(MOVED, "DEFABC", "DEC", 2))
    assert outcomes[identity("D").public].share.public_key == PUBLIC_KEY
    signers = [identity("C"), identity("D")]
    assert len(set(run_sign(outcomes, signers, request(2)).values())) == 1


def test_promises_are_exchanged_in_round_1_before_any_share_is_dealt() -> None:
    seen: dict[bytes, dict[bytes, bytes]] = {}

    def driver(party: bytes, checkpoint: Checkpoint) -> Any:
        if isinstance(checkpoint, HelloComplete):
            return b"promise of " + party if party in checkpoint.dealers else b""
        if isinstance(checkpoint, Promises):
            seen[party] = checkpoint.receipts
        return None

    run("ABCD", "ABD", 2, Network(on_checkpoint=driver), C={"deals": False})
    dealt = {party: b"promise of " + party for party in (A, B)}
    assert seen == dict.fromkeys((A, B, C, identity("D").public), dealt)


@pytest.mark.parametrize(("kind", "last_round"), [(HelloComplete, 0), (Promises, 1)])
def test_party_whose_driver_refuses_a_promise_deals_nothing(kind: type[Checkpoint], last_round: int) -> None:
    network = Network(on_checkpoint=refuse(A, kind))
    outcomes = run("ABC", "ABC", 2, network)
    assert type(outcomes[A]) is Abort
    assert network.last_round(A) == last_round


def test_party_that_lost_its_share_departs_while_a_new_one_joins() -> None:
    known = OLD[A].share.description()
    parties = reshare_parties(OLD, "BCD", "BCD", 2, special={name: {"size": 4} for name in "BCD"})
    config = reshare_config("BCD", 2, "departing", 4, deals=False, old_quorum=known)
    outcomes = Network().run({**parties, A: reshare(identity("A"), config, None, SystemRng())})
    assert outcomes.pop(A).share is None
    assert {outcome.share.public_key for outcome in outcomes.values()} == {PUBLIC_KEY}
    assert len(set(run_sign(outcomes, identities("BD"), request(2)).values())) == 1


def test_departing_party_waits_for_all_proofs_of_the_last_round() -> None:
    def without_b(frame: Frame, receiver: bytes) -> list[Frame]:
        return [] if (frame.round, frame.sender, receiver) == (5, B, C) else [frame]

    outcome = run("ABC", "AB", 2, Network(deliver=without_b))[C]
    assert isinstance(outcome, Stalled)
    assert outcome.round == 5


def test_each_dealer_sends_its_rules_only_to_the_joiner() -> None:
    special = {name: {"rules": name.encode()} for name in "ABC"}
    with recorded_messages() as sent:
        outcomes = Network().run(reshare_parties(OLD, "ABCD", "ABD", 2, special=special))
    joiner = identity("D").public
    assert outcomes[joiner].rules == {identity(name).public: name.encode() for name in "ABC"}
    assert not any(outcome.rules for party, outcome in outcomes.items() if party != joiner)
    received = [(to, decode(ReshareDeal, payload).rules) for number, to, payload in sent if number == 2 and to]
    assert sorted(rules for to, rules in received if to == joiner) == [b"A", b"B", b"C"]
    assert not any(rules for to, rules in received if to != joiner)
