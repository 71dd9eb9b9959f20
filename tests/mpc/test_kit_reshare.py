"""Tests that one honest participant brings a key's kits to the joiners and into the reshare's record."""

import pytest
from msgspec.structs import replace

from mpc.errors import Malformed
from mpc.kit.header import certificates_by_id
from mpc.reshare import Promises, verify_preimage
from mpc.wire import Promise, decode, encode
from tests.mpc.kits import kit, small_kit
from tests.mpc.simulator import Network, blames, identity, key, reshare_parties

JOINER = identity("C").public


def reshared(network, **named):
    special = {name: {"kits": tuple(map(encode, each))} for name, each in named.items()}
    return network.run(reshare_parties(key("AB", 2, "bip340"), "ABC", "BC", 2, special=special))


def test_joiner_and_record_have_each_kit_that_one_dealer_names():
    network, certificates = Network(), [small_kit(copy).certificate for copy in (0, 1)]
    outcomes = reshared(network, A=certificates[:1], B=certificates[1:])
    expected = {each.header.id: encode(each) for each in certificates}
    assert network.checkpoints[JOINER][-1].kits == verify_preimage(outcomes[JOINER].preimage).kits == expected


WRONG = {
    "twice": lambda own: [own, own],
    "of another key": lambda own: [kit("bip340", "CD", 1, "-").certificate],
    "invented": lambda own: [replace(own, header=replace(own.header, threshold=1))],
}


@pytest.mark.parametrize("named", WRONG.values(), ids=WRONG)
def test_wrong_kit_is_blamed_before_anything_is_recorded_or_dealt(named):
    network = Network()
    assert blames(reshared(network, A=named(small_kit().certificate))[JOINER]) == ({identity("A").public}, False)
    assert not isinstance(network.checkpoints[JOINER][-1], Promises)
    assert max(frame.round for frame in network.sent) == 1


def test_certificates_that_would_not_fit_into_the_record_are_refused():
    with pytest.raises(Malformed, match="too long"):
        certificates_by_id([bytes(16_000), bytes(16_001)], b"")
    with pytest.raises(Malformed, match="not a Certificate"):
        certificates_by_id([bytes(16_000), bytes(16_000)], b"")


def test_promise_without_kits_has_only_the_released_encoding():
    assert encode(Promise(b"", b"")).hex() == "92c400c400"
    with pytest.raises(Malformed):
        decode(Promise, bytes.fromhex("93c400c40090"))
