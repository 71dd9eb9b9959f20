"""Attacks on signing with ECDSA: the right party is blamed for each failed check (cryptography.md, section 8)."""

from typing import Any
from unittest.mock import patch

from mpc.channel import Session
from mpc.errors import Abort
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.protocol import BROADCAST, Frame
from mpc.sign import PairCheck, SignRequest, _commit, _is_multiple, _Signer
from mpc.wire import Commitment, SignExtension, SignProduct, SignShare, encode
from tests.mpc.dealers import with_wrong_share
from tests.mpc.simulator import (
    Lie,
    Network,
    active_lies,
    blames,
    edit,
    equivocating,
    flipped,
    identities,
    key,
    run_sign,
    wrong_field,
)

DIGEST = TH("test/message")
KEY = key("ABC", 2)
PARTIES = identities("ABC")
CULPRIT, VICTIM, BYSTANDER = (one.public for one in PARTIES)
PAIR = PARTIES[:2]


def request(size: int = 2, **more: Any) -> SignRequest:
    return SignRequest(**{"room": "room", "size": size, "digest": DIGEST, **more})


def in_product(field: str, to: Any) -> Lie:
    """Return a `Lie` that changes a field of the message that the victim gets in round 2."""
    return wrong_field(CULPRIT, 2, SignProduct, field, to=to, receiver=VICTIM)


def every_scalar_flipped(data: bytes) -> bytes:
    """Change every masked input in Alice's message, because Bob ignores about half of them."""
    return b"".join(flipped(data[at : at + 32]) for at in range(0, 43_776, 32)) + data[43_776:]


OTHER_POINT = G.base_mul(77).to_bytes()
# A changed message for each check of round 2 that leads to a ban.
BANNED_IN_ROUND_2: dict[str, Lie] = {
    "every row of the product": in_product("product", every_scalar_flipped),
    "η": in_product("product", lambda data: flipped(data, 43_776 + 31)),
    "μ": in_product("product", flipped),
    "R": in_product("nonce_point", OTHER_POINT),
    "pk": in_product("key_point", OTHER_POINT),
    "Γu": in_product("gamma_u", OTHER_POINT),
    "Γv": in_product("gamma_v", OTHER_POINT),
}


def test_all_failed_checks_of_round_2_give_the_same_reason() -> None:
    reasons = set()
    for lie in BANNED_IN_ROUND_2.values():
        with active_lies(lie):
            outcome = run_sign(KEY, PAIR, request())[VICTIM]
        assert blames(outcome) == ({CULPRIT}, True)
        reasons.add(outcome.reason)
    assert len(reasons) == 1


def test_party_that_commits_to_another_nonce_than_it_multiplies_is_banned() -> None:
    """Only the check that compares the nonce with the result of the multiplication finds the lie."""
    blind = TH("blind")

    def commit(session_sid: bytes) -> bytes:
        return _commit(session_sid, CULPRIT, OTHER_POINT, blind)

    frame = Session._frame

    def lying(session: Session, number: int, receiver: bytes, payload: bytes) -> Frame:
        if (session.me.public, number, receiver) == (CULPRIT, 1, BROADCAST):
            payload = encode(Commitment(commitment=commit(session.sid)))
        return frame(session, number, receiver, payload)

    def open_other(message: SignProduct) -> None:
        message.nonce_point, message.blind = OTHER_POINT, blind

    lie = Lie(CULPRIT, 2, edit(SignProduct, open_other), receiver=VICTIM)
    with patch.object(Session, "_frame", lying), active_lies(lie):
        outcome = run_sign(KEY, PAIR, request())[VICTIM]
    assert blames(outcome) == ({CULPRIT}, True)


def test_all_cheaters_are_banned_together() -> None:
    culprits, victim = PARTIES[:2], PARTIES[2].public
    lies = [wrong_field(one.public, 2, SignProduct, "gamma_u", to=OTHER_POINT, receiver=victim) for one in culprits]
    with active_lies(*lies):
        outcome = run_sign(KEY, PARTIES, request(3))[victim]
    assert blames(outcome) == ({one.public for one in culprits}, True)


def test_wrong_key_share_aborts_without_blame() -> None:
    network = Network()
    outcome = run_sign(with_wrong_share(KEY, CULPRIT), PAIR, request(), network)[VICTIM]
    assert type(outcome) is Abort
    assert "add up" in outcome.reason
    assert not [frame for frame in network.sent if frame.round == 3]


def test_signature_with_a_negated_sum_is_refused() -> None:
    """The last party can negate the sum of all shares. The signature stays valid, but its recovery id is wrong."""
    honest = {}
    share = _Signer.signature_share

    def watched(signer: _Signer, digest: bytes, x_of_nonce: int) -> SignShare:
        honest[signer._session.me.public] = share(signer, digest, x_of_nonce)
        return honest[signer._session.me.public]

    def negate(message: SignShare) -> None:
        total = sum(G.decode_scalar(one.w) for one in honest.values())
        message.w = G.encode_scalar(G.decode_scalar(message.w) - 2 * total)

    lie = Lie(CULPRIT, 3, edit(SignShare, negate), private=False)
    with patch.object(_Signer, "signature_share", watched), active_lies(lie):
        outcome = run_sign(KEY, PAIR[::-1], request())[VICTIM]
    assert set(honest) == {CULPRIT, VICTIM}
    assert type(outcome) is Abort


def test_equivocation_about_commitments_ends_without_a_signature() -> None:
    """The bystander gets another commitment and blames the culprit. The victim only notices that broadcasts differ."""
    other = encode(Commitment(commitment=TH("other")))
    with equivocating(CULPRIT, 1, BYSTANDER, lambda _: other) as deliver:
        network = Network(deliver=deliver)
        outcomes = run_sign(KEY, PARTIES, request(3), network)
    assert type(outcomes[VICTIM]) is Abort
    assert blames(outcomes[BYSTANDER]) == ({CULPRIT}, False)
    assert not [frame for frame in network.sent if frame.round == 3 and frame.sender != CULPRIT]


def test_pairs_are_checked_in_order_until_one_fails() -> None:
    network = Network()
    with active_lies(wrong_field(CULPRIT, 1, SignExtension, "extension")):
        outcomes = run_sign(KEY, PARTIES, request(3), network)
    for honest in (VICTIM, BYSTANDER):
        assert blames(outcomes[honest]) == ({CULPRIT}, True)
        checks = [item.peer for item in network.checkpoints[honest] if isinstance(item, PairCheck)]
        assert checks == [CULPRIT]
    honest_network = Network()
    run_sign(KEY, PARTIES, request(3), honest_network)
    seen = [item.psid for items in honest_network.checkpoints.values() for item in items if isinstance(item, PairCheck)]
    assert len(seen) == len(set(seen)) == 6


def test_check_of_multiples_fails_for_a_sum_that_is_the_identity() -> None:
    assert _is_multiple(6, G.base_mul(7), 40, G.base_mul(2))
    assert not _is_multiple(6, G.base_mul(7), 40, G.base_mul(-40))
    assert not _is_multiple(6, G.base_mul(7), 40, G.base_mul(3))
