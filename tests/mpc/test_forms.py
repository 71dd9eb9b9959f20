"""Tests that signers agree on the best common form of the multiplication, and that nobody else can lower it."""

import pytest

from mpc.envelope import HEADER_BYTES, make_body, open_body, open_payload, seal_payload, session_of
from mpc.errors import Abort
from mpc.forms import CORRECTED, OLD, offer_of
from mpc.hashing import TH
from mpc.hello import _hello_key
from mpc.protocol import Frame
from mpc.sign import ClaimSid, Offered, PairCheck, Release, Signature, SignRequest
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
    recorded_messages,
    refuse,
    signing_parties,
    wrong_field,
)

DIGEST = TH("test/message")
KEY, PARTIES = key("ABC", 2), identities("ABC")
A, B, C = (one.public for one in PARTIES)
REQUESTS = {"single": SignRequest("room", 3, DIGEST), "batch": batch_of(batch_item("ecdsa", 0, DIGEST, 3), size=3)}
both_kinds = pytest.mark.parametrize("kind", REQUESTS)
both_forms = pytest.mark.parametrize("old", [(), (A,)], ids=["corrected", "old"])


def signed(kind="single", old=(), network=None):
    outcomes = (network or Network()).run(signing_parties(KEY, PARTIES, REQUESTS[kind], old=old))
    return {party: each[0] if isinstance(each, tuple) else each for party, each in outcomes.items()}


def passed(network, party):
    return {type(each) for each in network.checkpoints.get(party, ())}


@pytest.mark.parametrize(
    ("role", "form"),
    [
        ("party", OLD),
        ("", OLD),
        ("party+mul", OLD),
        ("party+mul22", OLD),
        ("party+mul2", CORRECTED),
        ("party+mul2+x", CORRECTED),
    ],
)
def test_role_offers_a_form(role, form):
    assert offer_of(role) == form


@both_kinds
@pytest.mark.parametrize(("old", "kilobytes"), [((), 44), ((A,), 40), ((B, C), 40), ((A, B, C), 40)])
def test_correction_is_used_if_all_signers_offer_it(kind, old, kilobytes):
    network = Network()
    with recorded_messages() as messages:
        [signature] = set(signed(kind, old, network).values())
    assert isinstance(signature, Signature)
    assert {len(payload) // 1000 for number, _, payload in messages if number == 2} == {kilobytes}
    assert network.checkpoints[B][0] == Offered({peer: OLD if peer in old else CORRECTED for peer in (A, C)})


@both_kinds
def test_signer_that_refuses_an_offer_has_sent_only_its_hello(kind):
    network = Network(on_checkpoint=refuse(B, Offered))
    assert type(signed(kind, (A,), network)[B]) is Abort
    assert (network.last_round(B), passed(network, B)) == (0, {Offered})


def stripping(signer):
    """Return a `deliver` that gives B the hello of A without its offer, signed by `signer`."""

    def deliver(frame, receiver):
        if (frame.round, frame.sender, receiver) != (0, A, B):
            return [frame]
        header = frame.body[:HEADER_BYTES]
        secret = _hello_key(KEY[A].share.chain_code, header)
        hello = open_payload(secret, header, open_body(frame, "hello", session_of(frame)))
        lowered = edit(Hello, change("role", to=OLD.role))(hello)
        return [Frame(0, A, frame.receiver, make_body(signer, header, seal_payload(secret, header, lowered)))]

    return deliver


@both_kinds
@pytest.mark.parametrize(
    ("by", "number", "stored"), [(2, 0, set()), (0, 1, {Offered, ClaimSid})], ids=["relay and C", "A itself"]
)
def test_stripped_offer_ends_the_session_before_any_check_that_can_ban(kind, by, number, stored):
    network = Network(deliver=stripping(PARTIES[by]))
    outcomes = signed(kind, network=network)
    assert {type(each) for each in outcomes.values()} == {Stalled}
    assert (outcomes[B].round, passed(network, B)) == (number, stored)
    assert PairCheck not in passed(network, A) | passed(network, C)


@both_forms
@pytest.mark.parametrize(("number", "message", "field"), [(1, SignExtension, "extension"), (2, SignProduct, "product")])
def test_message_of_the_other_form_is_blamed_without_a_ban(old, number, message, field):
    length = getattr(CORRECTED if old else OLD, f"{field}_length")
    with wrong_field(A, number, message, field, to=bytes(length)).active():
        assert blames(signed(old=old)[B]) == ({A}, False)


@both_kinds
def test_theta_of_another_extension_is_banned(kind):
    network = Network()
    with cheats.theta_of_another_extension(A):
        outcomes = signed(kind, network=network)
    assert blames(outcomes[B]) == blames(outcomes[C]) == ({A}, True)
    assert Release not in passed(network, B) | passed(network, C)


@both_forms
def test_signers_that_were_shown_different_nonces_release_nothing(old):
    """All checks of each pair pass. Only the echo shows the difference, and it can't show who has caused it."""
    with cheats.two_nonces(A, B) as deliver:
        network = Network(deliver=deliver)
        outcomes = signed(old=old, network=network)
    for honest in (B, C):
        assert (type(outcomes[honest]), outcomes[honest].reason) == (Abort, "the parties received different broadcasts")
        assert passed(network, honest) == {Offered, ClaimSid, PairCheck}


@both_kinds
@both_forms
def test_share_that_gives_minus_s_gives_no_signature(kind, old):
    with cheats.negated_signature(A):
        outcome = signed(kind, old)[B]
    assert (type(outcome), outcome.reason) == (Abort, "the signature is not valid")
