"""Tests of batches, which make many signatures in one session."""

from __future__ import annotations

from collections import Counter
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from mpc import batch, derive, sign
from mpc.batch import NOT_AGREED, BatchRequest, batch_sign
from mpc.errors import Abort, Blame, ParameterMismatch
from mpc.frost.keys import signing_key
from mpc.group import SECP256K1 as G
from mpc.hashing import TH
from mpc.protocol import BROADCAST, Checkpoint, Release, SeededRng, SystemRng
from mpc.sign import ClaimSid, PairCheck, SignRequest, _Signer
from mpc.signature import Signature
from mpc.wire import (
    BatchOffers,
    Bundle,
    FrostShare,
    SealedBundle,
    SignExtension,
    SignProduct,
    SignShare,
    decode,
    encode,
)
from tests.mpc.simulator import (
    Lie,
    Network,
    Stalled,
    approve,
    batch_item,
    batch_of,
    blames,
    change,
    edit,
    equivocating,
    flipped,
    identities,
    identity,
    key,
    recorded_messages,
    refuse,
    run_sign,
    wrong_field,
)
from tests.mpc.test_frost import is_valid
from tests.mpc.test_sign import assert_valid

pytestmark = pytest.mark.long

SCHEMES = ("ecdsa", "ed25519", "bip340")
PARTIES = identities("ABC")
CULPRIT, VICTIM, BYSTANDER = (one.public for one in PARTIES)
PAIR = PARTIES[:2]


def message(number: int) -> bytes:
    return TH("test/message", bytes((number,)))


def items_of(scheme: str, count: int, **more: Any) -> list[Any]:
    return [batch_item(scheme, index, message(index), **more) for index in range(count)]


def valid(scheme: str, signature: Any, signed: bytes, path: tuple[int, ...] = ()) -> bool:
    """Return whether an independent library accepts the signature.

    For ECDSA, raise an error instead of returning False.
    """
    share = key("ABC", 2, scheme)[VICTIM].share
    if scheme == "ecdsa":
        assert_valid(signature, derive.offset(share.public_key, share.chain_code, path)[1], signed)
        return True
    public = signing_key(scheme, share.public_key, share.chain_code, path).public
    return is_valid(scheme, public.to_bytes(), signed, signature)


@pytest.mark.parametrize("scheme", SCHEMES)
@pytest.mark.parametrize("signers", ["AB", "ABC"])
@pytest.mark.parametrize("count", [1, 2, 17])
def test_all_signers_get_the_same_valid_signatures(scheme: str, signers: str, count: int) -> None:
    size = len(signers)
    requested = [batch_item(scheme, index, message(index), size, path=(index,)) for index in range(count)]
    outcomes = run_sign(key("ABC", 2, scheme), identities(signers), batch_of(*requested, size=size))
    assert len(set(outcomes.values())) == 1, outcomes
    signatures = outcomes[identities(signers)[0].public]
    assert len(signatures) == count
    for index, signature in enumerate(signatures):
        assert valid(scheme, signature, message(index), (index,))


OTHERS: dict[str, Any] = {
    "refused": lambda scheme: None,
    "another message": lambda scheme: batch_item(scheme, 1, message(99)),
    "another path": lambda scheme: batch_item(scheme, 1, message(1), path=(5,)),
}


@pytest.mark.parametrize("other", OTHERS.values(), ids=OTHERS.keys())
@pytest.mark.parametrize("scheme", SCHEMES)
def test_only_items_that_all_signers_request_are_signed(scheme: str, other: Any) -> None:
    requested = items_of(scheme, 3)
    theirs = [requested[0], other(scheme), requested[2]]
    outcomes = run_sign(key("ABC", 2, scheme), PAIR, batch_of(*requested), others={CULPRIT: batch_of(*theirs)})
    for first, second, third in outcomes.values():
        assert valid(scheme, first, message(0))
        assert type(second) is Abort
        assert second.reason == NOT_AGREED
        assert valid(scheme, third, message(2))
    assert outcomes[CULPRIT][::2] == outcomes[VICTIM][::2]


def test_requests_with_different_taproot_tweaks_are_not_signed() -> None:
    one, other = (batch_of(batch_item("bip340", 0, message(0), tweak=tweak)) for tweak in (b"", None))
    outcomes = run_sign(key("ABC", 2, "bip340"), PAIR, one, others={CULPRIT: other})
    assert {str(outcome) for [outcome] in outcomes.values()} == {NOT_AGREED}


