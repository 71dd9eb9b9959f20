"""A dealer sends sub-shares only if the other dealers and remaining parties have proved their old shares."""

import pytest
from msgspec.structs import replace

from mpc.errors import Abort
from mpc.quorums import make_hello
from mpc.wire import ReshareExtra, decode, encode
from tests.mpc.simulator import Network, identity, key, reshare_parties

OLD = key("ABC", 2, scheme="ed25519")
A, B, C = (identity(name).public for name in "ABC")


def run(new="ABC", **special):
    network = Network()
    return network, network.run(reshare_parties(OLD, "ABC", new, 2, special=special))


def unproved(network, party):
    return network.checkpoints[party][0].unproved


def with_proof_of(hello, other):
    return replace(hello, extra=other.extra)


# Each returns b's hello with a proof that was made for something else.
FORGERIES = {
    "no proof": lambda me, config, old, nonce, key, share: make_hello(me, config, old, nonce, key),
    "another holder's share": lambda me, config, old, nonce, key, share: make_hello(
        me, config, old, nonce, key, OLD[A].share
    ),
    "another ephemeral key": lambda me, config, old, nonce, key, share: replace(
        make_hello(me, config, old, nonce, bytes(32), share), ephemeral=key
    ),
    "another nonce": lambda me, config, old, nonce, key, share: replace(
        make_hello(me, config, old, bytes(32), key, share), nonce=nonce
    ),
    "another room": lambda me, config, old, nonce, key, share: with_proof_of(
        make_hello(me, config, old, nonce, key, share),
        make_hello(me, type(config)(**vars(config) | {"room": "earlier"}), old, nonce, key, share),
    ),
}


@pytest.mark.parametrize("forge", FORGERIES.values(), ids=FORGERIES)
@pytest.mark.parametrize("new", ["ABC", "AC"], ids=["remaining", "leaving"])
def test_claim_to_deal_needs_a_proof_for_this_hello(forge, new, monkeypatch):
    monkeypatch.setattr(
        "mpc.reshare.make_hello", lambda me, *rest: (forge if me.public == B else make_hello)(me, *rest)
    )
    network, outcomes = run(new)
    for dealer in (A, C):
        assert isinstance(outcomes[dealer], Abort)
        assert (unproved(network, dealer), len(network.checkpoints[dealer])) == ((B,), 1)


def test_remaining_party_without_a_share_gets_no_sub_share():
    network, outcomes = run(B={"deals": False})
    for dealer in (A, C):
        assert isinstance(outcomes[dealer], Abort)
        assert (unproved(network, dealer), network.last_round(dealer)) == ((B,), 0)


def test_leaver_without_a_share_needs_no_proof():
    assert run("AC", B={"deals": False})[1][A].share is not None


def test_stored_hello_without_a_proof_keeps_its_encoding():
    stored = bytes.fromhex("930190c400")
    assert encode(decode(ReshareExtra, stored)) == stored
