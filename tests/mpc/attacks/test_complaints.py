"""Tests of complaints about dealers of wrong shares.

A complaint must reveal only the accused dealer's message, and a false complaint must be detected.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any
from unittest.mock import patch

import pytest
from nacl.bindings import crypto_scalarmult

from mpc import channel, dealing
from mpc.channel import Session
from mpc.dealing import Complaint, judge
from mpc.envelope import HEADER_BYTES, make_body, open_body, open_payload
from mpc.errors import Abort, Blame, Malformed
from mpc.group import SECP256K1 as G
from mpc.hello import HelloRound
from mpc.keygen import KeygenResult
from mpc.protocol import BROADCAST, Frame
from mpc.quorums import make_hello
from mpc.reshare import ReshareResult
from mpc.shares import Share
from mpc.sharing import lagrange, ranks
from mpc.wire import KeygenDeal, ReshareDeal, decode, encode
from tests.mpc.dealers import with_wrong_share
from tests.mpc.simulator import (
    Lie,
    Network,
    active_lies,
    blames,
    flipped,
    identities,
    identity,
    import_parties,
    key,
    reshare_parties,
    run_keygen,
    wrong_field,
)

pytestmark = pytest.mark.check

PARTIES = identities("ABC")
CULPRIT, VICTIM, BYSTANDER = (one.public for one in PARTIES)
NAMED = {one.public: one for one in PARTIES}
XS = ranks(NAMED)


@cache
def keygen_with(*lies: Lie) -> tuple[dict[bytes, Any], list[Frame], dict[bytes, Session], dict[bytes, HelloRound]]:
    """Run a key generation with changed messages.

    Return the outcomes, the frames, and each party's session and hello round.
    """
    network, sessions, hello_rounds = Network(), {}, {}
    real = channel._direction_keys

    def watched(hello_round: HelloRound, sid: bytes, coordinates: Any) -> Any:
        hello_rounds[hello_round.me.public] = hello_round
        return real(hello_round, sid, coordinates)

    made = Session.__init__

    def remember(session: Session, *more: Any) -> None:
        made(session, *more)
        sessions[session.me.public] = session

    with (
        patch.object(channel, "_direction_keys", watched),
        patch.object(Session, "__init__", remember),
        active_lies(*lies),
    ):
        outcomes = run_keygen(PARTIES, 2, network)
    return outcomes, network.sent, sessions, hello_rounds


def private_frames(frames: list[Frame]) -> list[Frame]:
    return [frame for frame in frames if frame.receiver]


def opens(frame: Frame, sid: bytes, with_key: bytes) -> bool:
    content = open_body(frame, "message", sid)
    assert content is not None
    return open_payload(with_key, frame.body[:HEADER_BYTES], content) is not None


WRONG_SHARE = wrong_field(CULPRIT, 2, KeygenDeal, "deal", "share", receiver=VICTIM)


def test_complaint_decrypts_only_the_messages_of_the_accused_party_to_the_complainer() -> None:
    outcomes, frames, sessions, _ = keygen_with(WRONG_SHARE)
    complaint = decode(Complaint, outcomes[VICTIM].evidence)
    opened = {frame.slot for frame in private_frames(frames) if opens(frame, sessions[VICTIM].sid, complaint.key)}
    assert opened == {(CULPRIT, VICTIM)}


def test_complaint_with_an_ephemeral_secret_would_decrypt_every_dealers_share() -> None:
    """Show why a complaint must not contain the complaining party's ephemeral secret.

    This secret gives the keys for the messages of all dealers. So a complaint contains only the key for the messages of
    the accused dealer.
    """
    _, frames, sessions, greetings = keygen_with(WRONG_SHARE)
    mine = greetings[VICTIM]
    assert crypto_scalarmult(mine.ephemeral, mine.hellos[BYSTANDER].ephemeral)
    keys = dict(channel._direction_keys(mine, sessions[VICTIM].sid, XS))
    opened = {f.slot for f in private_frames(frames) for k in keys.values() if opens(f, sessions[VICTIM].sid, k[:32])}
    assert opened >= {(CULPRIT, VICTIM), (BYSTANDER, VICTIM)}


def judge_false_complaint(change_it: Callable[[Complaint, dict[bytes, Session], list[Frame]], None]) -> Blame:
    """Let the victim complain about an honest dealer, and return the Blame. `change_it` changes the complaint."""
    _, frames, sessions, _ = keygen_with()
    sealed = next(f for f in frames if f.round == 2 and f.slot == (CULPRIT, VICTIM))
    opening = next(f for f in frames if f.round == 2 and f.slot == (CULPRIT, BROADCAST))
    parsed = decode(Complaint, dealing.complaint(NAMED[VICTIM], sealed, opening, sessions[VICTIM].receive_key(CULPRIT)))
    change_it(parsed, sessions, frames)
    parsed.signature = NAMED[VICTIM].sign("complaint", parsed.private, parsed.opening, parsed.key)
    return judge(encode(parsed), G, sessions[VICTIM].sid, XS)


def body(frames: list[Frame], number: int, slot: tuple[bytes, bytes]) -> bytes:
    return next(frame.body for frame in frames if frame.round == number and frame.slot == slot)


FALSE_COMPLAINTS: dict[str, Callable[[Complaint, dict[bytes, Session], list[Frame]], None]] = {
    "unchanged": lambda c, s, f: None,
    "a key of the other direction": lambda c, s, f: setattr(c, "key", s[CULPRIT].receive_key(VICTIM)),
    "a key of another dealer": lambda c, s, f: setattr(c, "key", s[VICTIM].receive_key(BYSTANDER)),
    "a key of its own": lambda c, s, f: setattr(c, "key", bytes(32)),
    "another dealer's opening": lambda c, s, f: setattr(c, "opening", body(f, 2, (BYSTANDER, BROADCAST))),
    "another round's broadcast": lambda c, s, f: setattr(c, "opening", body(f, 1, (CULPRIT, BROADCAST))),
    "another round's private message": lambda c, s, f: setattr(c, "private", body(f, 3, (CULPRIT, VICTIM))),
    "an opening with a bit flipped": lambda c, s, f: setattr(c, "opening", flipped(c.opening, 150)),
    "a sealed share with a bit flipped": lambda c, s, f: setattr(c, "private", flipped(c.private, 150)),
    "an opening signed by itself": lambda c, s, f: setattr(
        c, "opening", make_body(NAMED[VICTIM], c.opening[:HEADER_BYTES], c.opening[HEADER_BYTES:-64])
    ),
    "a share resealed by itself": lambda c, s, f: setattr(
        c, "private", make_body(NAMED[VICTIM], c.private[:HEADER_BYTES], c.private[HEADER_BYTES:-64])
    ),
}


@pytest.mark.parametrize("change_it", FALSE_COMPLAINTS.values(), ids=FALSE_COMPLAINTS.keys())
def test_false_complaint_blames_the_complainer(change_it: Any) -> None:
    verdict = judge_false_complaint(change_it)
    assert (verdict.culprits, verdict.ban) == ({VICTIM}, False)


def test_complaint_about_a_message_to_another_party_is_refused() -> None:
    """Only the receiver of a message may complain about it. Here another party signs the complaint."""
    with pytest.raises(Malformed):
        judge_false_complaint(lambda c, s, f: setattr(c, "private", body(f, 2, (CULPRIT, BYSTANDER))))


@pytest.mark.parametrize(
    "protocols",
    [lambda: reshare_parties(OLD, "ABCD", "ABD", 2), lambda: import_parties("B", "ABD", 2, (5).to_bytes(32, "big"))],
    ids=["a party that joins", "a recipient of an import"],
)
def test_complaint_about_a_party_that_must_not_deal_blames_the_complainer(protocols: Callable[[], Any]) -> None:
    """Let A complain about D, which sent no sub-share and must not send one. The messages and the key are genuine."""
    network, sessions, made = Network(), {}, Session.__init__

    def remember(session: Session, *more: Any) -> None:
        made(session, *more)
        sessions[session.me.public] = session

    with patch.object(Session, "__init__", remember):
        network.run(protocols())
    sealed, opening = (next(f for f in network.sent if f.round == 2 and f.slot == (D, to)) for to in (A, BROADCAST))
    evidence = dealing.complaint(identity("A"), sealed, opening, sessions[A].receive_key(D))
    assert judge(evidence, G, sessions[A].sid, ranks((A, B, D))).culprits == {A}


def test_complaint_in_a_reshare_does_not_reveal_the_chain_code() -> None:
    """The relay sees the complaint, and could use the chain code to link all addresses of the wallet."""
    with active_lies(wrong_field(A, 2, ReshareDeal, "deal", "share", receiver=D)):
        outcome = Network().run(reshare_parties(OLD, "ABCD", "ABD", 2))[D]
    complaint = decode(Complaint, outcome.evidence)
    opened = open_payload(complaint.key, complaint.private[:HEADER_BYTES], complaint.private[HEADER_BYTES:-64])
    assert opened is not None
    deal = decode(ReshareDeal, opened).deal
    assert deal is not None
    assert deal.chain_code != OLD[A].share.chain_code
    assert judge(outcome.evidence, G, complaint.private[3:35], ranks((A, B, D))).culprits == {A}


OLD = key("ABC", 2)
A, B, C, D = (identity(name).public for name in "ABCD")


class Anything:
    """A value that is equal to every point. It switches off the check of each dealer's constant term."""

    def __eq__(self, other: object) -> bool:
        return True

    __hash__ = None  # type: ignore[assignment]