@pytest.mark.parametrize("scheme", SCHEMES)
def test_batch_without_a_common_item_ends_after_the_hellos(scheme: str) -> None:
    network, requested = Network(), items_of(scheme, 2)
    others = {CULPRIT: batch_of(requested[0], None), VICTIM: batch_of(None, requested[1])}
    outcomes = run_sign(key("ABC", 2, scheme), PAIR, batch_of(*requested), network, others)
    assert [[str(each) for each in outcome] for outcome in outcomes.values()] == [[NOT_AGREED] * 2] * 2
    assert {frame.round for frame in network.sent} == {0}
    assert network.checkpoints == {}


def offered(*offers: bytes) -> bytes:
    return encode(BatchOffers(offers=offers))


def test_agreed_items_are_those_that_all_parties_offer() -> None:
    mine = (b"1" * 32, b"", b"3" * 32, b"4" * 32)
    session = SimpleNamespace(
        extras={b"a": offered(*mine), b"b": offered(*mine[:2], b"", mine[3]), b"c": offered(*mine)}
    )
    assert batch._agreed_indices(session, mine) == [0, 3]  # type: ignore[arg-type]


@pytest.mark.parametrize("theirs", [(), (b"1" * 32,), (b"1" * 32,) * 3], ids=len)
def test_party_that_offers_another_number_of_items_is_blamed(theirs: tuple[bytes, ...]) -> None:
    mine = (b"1" * 32,) * 2
    session = SimpleNamespace(extras={b"a": offered(*mine), b"b": offered(*theirs)})
    with pytest.raises(Blame) as blamed:
        batch._agreed_indices(session, mine)  # type: ignore[arg-type]
    assert (blamed.value.culprits, blamed.value.ban) == ({b"b"}, False)


def test_batch_of_another_size_or_a_single_request_is_a_parameter_mismatch() -> None:
    results, requested = key("ABC", 2, "ecdsa"), items_of("ecdsa", 2)
    outcomes = run_sign(results, PAIR, batch_of(*requested), others={CULPRIT: batch_of(requested[0])})
    assert {outcome.field for outcome in outcomes.values()} == {"count"}
    outcomes = run_sign(results, PAIR, batch_of(requested[0]), others={CULPRIT: requested[0]})
    assert {type(outcome) for outcome in outcomes.values()} == {ParameterMismatch}
    assert {outcome.field for outcome in outcomes.values()} == {"protocol"}


def test_equal_requests_use_different_randomness() -> None:
    """Three equal requests in a batch must have different multiplication ids (psid), masks, nonces and commitments."""
    psids: Counter[bytes] = Counter()
    real = sign._psid

    def noted(sid: bytes, pair: bytes) -> bytes:
        psids[real(sid, pair)] += 1
        return real(sid, pair)

    requested = [batch_item("ecdsa", index, message(0)) for index in range(3)]
    with patch.object(sign, "_psid", noted), recorded_messages() as sent:
        outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*requested))
    # There are 3 requests with 2 directions each. Both parties compute each id (psid) once.
    assert set(psids.values()) == {2}
    assert len(psids) == 2 * 3
    signatures = outcomes[VICTIM]
    assert len({signature.r for signature in signatures}) == 3
    bundles = [decode(Bundle, payload) for _, receiver, payload in sent if receiver == BROADCAST]
    messages = [item for bundle in bundles for item in bundle.items]
    assert len(set(messages)) == len(messages) == 2 * 2 * 3


@pytest.mark.parametrize("scheme", ["ed25519", "bip340"])
def test_equal_messages_get_different_nonces(scheme: str) -> None:
    requested = [batch_item(scheme, index, message(0)) for index in range(3)]
    outcomes = run_sign(key("ABC", 2, scheme), PAIR, batch_of(*requested))
    assert len({signature[:32] for signature in outcomes[VICTIM]}) == 3


def test_session_id_of_an_item_depends_on_the_batch_the_index_and_the_request() -> None:
    places = [("one", 0, "a"), ("one", 1, "a"), ("one", 0, "b"), ("two", 0, "a")]
    made = [
        batch._ItemChannel(
            SimpleNamespace(sid=TH(session), me=None, parties=(), others=(), roles={}),  # type: ignore[arg-type]
            index,
            TH(request),
        )
        for session, index, request in places
    ]
    assert len({channel.sid for channel in made}) == len(made)


