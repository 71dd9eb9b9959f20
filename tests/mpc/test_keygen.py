"""Tests of key generation: its result, and who is blamed for each failed check (cryptography.md, section 7)."""

from typing import Any
from unittest.mock import patch

import pytest

from mpc.errors import Abort, ParameterMismatch
from mpc.group import SECP256K1
from mpc.keygen import KeygenConfig, KeygenResult, keygen, verify_preimage
from mpc.protocol import SystemRng
from mpc.sharing import interpolate
from mpc.wire import KeygenDeal, Outcome
from tests.mpc.dealers import WRONG_OPENINGS, lying_dealing
from tests.mpc.simulator import (
    Network,
    Stalled,
    active_lies,
    blames,
    change,
    edit,
    equivocating,
    identities,
    identity,
    key,
    run_keygen,
    wrong_field,
)

PARTIES = identities("ABC")
CULPRIT, VICTIM, BYSTANDER = (one.public for one in PARTIES)


@pytest.mark.parametrize(("names", "t"), [("AB", 2), ("ABC", 2), ("ABC", 3)])
def test_all_parties_get_a_share_of_one_key(names: str, t: int) -> None:
    results = key(names, t)
    first = next(iter(results.values()))
    shares = {result.share.x: result.share for result in results.values()}
    assert sorted(shares) == list(range(1, len(names) + 1))
    assert len({(result.sid, result.gid, result.digest, result.preimage) for result in results.values()}) == 1
    assert len({(share.public_key, share.chain_code) for share in shares.values()}) == 1
    for share in shares.values():
        assert SECP256K1.base_mul(share.scalar) == share.public_shares[share.x - 1]
    public_shares = {x: SECP256K1.base_mul(share.scalar) for x, share in shares.items()}
    some = {x: public_shares[x] for x in list(public_shares)[:t]}
    assert interpolate(SECP256K1, some).to_bytes() == first.share.public_key
    fewer = {x: public_shares[x] for x in list(public_shares)[: t - 1]}
    assert interpolate(SECP256K1, fewer).to_bytes() != first.share.public_key


def test_pair_states_of_two_parties_match() -> None:
    results = key("ABC", 2)
    for one in results:
        for other in results:
            if one != other:
                here, there = results[one].pairs[other], results[other].pairs[one]
                assert here.alice_pair == there.bob_pair
                assert here.zero_seed.equals(there.zero_seed)
    deltas = [pair.alice.delta for result in results.values() for pair in result.pairs.values()]
    assert len(set(deltas)) == 6


@pytest.mark.parametrize(("alter", "t_more"), WRONG_OPENINGS.values(), ids=WRONG_OPENINGS)
def test_dealer_of_a_wrong_polynomial_is_blamed_by_all(alter: Any, t_more: int) -> None:
    with patch("mpc.keygen.Dealing", lying_dealing(CULPRIT, alter, t_more)):
        outcomes = run_keygen(PARTIES, 2)
    assert blames(outcomes[VICTIM]) == ({CULPRIT}, False)
    assert blames(outcomes[BYSTANDER]) == ({CULPRIT}, False)


# The tests in this file change only a few fields of messages. Those in tests/mpc/attacks change every field.
def test_no_party_reaches_round_4_after_a_wrong_share() -> None:
    network = Network()
    with active_lies(wrong_field(CULPRIT, 2, KeygenDeal, "deal", "share", receiver=VICTIM)):
        outcomes = run_keygen(PARTIES, 2, network)
    assert isinstance(outcomes[BYSTANDER], Stalled)
    assert not [frame for frame in network.sent if frame.round == 4]


def test_equivocation_about_the_digest_ends_without_a_key() -> None:
    with equivocating(CULPRIT, 4, VICTIM, edit(Outcome, change("digest"))) as deliver:
        outcomes = run_keygen(PARTIES, 2, Network(deliver=deliver))
    assert type(outcomes[VICTIM]) is Abort


def config(**more: Any) -> KeygenConfig:
    fields = {"room": "room", "scheme": "ecdsa", "t": 2, "identities": tuple(one.public for one in PARTIES)}
    return KeygenConfig(**{**fields, **more})


@pytest.mark.parametrize(
    ("field", "other"),
    [
        ("t", config(t=3)),
        ("identities", config(identities=(*(one.public for one in PARTIES[:2]), identity("Z").public))),
    ],
)
def test_different_parameters_are_named_after_the_hellos(field: str, other: KeygenConfig) -> None:
    network = Network()
    first, *rest = PARTIES
    protocols = {one.public: keygen(one, config(), SystemRng()) for one in rest}
    outcomes = network.run({first.public: keygen(first, other, SystemRng()), **protocols})
    for one in rest:
        assert isinstance(outcomes[one.public], ParameterMismatch)
        assert outcomes[one.public].field == field
    assert {frame.round for frame in network.sent} == {0}


@pytest.mark.parametrize(
    "more",
    [
        {"identities": (PARTIES[0].public,) * 2},
        {"identities": (PARTIES[0].public, b"short")},
        {"scheme": "rsa"},
    ],
    ids=["twice", "short", "scheme"],
)
def test_invalid_configurations_are_refused(more: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=r"identity|scheme"):
        config(**more)


def test_party_outside_the_quorum_can_not_generate_a_key() -> None:
    with pytest.raises(ValueError, match="add this party"):
        next(keygen(identity("Z"), config(), SystemRng()))


def test_preimage_contains_the_statement_without_the_chain_code() -> None:
    result: KeygenResult = key("ABC", 2)[CULPRIT]
    statement = verify_preimage(result.preimage)
    assert (statement.digest, statement.gid) == (result.digest, result.gid)
    assert statement.public_key == result.share.public_key
    assert statement.description == result.share.description()
    assert result.share.chain_code not in result.preimage
