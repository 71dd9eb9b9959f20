"""Tests of a reshare's hello round: required participants, equal parameters, and the id and number of the attempt."""

from typing import Any

import pytest
from msgspec.structs import replace

from mpc.attempt import HelloComplete, complete_hellos, verify_hellos
from mpc.envelope import pack_bodies, unpack_bodies
from mpc.errors import Abort, Malformed, ParameterMismatch
from mpc.group import SECP256K1 as G
from mpc.quorums import deletions_range
from mpc.reshare import ReshareResult
from mpc.statements import verify_preimage
from mpc.wire import Description, Hello, ReshareExtra, ReshareFields, encode
from tests.mpc.reshares import OLD, PUBLIC_KEY, SORTED, A, B, C, run, state_protocol
from tests.mpc.simulator import Network, identity, key, reshare_parties

pytestmark = pytest.mark.check

KNOWN = OLD[A].share.description()


def hello_complete(network: Network, party: bytes) -> HelloComplete:
    return next(item for item in network.checkpoints[party] if isinstance(item, HelloComplete))


def test_all_parties_and_the_signed_hellos_give_the_same_attempt() -> None:
    network = Network()
    run("ABCD", "ABD", 2, network, A={"highest_k": 4, "receipts": (b"one", b"two")}, B={"highest_k": 2})
    completes = [hello_complete(network, party) for party in network.checkpoints]
    assert len(completes) == 4
    for complete in completes:
        assert complete == completes[0] == verify_hellos(complete.hellos)
    first = completes[0]
    assert (first.k, first.gid, first.d, first.f, first.p) == (5, OLD[A].gid, 2, 0, 2)
    assert (set(first.dealers), set(first.participants)) == ({A, B, C}, {A, B, C, identity("D").public})
    assert first.receipts[A] == (b"one", b"two")
    assert (first.fields.store_by, first.fields.vote_by, first.old_t, first.new_t) == (120, 604_800, 2, 2)


def test_number_of_an_attempt_does_not_depend_on_joiners() -> None:
    """A joining party could otherwise state the highest number, and block all later attempts."""
    network = Network()
    run("ABCD", "ABD", 2, network, A={"highest_k": 4}, D={"highest_k": 2**31 - 2})
    assert {hello_complete(network, party).k for party in network.checkpoints} == {5}


@pytest.mark.parametrize(
    ("seen", "numbered"),
    [
        ({"A": 2**16, "B": 0}, 2**16 + 1),
        ({"A": 2**16 + 1, "B": 0}, 2**16 + 1),
        ({"A": 2**31 - 2, "B": 0}, 2**16 + 1),
        ({"A": 2**31 - 2, "B": 2**31 - 2, "C": 2**31 - 2}, None),
        ({"A": 2**31 - 3, "B": 2**31 - 3, "C": 2**31 - 3}, 2**31 - 2),
    ],
    ids=["largest step", "more than a step", "one liar", "no number left", "the last number"],
)
def test_one_old_party_can_not_use_up_the_numbers_of_attempts(seen: dict[str, int], numbered: int | None) -> None:
    network = Network()
    outcomes = run("ABC", "ABC", 2, network, **{name: {"highest_k": k} for name, k in seen.items()})
    if numbered is not None:
        assert {hello_complete(network, party).k for party in network.checkpoints} == {numbered}
        return
    assert not any(isinstance(c, HelloComplete) for found in network.checkpoints.values() for c in found)
    assert all(isinstance(outcome, Abort) for outcome in outcomes.values())


def test_two_attempts_have_different_ids() -> None:
    networks = [Network(), Network()]
    for network in networks:
        run("ABC", "ABC", 2, network)
    first, second = (hello_complete(network, A) for network in networks)
    assert first.rid != second.rid
    assert first.gid == second.gid


DIFFERENT = {"d": 3, "size": 4, "new_t": 3}


@pytest.mark.parametrize("name", DIFFERENT)
def test_different_parameters_are_named_after_the_hellos(name: str) -> None:
    network = Network()
    outcomes = run("ABC", "ABC", 2, network, A={name: DIFFERENT[name]})
    for party in (B, C):
        assert isinstance(outcomes[party], ParameterMismatch)
        assert outcomes[party].field == ("deletions_required" if name == "d" else name)
    assert not network.checkpoints


@pytest.mark.parametrize("name", ["store_by", "vote_by"])
def test_deadlines_may_differ(name: str) -> None:
    network = Network()
    outcomes = run("ABC", "ABC", 2, network, A={name: 5})
    complete = hello_complete(network, B)
    assert (getattr(complete.fields, name), verify_hellos(complete.hellos)) == (5, complete)
    assert {verify_preimage(outcome.preimage).rid for outcome in outcomes.values()} == {complete.rid}


@pytest.mark.parametrize("outdated", "ACD", ids=["stayer", "leaver", "joiner"])
def test_nobody_promises_or_deals_if_one_party_states_the_outdated_protocol(outdated, monkeypatch):
    state_protocol(monkeypatch, "reshare", {identity(outdated).public})
    outcomes = run("ABCD", "ABD", 2, network := Network())
    assert [outcome.field for outcome in outcomes.values()] == ["protocol"] * 4
    assert not network.checkpoints


