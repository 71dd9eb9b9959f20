"""Tests of the session that makes a kit: who is blamed, and that no part leaves without the consent of all."""

from unittest.mock import patch

import pytest

from mpc.errors import Abort, ParameterMismatch
from mpc.kit import making
from mpc.kit.header import Consent
from mpc.kit.making import AskConsent, KitDigest, ReleasePart
from mpc.kit.parts import Part, verified
from mpc.protocol import SeededRng
from mpc.sharing import lagrange
from mpc.wire import encode
from tests.mpc.kits import kit_parties, request_for, small_kit
from tests.mpc.simulator import Network, Stalled, blames, flipped, identities, key, refuse, wrong_field

pytestmark = pytest.mark.long

KEY, REQUEST = key("ABC", 2, "bip340"), request_for(1, "-")
A, B, C = (one.public for one in identities("ABC"))


def run(network=None, request=REQUEST, **more):
    return (network or Network()).run(kit_parties(KEY, "ABC", request, **more))


def released(network):
    """Return the parties that have recorded the kit, and those that have sent a part."""
    recorded = {party for party, passed in network.checkpoints.items() if isinstance(passed[-1], ReleasePart)}
    return recorded, {frame.sender for frame in network.sent if frame.round == 2}


def test_all_parties_record_the_certificate_and_get_the_same_kit():
    network = Network()
    [encoded] = set(map(encode, run(network).values()))
    kit = verified(encoded)
    assert (kit.header.public_key, kit.header.custodians) == (KEY[A].share.public_key, REQUEST.custodians)
    for party in (A, B, C):
        assert network.checkpoints[party] == [
            AskConsent(kit.header),
            ReleasePart(kit.header.sid, encode(kit.certificate)),
        ]
    assert not any(REQUEST.custodians[0].key in frame.body or kit.chain_code in frame.body for frame in network.sent)


def test_one_refusal_releases_no_part():
    network = Network(on_checkpoint=refuse(C, AskConsent))
    assert [type(each) for _, each in sorted(run(network).items())] == [Stalled, Stalled, Abort]
    assert released(network) == (set(), set())


def test_party_that_cannot_record_the_kit_sends_no_part():
    network = Network(on_checkpoint=refuse(C, ReleasePart))
    run(network)
    assert released(network)[1] == {A, B}


def test_parts_hide_the_shares_behind_new_masks():
    share = key("AB", 2, "bip340")[identities("AB")[0].public].share
    unmasked = share.group.base_mul(lagrange(share.group, 1, (1, 2)) * share.scalar).to_bytes()
    assert len({unmasked, small_kit().parts[0].points[0], small_kit(1).parts[0].points[0]}) == 3


@pytest.mark.parametrize(
    ("other", "field"),
    [
        (request_for(2, "AB"), "kit_threshold"),
        (request_for(1, "BA"), "custodians"),
        (request_for(1, "AB-"), "custodians"),
    ],
)
def test_differing_request_is_named_before_any_consent(other, field):
    network = Network()
    outcomes = run(network, request_for(1, "AB"), others={C: other})
    assert {(type(each), each.field) for each in outcomes.values()} == {(ParameterMismatch, field)}
    assert not network.checkpoints


def test_invalid_request_and_replayable_randomness_are_refused():
    with pytest.raises(ValueError, match="not a party"):
        run(request=request_for(1, "D"))
    with pytest.raises(ValueError, match="seed"):
        run(rngs={A: SeededRng(bytes(32))})


@pytest.mark.parametrize("field", Consent.__struct_fields__)
def test_wrong_consent_is_blamed_and_gets_no_part(field):
    network = Network()
    with wrong_field(A, 1, Consent, field, private=False).active():
        outcomes = run(network)
    assert blames(outcomes[B]) == blames(outcomes[C]) == ({A}, False)
    assert released(network) == ({A}, {A})


@pytest.mark.parametrize("field", Part.__struct_fields__)
def test_wrong_part_is_blamed_and_the_kit_stays_recorded(field):
    network = Network()
    change = flipped if field == "signature" else lambda values: tuple(map(flipped, values))
    with wrong_field(A, 2, Part, field, to=change, receiver=B).active():
        outcomes = run(network)
    assert (blames(outcomes[B]), type(outcomes[C])) == (({A}, False), Stalled)
    assert released(network)[0] == {A, B, C}


def test_wrong_summand_aborts_without_blame():
    honest = making._summand
    with patch.object(making, "_summand", lambda session, share: honest(session, share) + (share.identity == A)):
        outcome = run()[B]
    assert (type(outcome), "do not add up" in outcome.reason) == (Abort, True)


def test_parties_with_different_kits_hand_out_none():
    with wrong_field(A, 3, KitDigest, "digest", private=False).active():
        outcome = run()[B]
    assert (type(outcome), "different kits" in outcome.reason) == (Abort, True)