def reshare_of(results: dict[bytes, Any], *, checked: bool) -> dict[bytes, Any]:
    protocols = reshare_parties(results, "ABCD", "ABD", 2)
    with patch("mpc.reshare.make_hello", hello_with_true_share):
        if checked:
            return Network().run(protocols)
        with patch("mpc.reshare.expected_constant_terms", lambda *more: dict.fromkeys(more[-1], Anything())):
            return Network().run(protocols)


def hello_with_true_share(me, config, old, nonce, ephemeral, share):
    return make_hello(me, config, old, nonce, ephemeral, share and OLD[me.public].share)


def test_dealer_of_a_wrong_share_is_blamed_because_its_constant_term_is_checked() -> None:
    for party, outcome in reshare_of(with_wrong_share(OLD, A), checked=True).items():
        assert party == A or blames(outcome) == ({A}, False)
    for outcome in reshare_of(with_wrong_share(OLD, A), checked=False).values():
        assert type(outcome) is Abort, "without the check the sum is wrong, but nobody can be blamed"


def test_two_dealers_whose_lies_cancel_out_are_both_blamed() -> None:
    """The errors of the two dealers add up to zero, so the new key is right.

    Only the check of each single dealer finds the errors.
    """
    xs = ranks((A, B, C))
    weights = {party: lagrange(G, x, xs.values()) for party, x in xs.items()}
    lies = with_wrong_share(with_wrong_share(OLD, A, pow(weights[A], -1, G.order)), B, -pow(weights[B], -1, G.order))
    outcomes = reshare_of(lies, checked=True)
    for party in (C, D):
        assert blames(outcomes[party]) == ({A, B}, False)
    unchecked = reshare_of(lies, checked=False)
    assert all(isinstance(outcome, ReshareResult) for outcome in unchecked.values())


