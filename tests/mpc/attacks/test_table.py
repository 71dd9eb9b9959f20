"""Tests that change every field of every message, and check who is blamed and that the old key still signs.

The fields are in `places`, the changes in `manipulations`, and the expected results in the modules `table_…`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from functools import cache
from typing import Any

import pytest

from mpc.errors import Abort, Blame, ParameterMismatch
from mpc.hashing import TH
from mpc.schemes import group_of
from tests.mpc.attacks import table_batch, table_export, table_frost, table_keygen, table_reshare, table_sign
from tests.mpc.attacks.attacker import BYSTANDER, CULPRIT, DIGEST, JOINER, VICTIM, Attacker, attack, earlier_messages
from tests.mpc.attacks.manipulations import Manipulation, manipulations
from tests.mpc.attacks.places import (
    ATTACKED,
    FROST,
    NOT_SENT,
    PLACES,
    Place,
    Spot,
    all_spots,
    message_types,
    spots_of,
    types_in,
)
from tests.mpc.attacks.verdicts import Row, Verdict
from tests.mpc.simulator import Stalled, batch_item, identities, key, run_sign

pytestmark = pytest.mark.check

TABLES = {
    "keygen": table_keygen.ROWS,
    "sign": table_sign.ROWS,
    "batch": table_batch.ROWS,
    "reshare": table_reshare.ROWS,
    "export": table_export.EXPORT,
    "import": table_export.IMPORT,
    **{
        f"{protocol} {scheme}": table
        for scheme in FROST
        for protocol, table in (
            ("keygen", table_frost.KEYGEN),
            ("frost", table_frost.SIGN),
            ("batch", table_batch.FROST),
            ("reshare", table_frost.RESHARE),
            ("export", table_export.EXPORT_BARE),
            ("import", table_export.IMPORT_BARE),
        )
    },
}


def parties_of(place: Place) -> tuple[bytes, ...]:
    if place.protocol == "export":
        return CULPRIT, VICTIM
    return (CULPRIT, VICTIM, BYSTANDER, *((JOINER,) if place.protocol == "reshare" else ()))


def row_of(spot: Spot, liar: bytes) -> Row:
    special = table_reshare.JOINERS if liar == JOINER else {}
    return special.get(spot.name, TABLES[spot.place.session_type][spot.name])


def changes_of(spot: Spot) -> list[Manipulation]:
    return list(manipulations(spot.field_type, group_of(spot.place.scheme)))


def joiner_sends(spot: Spot) -> bool:
    """Return whether a party that joins in a reshare sends this field."""
    not_sent = {"fields.deletions_required", "deal", "opening", *(name.split()[-1] for name in table_reshare.DESCRIBED)}
    not_sent -= {"fields.scheme"}
    allowed = spot.place.scheme == "ecdsa" or not spot.place.private
    return spot.place.protocol == "reshare" and allowed and not {".".join(spot.path), spot.path[0]} & not_sent


def cases() -> list[Any]:
    """Return (field, manipulation, attacker) for all tests. The attacker is the party `CULPRIT`. In some reshare tests
    it is `JOINER`, which is new in the quorum.

    CI attacks each field with one manipulation, and takes the next one for the next field.
    """
    in_ci = {spot: changes_of(spot)[number % len(changes_of(spot))].name for number, spot in enumerate(all_spots())}
    found = [(spot, CULPRIT, one) for spot in all_spots() for one in changes_of(spot)]
    found += [(spot, JOINER, one) for spot, _, one in found if joiner_sends(spot)]
    return [
        pytest.param(
            spot,
            one,
            liar,
            id=f"{spot}: {one.name}{' by a joiner' * (liar == JOINER)}",
            marks=() if one.name == in_ci[spot] else pytest.mark.long,
        )
        for spot, liar, one in found
    ]


def test_every_field_has_a_row_and_every_row_a_field() -> None:
    rows: dict[str, set[str]] = {session_type: set() for session_type in TABLES}
    for spot in all_spots():
        rows[spot.place.session_type].add(spot.name)
    for session_type, table in TABLES.items():
        if session_type.endswith("ed25519"):  # shares its table with BIP340, where the tests change more fields
            assert rows[session_type] < set(table)
        else:
            assert rows[session_type] == set(table)


def test_every_message_type_is_sent_or_listed_as_not_sent() -> None:
    assert message_types() == set.union(*map(types_in, PLACES)) | set(NOT_SENT)
    assert not set.union(*map(types_in, PLACES)) & set(NOT_SENT)


@pytest.mark.parametrize("session_type", TABLES)
def test_honest_session_sends_exactly_the_listed_messages(session_type: str) -> None:
    """Each message has the type that `places` lists, each listed message is sent, and all parties succeed."""
    listener = Attacker()
    outcomes, network = attack(session_type, listener)
    assert not [outcome for outcome in outcomes.values() if isinstance(outcome, Exception)]
    assert set(listener.messages) == {place for place in PLACES if place.session_type == session_type}
    assert {(frame.round, bool(frame.receiver)) for frame in network.sent} == {
        (place.round, place.private) for place in PLACES if place.session_type == session_type
    }


def test_every_row_with_a_lie_that_has_no_consequence_gives_the_reason() -> None:
    known = {one.name for spot in all_spots() for one in changes_of(spot)}
    for table in (*TABLES.values(), table_reshare.JOINERS):
        for name, row in table.items():
            mild = {row.lie, *row.but.values()} & {Verdict.DONE, Verdict.STALLED}
            assert row.why or not mild, name
            assert set(row.but) <= known, name


@pytest.mark.parametrize(("spot", "manipulation", "liar"), cases())
def test_manipulated_field_leads_to_the_expected_verdict(spot: Spot, manipulation: Manipulation, liar: bytes) -> None:
    place, row = spot.place, row_of(spot, liar)
    attacker = Attacker(liar, row.victim, spot, manipulation, earlier_messages(place.session_type, row.victim))
    outcomes, network = attack(place.session_type, attacker)
    assert attacker.changed == (manipulation.name not in row.same)
    if not attacker.changed:
        return
    expected = row.verdict(manipulation, hello=place.round == 0)
    honest = [party for party in parties_of(place) if party != liar]
    for party in (row.victim,) if place.private else honest:
        assert verdict_of(outcomes[party]) == expected, repr(outcomes[party])
        if expected is not Verdict.DONE:
            last = max(frame.round for frame in network.sent if frame.sender == party)
            assert last <= place.round + row.found_after.get(manipulation.kind, 0), (
                "the receiver continued after the lie"
            )
    for party in honest:
        outcome = outcomes[party]
        if isinstance(outcome, Blame):
            assert outcome.culprits == {liar}, "an honest party is blamed"
        if expected is not Verdict.DONE and not row.others_finish:
            assert isinstance(outcome_of_attacked_item(outcome), Exception), "an honest party has a result"
    if place.protocol not in ("keygen", "import") and place.round and expected is not Verdict.DONE:
        assert material(place.scheme) == UNTOUCHED[place.scheme]
        assert_key_still_signs(place.scheme, banned=expected is Verdict.BANNED)


GARBLED: dict[str, Callable[[bytes], bytes]] = {
    "cut": lambda payload: payload[:-1],
    "a surplus byte": lambda payload: payload + b"\xc0",
    "another encoding": lambda payload: b"\xdc\x00" + bytes((payload[0] & 15,)) + payload[1:],
    "a field more": lambda payload: bytes((payload[0] + 1,)) + payload[1:] + b"\xc0",
    "a field less": lambda payload: bytes((payload[0] - 1,)) + payload[1:],
    "nothing": lambda payload: b"",
    "no array": lambda payload: b"junk",
}


@pytest.mark.parametrize("garble", GARBLED.values(), ids=GARBLED.keys())
@pytest.mark.parametrize("place", [p for p in PLACES if p.round and p.scheme != "ed25519"], ids=str)
def test_sender_of_an_unparsable_message_is_blamed_in_the_same_round(
    place: Place, garble: Callable[[bytes], bytes]
) -> None:
    """The sender is blamed because it has signed the message.

    Only a hello that does not parse is dropped without blame.
    """
    spot = next(spots_of(place))
    victim = row_of(spot, CULPRIT).victim
    outcomes, network = attack(place.session_type, Attacker(victim=victim, spot=spot, garble=garble))
    honest = [party for party in parties_of(place) if party != CULPRIT]
    for party in (victim,) if place.private else honest:
        assert verdict_of(outcomes[party]) is Verdict.BLAMED, repr(outcomes[party])
        assert outcomes[party].culprits == {CULPRIT}
        assert max(frame.round for frame in network.sent if frame.sender == party) <= place.round


def outcome_of_attacked_item(outcome: Any) -> Any:
    """Return the outcome. For a batch, return the outcome of the request whose messages were changed."""
    return outcome[ATTACKED] if isinstance(outcome, tuple) else outcome


def verdict_of(outcome: Any) -> Verdict:
    outcome = outcome_of_attacked_item(outcome)
    if isinstance(outcome, Blame):
        return Verdict.BANNED if outcome.ban else Verdict.BLAMED
    if isinstance(outcome, ParameterMismatch):
        return Verdict.NAMED
    if isinstance(outcome, Abort):
        return Verdict.ABORTED
    if isinstance(outcome, Stalled):
        return Verdict.STALLED
    assert not isinstance(outcome, Exception), repr(outcome)
    return Verdict.DONE


def material(scheme: str) -> bytes:
    """Return a hash of all key shares and pairwise states that the parties store for the attacked key."""
    parts = [each for one in key("ABC", 2, scheme).values() for each in (one.share, *one.pairs.values())]
    return TH("test/material", *(part.encode() for part in parts))


UNTOUCHED = {scheme: material(scheme) for scheme in ("ecdsa", *FROST)}


@cache
def assert_key_still_signs(scheme: str, banned: bool) -> None:
    """Fail unless the old shares still sign. After a ban, the victim signs with an honest party."""
    by_name = {one.public: one for one in identities("ABC")}
    both, results = [by_name[CULPRIT], by_name[VICTIM]], dict(key("ABC", 2, scheme))
    request = batch_item(scheme, 0, DIGEST)
    if banned:
        for party in (VICTIM, BYSTANDER):
            pairs = {peer: pair for peer, pair in results[party].pairs.items() if peer != CULPRIT}
            results[party] = dataclasses.replace(results[party], pairs=pairs)
        refused = run_sign(results, both, request)[VICTIM]
        assert type(refused) is Abort
        assert "no OT set-up" in refused.reason
        both = [by_name[VICTIM], by_name[BYSTANDER]]
    assert not any(isinstance(outcome, Exception) for outcome in run_sign(results, both, request).values())
