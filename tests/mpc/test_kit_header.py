"""Tests that only all parties of a key can certify a kit's header, and of the counts of its custodians' owners."""

import pytest
from msgspec.structs import replace

from mpc.errors import Malformed
from mpc.group import SECP256K1 as G
from mpc.kit.header import Certificate, Consent, Header, certified, check_custodians, consent_to, fewest_owners
from mpc.wire import encode
from tests.mpc.kits import request_for, small_kit
from tests.mpc.pairs import Draws
from tests.mpc.simulator import flipped, identities, identity, key

PARTIES = [one.public for one in identities("AB")]


def certificate_of(header, names="AB"):
    shares = key(names, 2, "bip340")
    return Certificate(
        header, tuple(consent_to(header, me, shares[me.public].share, Draws("")) for me in identities(names))
    )


CHANGES = {
    "format": lambda _: "vertex-kit/2",
    "scheme": lambda _: "ecdsa",
    "threshold": lambda _: 1,
    **dict.fromkeys(("sid", "gid", "chain_code_hash"), flipped),
    **dict.fromkeys(("parties", "feldman", "custodians"), lambda each: each[::-1]),
}


@pytest.mark.parametrize("field", Header.__struct_fields__)
def test_each_field_is_certified(field):
    certificate, header = small_kit().certificate, small_kit().header
    assert certified(encode(certificate)) == header
    changed = replace(header, **{field: CHANGES[field](getattr(header, field))})
    with pytest.raises(Malformed):
        certified(encode(replace(certificate, header=changed)))


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (lambda a, b: (a,), "one signature of each"),
        (lambda a, b: (a, b, b), "one signature of each"),
        (lambda a, b: (a, Consent(a.signature, b.proof)), "has not signed"),
        (lambda a, b: (a, Consent(b.signature, a.proof)), "has not proved"),
    ],
)
def test_each_party_must_consent(change, cause):
    certificate = small_kit().certificate
    with pytest.raises(Malformed, match=cause):
        certified(encode(replace(certificate, consents=change(*certificate.consents))))


def test_holders_of_another_key_cannot_invent_a_kit():
    header = replace(
        small_kit().header,
        parties=tuple(one.public for one in identities("CD")),
        custodians=request_for(2, "--").custodians,
    )
    with pytest.raises(Malformed, match="has not proved"):
        certified(encode(certificate_of(header, "CD")))


@pytest.mark.parametrize(
    ("changed", "cause"),
    [
        ({"threshold": 3}, "threshold from 1"),
        ({"feldman": ()}, "a quorum needs"),
        ({"feldman": (G.base_mul(1).to_bytes(), G.base_mul(-1).to_bytes())}, "has not proved"),
    ],
)
def test_signed_nonsense_is_malformed(changed, cause):
    with pytest.raises(Malformed, match=cause):
        certified(encode(certificate_of(replace(small_kit().header, **changed))))


def test_unknown_scheme_is_malformed():
    with pytest.raises(Malformed, match="unknown scheme"):
        certified(encode(replace(small_kit().certificate, header=replace(small_kit().header, scheme="rsa"))))


SEVEN = request_for(1, "AB-----").custodians


@pytest.mark.parametrize(
    ("threshold", "custodians", "cause"),
    [
        (0, SEVEN, "threshold from 1"),
        (8, SEVEN, "threshold from 1"),
        (1, request_for(1, "-" * 8).custodians, "1 to 7"),
        (1, (SEVEN[0], replace(SEVEN[1], key=bytes(32))), "not a valid"),
        (1, (SEVEN[0], replace(SEVEN[1], key=SEVEN[0].key)), "same key"),
        (1, request_for(1, "AC").custodians, "not a party"),
    ],
)
def test_invalid_custodians_are_refused(threshold, custodians, cause):
    for valid in (1, 7):
        check_custodians(valid, SEVEN, PARTIES)
    with pytest.raises(ValueError, match=cause):
        check_custodians(threshold, custodians, PARTIES)


@pytest.mark.parametrize(
    ("threshold", "owners", "fewest"), [(2, "abc", 2), (2, "abb", 1), (4, "abbcc", 2), (5, "abbcc", 3), (1, "a", 1)]
)
def test_fewest_owners_take_the_largest_first(threshold, owners, fewest):
    assert fewest_owners(threshold, list(owners)) == fewest


@pytest.mark.parametrize(("quorum", "owned"), [("AB", 0), ("AC", 1), ("BC", 2), ("CD", 3)])
def test_leavers_keep_their_custodians(quorum, owned):
    header = replace(small_kit().header, custodians=request_for(2, "AAB-").custodians)
    assert header.owned_by_leavers([identity(name).public for name in quorum]) == owned
