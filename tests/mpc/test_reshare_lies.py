"""Attacks on resharing: the party that is blamed for each failed check (cryptography.md, section 10).

These tests change only a few fields of messages. Those in tests/mpc/attacks change every field.
"""

from collections.abc import Callable
from typing import Any
from unittest.mock import patch

import pytest

from mpc.dealing import judge
from mpc.envelope import make_body
from mpc.errors import Abort, Blame, Malformed
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.quorums import make_hello
from mpc.reshare import verify_preimage
from mpc.sharing import ranks
from mpc.statements import ReshareRecord
from mpc.wire import Deal, Promise, ReshareDeal, ReshareOpening, decode, encode
from tests.mpc.dealers import WRONG_OPENINGS, lying_dealing, with_wrong_share
from tests.mpc.simulator import (
    Network,
    Stalled,
    active_lies,
    blames,
    change,
    edit,
    equivocating,
    flipped,
    identities,
    identity,
    key,
    reshare_parties,
    wrong_field,
)

OLD = key("ABC", 2)
NAMES, NEW = "ABCD", "ABD"  # C leaves but deals shares, and D joins
CULPRIT, VICTIM, LEAVER, JOINER = (identity(name).public for name in "ABCD")
HONEST = (VICTIM, LEAVER, JOINER)


def run(network: Network | None = None, old: Any = OLD, **special: Any) -> dict[bytes, Any]:
    return (network or Network()).run(reshare_parties(old, NAMES, NEW, 2, special=special))


GOOD = run()


@pytest.mark.parametrize(("alter", "t_more"), WRONG_OPENINGS.values(), ids=WRONG_OPENINGS)
def test_dealer_of_a_wrong_polynomial_is_blamed_by_all(alter: Any, t_more: int) -> None:
    with patch("mpc.reshare.Dealing", lying_dealing(CULPRIT, alter, t_more)):
        outcomes = run()
    for party in HONEST:
        assert blames(outcomes[party]) == ({CULPRIT}, False)


def test_dealer_of_a_wrong_share_is_blamed() -> None:
    """It proves its true share in the hello, so only the check of its constant term finds the culprit."""

    def true_hello(me, config, old, nonce, ephemeral, share):
        return make_hello(me, config, old, nonce, ephemeral, share and OLD[me.public].share)

    with patch("mpc.reshare.make_hello", true_hello):
        outcomes = run(old=with_wrong_share(OLD, CULPRIT))
    for party in HONEST:
        assert blames(outcomes[party]) == ({CULPRIT}, False)
        assert "constant term" in str(outcomes[party])


def test_commitment_of_a_party_that_does_not_deal_is_blamed() -> None:
    network = Network()
    with active_lies(wrong_field(JOINER, 1, Promise, "commitment", to=bytes(32), private=False)):
        outcomes = run(network)
    assert blames(outcomes[VICTIM]) == ({JOINER}, False)
    assert network.last_round(VICTIM) == 1, "the victim dealt shares after a lie in R1"


def test_share_from_a_party_that_does_not_deal_is_blamed() -> None:
    deal = Deal(share=bytes(32), chain_code=bytes(32))
    with active_lies(wrong_field(JOINER, 2, ReshareDeal, "deal", to=deal, receiver=VICTIM)):
        outcomes = run()
    assert blames(outcomes[VICTIM]) == ({JOINER}, False)


def test_wrong_share_is_proved_to_other_parties() -> None:
    network = Network()
    with active_lies(wrong_field(CULPRIT, 2, ReshareDeal, "deal", "share", receiver=JOINER)):
        outcomes = run(network)
    blame = outcomes[JOINER]
    assert isinstance(blame, Blame)
    coordinates = ranks(one.public for one in identities(NEW))
    sid = next(frame.body[3:35] for frame in network.sent if frame.round == 1)
    assert judge(blame.evidence, G, sid, coordinates).culprits == {CULPRIT}
    assert isinstance(outcomes[VICTIM], Stalled)
    with pytest.raises(Malformed):
        judge(blame.evidence, G, sid, {CULPRIT: 1})


def test_equivocation_about_promises_is_detected_by_the_echo() -> None:
    """The culprit sends the same commitment but different PROMISED receipts to different parties. No other check would
    notice this.
    """

    with equivocating(CULPRIT, 1, VICTIM, edit(Promise, change("receipt", to=b"another promise"))) as deliver:
        network = Network(deliver=deliver)
        outcomes = run(network)
    for party in HONEST:
        assert type(outcomes[party]) is Abort
        assert "different broadcasts" in outcomes[party].reason
    assert not [frame for frame in network.sent if frame.round > 2]