def test_dealer_with_too_many_commitments_is_blamed() -> None:
    """One commitment more would turn a 2-of-3 key into 3-of-3, and all other checks would pass."""
    honest = dealing.Dealing.__init__

    def longer(self: Any, group: Any, sid: bytes, dealer: bytes, t: int, *more: Any, **named: Any) -> None:
        honest(self, group, sid, dealer, t + (dealer == CULPRIT), *more, **named)

    with patch.object(dealing.Dealing, "__init__", longer):
        outcomes = run_keygen(PARTIES, 2)
        for party in (VICTIM, BYSTANDER):
            assert blames(outcomes[party]) == ({CULPRIT}, False)

    real, combine = dealing.check_opening, G.combine

    def uncounted(group: Any, sid: bytes, dealer: bytes, t: int, *more: Any) -> Any:
        return real(group, sid, dealer, len(more[1].points), *more)

    def padded(group: Any, commitments: Any) -> Any:
        longest = max(map(len, commitments))
        columns = [[points[k] for points in commitments if k < len(points)] for k in range(longest)]
        return tuple(combine(column) for column in columns)

    with (
        patch.object(dealing.Dealing, "__init__", longer),
        patch.object(dealing, "check_opening", uncounted),
        patch("mpc.keygen.add_commitments", padded),
    ):
        outcomes = run_keygen(PARTIES, 2)
        assert all(isinstance(outcome, Malformed) for outcome in outcomes.values()), (
            "Share checks the number of its points too"
        )
        with patch.object(Share, "__post_init__", lambda self: None):
            outcomes = run_keygen(PARTIES, 2)
    assert all(isinstance(outcome, KeygenResult) for outcome in outcomes.values())
    assert {len(outcome.share.feldman) for outcome in outcomes.values()} == {3}