def test_no_label_is_drawn_twice() -> None:
    """Two requests with equal labels would get equal random bytes."""
    labels: Counter[str] = Counter()

    class Noting(SystemRng):
        def draw(self, label: str, size: int) -> bytes:
            labels[label] += 1
            return super().draw(label, size)

    run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 2)), rngs={VICTIM: Noting()})
    assert set(labels.values()) == {1}
    assert {"item/0/nonce", "item/1/nonce"} <= set(labels)


# --- steps that run once per batch --------------------------------------------------------------------------------


@pytest.mark.parametrize("scheme", SCHEMES)
def test_checkpoints_are_reached_once_per_batch(scheme: str) -> None:
    network, requested = Network(), items_of(scheme, 3, size=3)
    theirs = batch_of(requested[0], None, requested[2], size=3)
    run_sign(key("ABC", 2, scheme), PARTIES, batch_of(*requested, size=3), network, {BYSTANDER: theirs})
    sids = set()
    for one in PARTIES:
        *pairs, release = network.checkpoints[one.public]
        others = tuple(other.public for other in PARTIES if other != one)
        sids.add(release.sid)
        if scheme == "ecdsa":  # a pair's OT state must be used only once for each session id
            assert pairs.pop(0) == ClaimSid(release.sid)
        assert [pair.peer for pair in pairs if isinstance(pair, PairCheck)] == (
            list(others) if scheme == "ecdsa" else []
        )
        assert len(pairs) == (2 if scheme == "ecdsa" else 0)
        assert release == Release(release.sid, others, (0, 2))
    assert len(sids) == 1


@pytest.mark.parametrize(("kind", "last_round"), [(ClaimSid, 0), (PairCheck, 1), (Release, 2)])
def test_nothing_is_sent_after_a_refused_checkpoint(kind: type[Checkpoint], last_round: int) -> None:
    network = Network(on_checkpoint=refuse(VICTIM, kind))
    outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 2)), network)
    assert str(outcomes[VICTIM]) == "refused"
    assert isinstance(outcomes[CULPRIT], Stalled)
    assert network.last_round(VICTIM) == last_round


@pytest.mark.parametrize("scheme", SCHEMES)
def test_each_round_sends_one_message_to_each_receiver(scheme: str) -> None:
    network = Network()
    run_sign(key("ABC", 2, scheme), PARTIES, batch_of(*items_of(scheme, 5, size=3), size=3), network)
    slots = [(frame.round, *frame.slot) for frame in network.sent]
    assert len(slots) == len(set(slots)) == (3 * (3 + 2 * 2) if scheme == "ecdsa" else 3 * 3)


# --- cheating -----------------------------------------------------------------------------------------------------


def lie_about(index: int, number: int, kind: Any, *path: str, private: bool = True, to: Any = flipped) -> Lie:
    """Return a `Lie` that changes a field in the message of one request of the batch."""

    def edited(bundle: Any) -> None:
        items = list(bundle.items)
        items[index] = edit(kind, change(*path, to=to))(items[index])
        bundle.items = tuple(items)

    receiver = VICTIM if private else None
    return Lie(CULPRIT, number, edit(SealedBundle if private else Bundle, edited), private, receiver)


CHEATING: dict[str, tuple[str, Any, bool]] = {
    "an extension": ("ecdsa", lambda at: lie_about(at, 1, SignExtension, "extension"), True),
    "a product": ("ecdsa", lambda at: lie_about(at, 2, SignProduct, "product"), True),
    "a nonce": ("ecdsa", lambda at: lie_about(at, 2, SignProduct, "blind"), False),
    "a share": ("ed25519", lambda at: lie_about(at, 2, FrostShare, "z", private=False, to=bytes(32)), False),
}


@pytest.mark.parametrize(("scheme", "lie", "ban"), CHEATING.values(), ids=CHEATING.keys())
@pytest.mark.parametrize("at", [0, 2], ids=["first item", "last item"])
def test_lie_in_one_item_blames_its_sender_and_ends_the_batch(scheme: str, lie: Any, ban: bool, at: int) -> None:
    network = Network()
    with lie(at).active():
        outcomes = run_sign(key("ABC", 2, scheme), PARTIES, batch_of(*items_of(scheme, 3, size=3), size=3), network)
    assert blames(outcomes[VICTIM]) == ({CULPRIT}, ban)
    if scheme == "ecdsa":
        assert network.last_round(VICTIM) < 3, "the victim sent its signature share"
        assert isinstance(outcomes[BYSTANDER], Stalled)