def test_voter_can_verify_the_result_from_the_preimage() -> None:
    result = GOOD[JOINER]
    statement = verify_preimage(result.preimage, OLD[LEAVER].share.description())
    assert (statement.rid, statement.k, statement.digest) == (result.rid, result.k, result.digest)
    assert statement.gid_new == result.gid_new
    assert statement.public_key == OLD[CULPRIT].share.public_key
    assert set(statement.dealers) == {CULPRIT, VICTIM, LEAVER}
    assert (statement.d, statement.new_t) == (2, 2)
    assert statement.public_shares == result.share.public_shares
    assert statement.description == result.share.description()
    assert OLD[CULPRIT].share.chain_code not in result.preimage


def with_changed_broadcast(
    kind: Any, alter: Callable[[Any], None], name: str = "A"
) -> Callable[[tuple[bytes, ...]], Any]:
    """Return a function that replaces A's broadcast in a round by a changed one, signed by the party `name`."""

    def changed(body: bytes) -> bytes:
        return make_body(identity(name), body[:99], edit(kind, alter)(body[99:-64]))

    return lambda bodies: tuple(changed(body) if body[35:67] == CULPRIT else body for body in bodies)


def without(bodies: tuple[Any, ...]) -> tuple[Any, ...]:
    return bodies[1:]


def add_departing_party(record: ReshareRecord) -> None:
    record.fields.new_identities = tuple(sorted((*record.fields.new_identities, LEAVER)))


def remove_a_participant(record: ReshareRecord) -> None:
    for name in ("participants", "round_1", "round_2"):
        change(name, to=without)(record)


# Most of these changes give a wrong session id. test_statements.py keeps the id fixed, to test the other checks.
RECORDS: dict[str, Callable[[ReshareRecord], None]] = {
    "another version": change("version", to=1),
    "another valid d": change("fields", "deletions_required", to=3),
    "another k": change("k", to=2),
    "another room": change("fields", "room", to="another"),
    "more time to vote": change("fields", "vote_by", to=1),
    "another key of a hello": lambda record: change("nonce")(record.participants[0][1]),
    "another role": lambda record: change("role", to="existing")(record.participants[0][1]),
    "new threshold": change("fields", "new_t", to=3),
    "new quorum of others": change(
        "fields", "new_identities", to=tuple(sorted(identity(name).public for name in "XYZ"))
    ),
    "new quorum of fewer": change("fields", "new_identities", to=tuple(sorted((CULPRIT, JOINER)))),
    "new quorum of more": add_departing_party,
    "no old quorum": change("fields", "gid", to=None),
    "old threshold": change("fields", "old_t", to=3),
    "old public shares": change("fields", "public_shares", to=lambda points: points[::-1]),
    "a participant missing": remove_a_participant,
    "R1 of one party missing": change("round_1", to=without),
    "R2 in another order": change("round_2", to=lambda bodies: bodies[::-1]),
    "R1 in place of R2": lambda record: setattr(record, "round_2", record.round_1),
    "another commitment": change("round_1", to=with_changed_broadcast(Promise, change("commitment"))),
    "another promise": change("round_1", to=with_changed_broadcast(Promise, change("receipt", to=b"another"))),
    "another promise, signed by another": change(
        "round_1", to=with_changed_broadcast(Promise, change("receipt", to=b"x"), "B")
    ),
    "an opening missing": change("round_2", to=with_changed_broadcast(ReshareOpening, change("opening", to=None))),
    "another blind": change("round_2", to=with_changed_broadcast(ReshareOpening, change("opening", "blind"))),
    "another signature": change("round_2", to=lambda bodies: (flipped(bodies[0]), *bodies[1:])),
    "not a message": change("round_2", to=lambda bodies: tuple(b"junk" for _ in bodies)),
}


@pytest.mark.parametrize("alter", RECORDS.values(), ids=RECORDS.keys())
def test_changed_preimage_is_refused(alter: Callable[[ReshareRecord], None]) -> None:
    record = decode(ReshareRecord, GOOD[JOINER].preimage)
    alter(record)
    with pytest.raises(Malformed):
        verify_preimage(encode(record))


def test_preimage_about_another_old_quorum_is_refused() -> None:
    known = OLD[LEAVER].share.description()
    known.gid = TH("another generation")
    with pytest.raises(Malformed, match="version is unknown"):
        verify_preimage(GOOD[JOINER].preimage, known)


def test_digest_covers_the_whole_preimage() -> None:
    statement = verify_preimage(GOOD[JOINER].preimage)
    assert statement.digest == GOOD[JOINER].digest == TH("digest/reshare", GOOD[JOINER].preimage)
    assert statement.gid_new == TH("gid", statement.digest)