def test_stored_hellos_verify_only_if_all_state_one_known_protocol(monkeypatch):
    def hellos(protocol):
        with monkeypatch.context() as patch:
            state_protocol(patch, protocol, {A, B, C})
            run("ABC", "ABC", 2, network := Network())
        return unpack_bodies(hello_complete(network, A).hellos)

    outdated, current, unknown = map(hellos, ("reshare", "reshare/2", "reshare/0"))
    for bodies in (outdated, current):
        assert verify_hellos(pack_bodies(bodies)).participants == SORTED
    for bodies in (unknown, (outdated[0], *current[1:])):
        with pytest.raises(Malformed, match="protocol"):
            verify_hellos(pack_bodies(bodies))


@pytest.mark.parametrize("liar", ["A", "D"], ids=["an old party", "a joining party"])
def test_one_party_can_not_choose_the_number_of_deletions(liar: str) -> None:
    """A party could otherwise require so many deletions that one unavailable party blocks the key for ever."""
    network = Network()
    outcomes = run("ABCD", "ABD", 2, network, **{liar: {"d": 3}})
    assert {outcome.field for outcome in outcomes.values()} == {"deletions_required"}
    assert not network.checkpoints
    agreed = run("ABCD", "ABD", 2, Network(), **{name: {"d": 3} for name in "ABC"})
    assert all(isinstance(outcome, ReshareResult) for outcome in agreed.values())


def test_different_generations_are_a_parameter_mismatch() -> None:
    parties = reshare_parties({**OLD, A: key("ABC", 3)[A]}, "ABC", "ABC", 2)
    outcomes = Network().run(parties)
    assert {outcome.field for outcome in outcomes.values()} == {"gid"}


@pytest.mark.parametrize(
    ("names", "new", "special", "reason"),
    [
        pytest.param(
            "ABC",
            "ABC",
            {"A": {"d": 3}, "B": {"d": 3, "deals": False}, "C": {"d": 3}},
            "2 old parties deal, 3",
            id="p is t + f",
        ),
        pytest.param("ABC", "ABD", {}, "not in the room", id="a new party is missing"),
        pytest.param("DE", "DE", {}, "no party in the room knows", id="no old party"),
        pytest.param("ABD", "D2", {}, "not in the room", id="an unknown new party"),
        pytest.param("ABDE", "DE", {}, "no old party is in the new quorum", id="no old party remains"),
    ],
)
def test_reshare_without_a_required_participant_aborts(
    names: str, new: str, special: dict[str, Any], reason: str
) -> None:
    outcomes = run(names, new, 2, **special)
    outcome = next(iter(outcomes.values()))
    assert type(outcome) is Abort, outcome
    assert reason in outcome.reason


@pytest.mark.parametrize(("field", "value"), [("expected_pubkey", G.generator.to_bytes()), ("old_threshold", 3)])
def test_joiner_checks_the_expected_key_and_threshold(field: str, value: Any) -> None:
    outcomes = run("ABCD", "ABD", 2, D={field: value})
    joiner = outcomes[identity("D").public]
    assert isinstance(joiner, ParameterMismatch)
    assert joiner.field == field
    right = {"expected_pubkey": PUBLIC_KEY, "old_threshold": 2}
    assert isinstance(run("ABCD", "ABD", 2, D=right)[A], ReshareResult)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"public_key": G.generator.to_bytes()}, "do not belong"),
        ({"public_shares": KNOWN.public_shares[:2]}, "number of public shares"),
        ({"public_shares": (b"\x02" + b"\xff" * 32,) * 3}, "the old quorum: a point"),
        ({"public_key": b"\x02" + b"\xff" * 32}, "the old quorum: a point"),
        ({"identities": tuple(sorted((A, B, C), reverse=True))}, "identities not sorted"),
        ({"t": 1}, "quorum"),
        ({"t": 4}, "quorum"),
        ({"scheme": "rsa"}, "scheme"),
    ],
)
def test_inconsistent_description_is_refused_even_if_all_old_parties_sign_it(
    change: dict[str, Any], reason: str
) -> None:
    with pytest.raises(Abort, match=reason):
        check(replace(KNOWN, **change))


@pytest.mark.parametrize(
    ("new_t", "new"),
    [(1, SORTED), (4, SORTED), (2, (A, A, B)), (2, SORTED[::-1])],
    ids=["t = 1", "t > n", "twice", "order"],
)
def test_invalid_new_quorum_is_refused_even_if_all_hellos_agree(new_t: int, new: tuple[bytes, ...]) -> None:
    with pytest.raises(Abort, match="the new quorum"):
        check(KNOWN, new_t=new_t, new_identities=new)


def check(description: Description, **more: Any) -> None:
    """Run `complete_hellos` with a description of the old quorum that all three old parties state and sign."""
    fields = ReshareFields(
        room="reshare",
        scheme=description.scheme,
        size=3,
        new_identities=more.get("new_identities", SORTED),
        new_t=more.get("new_t", 2),
        store_by=1,
        vote_by=1,
        deletions_required=None,
        gid=description.gid,
        old_identities=description.identities,
        old_t=description.t,
        public_key=description.public_key,
        public_shares=description.public_shares,
        chain_code_hash=description.chain_code_hash,
    )
    extra = encode(ReshareExtra(highest_k=0, receipts=(), description=bytes(64)))
    hello = Hello("reshare", bytes(32), bytes(32), "existing+deals", encode(fields), extra)
    complete_hellos(dict.fromkeys(sorted((A, B, C)), hello), ())


@pytest.mark.parametrize(
    ("n", "t", "expected"), [(2, 2, [1]), (3, 2, [2, 3]), (3, 3, [1]), (4, 2, [3, 4]), (5, 3, [3, 4, 5])]
)
def test_range_of_the_required_deletions(n: int, t: int, expected: list[int]) -> None:
    assert list(deletions_range(n, t)) == expected