@pytest.mark.parametrize("private", [False, True], ids=["broadcast", "private"])
@pytest.mark.parametrize("items", [lambda own: own[:-1], lambda own: (*own, own[-1])], ids=["one less", "one more"])
def test_sender_of_a_bundle_with_another_number_of_items_is_blamed(private: bool, items: Any) -> None:
    kind = SealedBundle if private else Bundle
    lie = wrong_field(CULPRIT, 1, kind, "items", to=items, private=private)
    network = Network()
    with lie.active():
        outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 2)), network)
    assert blames(outcomes[VICTIM]) == ({CULPRIT}, False)
    assert network.last_round(VICTIM) == 1


def test_extensions_are_checked_in_order_until_one_fails() -> None:
    verified: list[bytes] = []
    real = sign.verify_extension

    def counted(state: Any, psid: bytes, *more: Any) -> Any:
        verified.append(psid)
        return real(state, psid, *more)

    def one_party(party: bytes, checkpoint: Checkpoint) -> Any:
        if party != VICTIM and isinstance(checkpoint, PairCheck):
            raise Abort("only the victim checks")
        return approve(party, checkpoint)

    with lie_about(1, 1, SignExtension, "extension").active(), patch.object(sign, "verify_extension", counted):
        network = Network(on_checkpoint=one_party)
        outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 4)), network)
    assert blames(outcomes[VICTIM]) == ({CULPRIT}, True)
    assert len(verified) == len(set(verified)) == 2


def test_all_items_are_checked_before_a_party_is_blamed() -> None:
    """The time of the checks must not tell a cheater for which request its guess was wrong."""
    checked: list[bytes] = []
    real = _Signer._take_product

    def counted(signer: _Signer, peer: bytes, product: SignProduct) -> Any:
        if peer == CULPRIT:
            checked.append(signer.sid)
        return real(signer, peer, product)

    with lie_about(0, 2, SignProduct, "product").active(), patch.object(_Signer, "_take_product", counted):
        outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 3)))
    assert blames(outcomes[VICTIM]) == ({CULPRIT}, True)
    assert outcomes[VICTIM].reason == "the checks of round 2 failed"
    assert len(set(checked)) == 3


def ending(error: Exception) -> Any:
    """Return the protocol of one request. The protocol ends immediately with this error."""
    raise error
    yield


def test_a_ban_comes_before_a_strike_and_both_before_an_abort() -> None:
    strike, bans = Blame({b"a"}, "a strike"), [Blame({name}, "a ban", ban=True) for name in (b"b", b"c")]
    for errors, culprits, ban in (
        ([Abort("nobody"), strike, *bans], {b"b", b"c"}, True),
        ([Abort("nobody"), strike], {b"a"}, False),
    ):
        items = dict(enumerate(map(ending, errors)))
        with pytest.raises(Blame) as blamed:
            batch._advance(items, dict.fromkeys(items), {})
        assert (blamed.value.culprits, blamed.value.ban) == (culprits, ban)


def test_invalid_signature_fails_only_its_own_item() -> None:
    one_more = lambda w: G.encode_scalar(G.decode_scalar(w) + 1)  # noqa: E731
    with lie_about(1, 3, SignShare, "w", private=False, to=one_more).active():
        first, second, third = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 3)))[VICTIM]
    assert type(second) is Abort
    assert "not valid" in second.reason
    assert valid("ecdsa", first, message(0))
    assert valid("ecdsa", third, message(2))


def test_item_that_aborts_before_the_shares_are_sent_ends_the_batch() -> None:
    """A party can't continue the batch after one request has aborted, because each message has a part for every
    request.
    """
    real, made = sign._signing_key, []

    def zero_once(*arguments: Any) -> int:
        made.append(1)
        return 0 if len(made) == 2 else real(*arguments)

    network = Network()
    with patch.object(sign, "_signing_key", zero_once):
        outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", 3)), network)
    assert str(outcomes[PAIR[0].public]) == "the additive key share is zero"
    assert isinstance(outcomes[PAIR[1].public], Stalled)


def test_equivocation_about_a_bundle_ends_the_batch_without_blame() -> None:
    def reordered(payload: bytes) -> bytes:
        return encode(Bundle(items=decode(Bundle, payload).items[::-1]))

    with equivocating(CULPRIT, 1, VICTIM, reordered) as deliver:
        batch = batch_of(*items_of("ed25519", 2, size=3), size=3)
        outcomes = run_sign(key("ABC", 2, "ed25519"), PARTIES, batch, Network(deliver=deliver))
    for each in outcomes[BYSTANDER]:
        assert type(each) is Abort
        assert "different broadcasts" in each.reason


