"""Tests of the corrections of DKLs23, and that no party or relay can make a signer do without them."""

import pytest

from mpc.envelope import HEADER_BYTES, make_body, open_body, open_payload, seal_payload, session_of
from mpc.errors import Abort, UnsupportedSigners
from mpc.hashing import TH
from mpc.hello import _hello_key
from mpc.protocol import Frame
from mpc.sign import ClaimSid, PairCheck, Release, Signature, SignRequest
from mpc.wire import Hello, SignExtension, SignProduct
from tests.mpc import cheats
from tests.mpc.simulator import (
    Network,
    Stalled,
    batch_item,
    batch_of,
    blames,
    change,
    edit,
    identities,
    key,
    signing_parties,
    wrong_field,
)

DIGEST = TH("test/message")
KEY, PARTIES = key("ABC", 2), identities("ABC")
A, B, C = (one.public for one in PARTIES)
REQUESTS = {"single": SignRequest("room", 3, DIGEST), "batch": batch_of(batch_item("ecdsa", 0, DIGEST, 3), size=3)}
both_kinds = pytest.mark.parametrize("kind", REQUESTS)


def signed(kind="single", network=None):
    outcomes = (network or Network()).run(signing_parties(KEY, PARTIES, REQUESTS[kind]))
    return {party: each[0] if isinstance(each, tuple) else each for party, each in outcomes.items()}


def passed(network, party):
    return {type(each) for each in network.checkpoints.get(party, ())}


@both_kinds
@pytest.mark.parametrize("old", [{A}, {A, C}], ids=["one", "two"])
def test_signer_with_the_old_multiplication_is_refused_after_the_hello(kind, old):
    network = Network()
    with cheats.offering("party", *old):
        outcome = signed(kind, network)[B]
    assert (type(outcome), outcome.signers) == (UnsupportedSigners, old)
    assert (network.last_round(B), passed(network, B)) == (0, set())


@pytest.mark.parametrize(
    ("role", "expected"),
    [
        ("", UnsupportedSigners),
        ("party+mul", UnsupportedSigners),
        ("party+mul22", UnsupportedSigners),
        ("party+mul2", Signature),
        ("party+mul2+x", Signature),
    ],
)
def test_role_must_begin_with_the_whole_offer(role, expected):
    with cheats.offering(role, A):
        assert type(signed()[B]) is expected


def stripping(signer):
    """Return a `deliver` that gives B the hello of A without its offer, signed by `signer`."""

    def deliver(frame, receiver):
        if (frame.round, frame.sender, receiver) != (0, A, B):
            return [frame]
        header = frame.body[:HEADER_BYTES]
        secret = _hello_key(KEY[A].share.chain_code, header)
        hello = open_payload(secret, header, open_body(frame, "hello", session_of(frame)))
        lowered = edit(Hello, change("role", to="party"))(hello)
        return [Frame(0, A, frame.receiver, make_body(signer, header, seal_payload(secret, header, lowered)))]

    return deliver


@both_kinds
def test_offer_that_another_party_has_stripped_is_ignored(kind):
    network = Network(deliver=stripping(PARTIES[2]))
    outcomes = signed(kind, network)
    assert {type(each) for each in outcomes.values()} == {Stalled}
    assert (outcomes[B].round, passed(network, B)) == (0, set())


@both_kinds
def test_signer_that_shows_different_offers_causes_no_check_that_can_ban(kind):
    network = Network(deliver=stripping(PARTIES[0]))
    outcomes = signed(kind, network)
    assert (outcomes[B].signers, type(outcomes[C])) == ({A}, Stalled)
    assert PairCheck not in passed(network, B) | passed(network, C)


@pytest.mark.parametrize(
    ("number", "message", "field", "length"),
    [(1, SignExtension, "extension", 4_400), (2, SignProduct, "product", 40_000)],
)
def test_message_of_the_old_multiplication_is_blamed_without_a_ban(number, message, field, length):
    with wrong_field(A, number, message, field, to=bytes(length)).active():
        assert blames(signed()[B]) == ({A}, False)


@both_kinds
def test_theta_of_another_extension_is_banned(kind):
    network = Network()
    with cheats.theta_of_another_extension(A):
        outcomes = signed(kind, network=network)
    assert blames(outcomes[B]) == blames(outcomes[C]) == ({A}, True)
    assert Release not in passed(network, B) | passed(network, C)


def test_signers_that_were_shown_different_nonces_release_nothing():
    """All checks of each pair pass. Only the echo shows the difference, and it can't show who has caused it."""
    with cheats.two_nonces(A, B) as deliver:
        network = Network(deliver=deliver)
        outcomes = signed(network=network)
    for honest in (B, C):
        assert (type(outcomes[honest]), outcomes[honest].reason) == (Abort, "the parties received different broadcasts")
        assert passed(network, honest) == {ClaimSid, PairCheck}


@both_kinds
def test_share_that_gives_minus_s_gives_no_signature(kind):
    with cheats.negated_signature(A):
        outcome = signed(kind)[B]
    assert (type(outcome), outcome.reason) == (Abort, "the signature is not valid")