# --- requests -----------------------------------------------------------------------------------------------------


IMPOSSIBLE: dict[str, tuple[Any, str]] = {
    "empty": (lambda: batch_of(), "1 to 1000 requests"),
    "too long": (lambda: batch_of(*[None] * 1_001), "1 to 1000 requests"),
    "another room": (lambda: BatchRequest("other", 2, (batch_item("ecdsa", 0, message(0)),)), "match its batch"),
    "another size": (lambda: batch_of(batch_item("ecdsa", 0, message(0), 3)), "match its batch"),
    "another index": (lambda: batch_of(batch_item("ecdsa", 1, message(0))), "match its batch"),
}


def test_batch_of_1000_requests_is_accepted() -> None:
    assert len(batch_of(*[None] * 1_000).items) == 1_000


@pytest.mark.parametrize(("make", "reason"), IMPOSSIBLE.values(), ids=IMPOSSIBLE.keys())
def test_invalid_batches_are_refused(make: Any, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        make()


@pytest.mark.parametrize("scheme", SCHEMES)
def test_signer_with_invalid_arguments_is_refused(scheme: str) -> None:
    mine, requested = key("ABC", 2, scheme)[CULPRIT], batch_of(*items_of(scheme, 1))
    with pytest.raises(ValueError, match="operating system"):
        next(batch_sign(PARTIES[0], mine.share, mine.pairs, requested, SeededRng(bytes(32))))
    with pytest.raises(ValueError, match="of this party"):
        next(batch_sign(identity("Z"), mine.share, mine.pairs, requested, SystemRng()))
    with pytest.raises(ValueError, match="2 to 3 parties"):
        next(batch_sign(PARTIES[0], mine.share, mine.pairs, batch_of(None, size=4), SystemRng()))
    other = "ecdsa" if scheme != "ecdsa" else "bip340"
    mixed = batch_of(items_of(scheme, 1)[0], items_of(other, 2)[1])
    with pytest.raises(ValueError, match="another scheme"):
        next(batch_sign(PARTIES[0], mine.share, mine.pairs, mixed, SystemRng()))


def test_signer_without_set_up_aborts_after_the_hellos() -> None:
    results = dict(key("ABC", 2, "ecdsa"))
    results[VICTIM] = type(results[VICTIM])(**{**vars(results[VICTIM]), "pairs": {}})
    network = Network()
    outcome = run_sign(results, PAIR, batch_of(*items_of("ecdsa", 2)), network)[VICTIM]
    assert type(outcome) is Abort
    assert "no OT set-up" in outcome.reason
    assert network.last_round(VICTIM) == 0


def test_replayed_messages_of_a_batch_are_dropped() -> None:
    requested = batch_of(*items_of("ecdsa", 2))
    old = Network()
    run_sign(key("ABC", 2, "ecdsa"), PAIR, requested, old)

    def flooded(frame: Any, receiver: bytes) -> list[Any]:
        stale = [each for each in old.sent if each.round and (each.slot, each.round) == (frame.slot, frame.round)]
        return [*stale, frame]

    outcomes = run_sign(key("ABC", 2, "ecdsa"), PAIR, requested, Network(deliver=flooded))
    assert all(isinstance(each, Signature) for outcome in outcomes.values() for each in outcome)
    single = run_sign(key("ABC", 2, "ecdsa"), PAIR, SignRequest("batch", 2, message(0)), Network(deliver=flooded))
    assert all(isinstance(each, Signature) for each in single.values())


# --- sizes --------------------------------------------------------------------------------------------------------

ENVELOPE, SEAL = 163, 28


@pytest.mark.parametrize("count", [1, 15, 16, 40])
def test_bundle_is_only_a_few_bytes_longer_than_its_items(count: int) -> None:
    """Compare the sizes with the formula in test_sizes.py."""
    network = Network()
    run_sign(key("ABC", 2, "ecdsa"), PAIR, batch_of(*items_of("ecdsa", count)), network)
    lengths = {(frame.round, bool(frame.receiver)): len(frame.body) - ENVELOPE - SEAL for frame in network.sent}
    head = 2 if count < 16 else 4
    samples = {
        (1, False): 32 + 3,  # the encoding adds 2 bytes for the field, and 1 for the message
        (1, True): 4_720 + 4,
        (2, True): 44_068 + 3 + 7 * 2 + 1,
        (3, False): 64 + 2 * 2 + 1,
    }
    for place, length in samples.items():
        assert lengths[place] == count * (length + (2 if length < 256 else 3)) + head, place
