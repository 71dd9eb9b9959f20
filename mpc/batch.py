"""Signing of a batch: many requests in one session (cryptography.md, section 8).

    round 0   hello with a hash of each request; a request is not signed if its hashes differ
    round n   the messages of the signing protocol's round n, for all these requests together

Each request runs the signing protocol with its own session id and nonces. If a party cheats in one request, the whole
batch ends. A batch is never resumed, because a nonce that is used twice reveals the key share.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from mpc.channel import Received, Session
from mpc.errors import Abort, Blame, CheckFailed, Malformed
from mpc.findings import Findings, decode_all
from mpc.frost.signing import FrostRequest, frost_fields, run_frost
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.params import SIGNER_ROLE
from mpc.protocol import Checkpoint, Protocol, Release, Rng
from mpc.schemes import scheme_of
from mpc.secret import Confidential
from mpc.shares import PairState, Share
from mpc.sign import EXTENSION_FAILED, PairCheck, SignRequest, check_pairs, claim_session, run_signing, sign_fields
from mpc.signature import Signature
from mpc.signers import check_share_use, open_with_share, quorum_fields
from mpc.wire import MAX_BATCH, BatchFields, BatchOffers, Bundle, Message, SealedBundle, encode

Request = SignRequest | FrostRequest
Result = Signature | bytes | Abort
NOT_AGREED = "another signer did not get this request, or refused it"


@dataclass(frozen=True)
class BatchRequest:
    """A batch of requests to sign, with the number of signers and the room at the relay.

    ``items``: the requests, with None for each one that this party refused. Raises ValueError for an invalid number of
    requests, or for a request that belongs to another batch.
    """

    room: str
    size: int
    items: tuple[Request | None, ...]

    def __post_init__(self) -> None:
        if not 1 <= len(self.items) <= MAX_BATCH:
            raise ValueError(f"a batch must have 1 to {MAX_BATCH} requests")
        for index, item in enumerate(self.items):
            if item and (item.room, item.size, item.index) != (self.room, self.size, index):
                raise ValueError("the room, size or index of a request does not match its batch")


def batch_sign(
    me: Identity,
    share: Share,
    pairs: Mapping[bytes, PairState],
    request: BatchRequest,
    rng: Rng,
) -> Protocol[tuple[Result, ...]]:
    """Sign a batch and return a signature or an Abort for each request.

    ``pairs``: the oblivious-transfer state with each counterparty, empty for schemes other than ECDSA. Raises the same
    errors as `sign` and `frost_sign`, which end the whole batch.
    """
    check_share_use(me, share, request.size, rng)
    pairwise = scheme_of(share.scheme).pairwise
    if any(isinstance(item, FrostRequest if pairwise else SignRequest) for item in request.items):
        raise ValueError("a request is for another scheme than the key's")
    hashes = tuple(b"" if item is None else _hash(share, item) for item in request.items)
    fields = BatchFields(**quorum_fields(share, request.room, request.size), count=len(request.items))
    extra, role = encode(BatchOffers(offers=hashes)), SIGNER_ROLE if pairwise else "party"
    session = yield from open_with_share(me, share, "batch", fields, rng, extra=extra, role=role)
    agreed = _agreed_indices(session, hashes)
    if pairwise:
        check_pairs(session, share, pairs)
    results: dict[int, Result] = {}
    if agreed:
        if pairwise:
            yield from claim_session(session)
        items = {
            index: _item(_ItemChannel(session, index, hashes[index]), share, pairs, item, rng)
            for index, item in enumerate(request.items)
            if item and index in agreed
        }
        results = yield from _run_in_step(session, items)
    return tuple(results.get(index, Abort(NOT_AGREED)) for index in range(len(hashes)))


def _hash(share: Share, item: Request) -> bytes:
    """Return a hash (32 B) of everything that the signers of a single request must agree on."""
    fields = sign_fields(share, item) if isinstance(item, SignRequest) else frost_fields(share, item)
    return TH("batch/request", encode(fields))


def _agreed_indices(session: Session, own: Sequence[bytes]) -> list[int]:
    """Return the indices of the requests that no party refused and for which all parties sent the same hash.

    Raises Blame for a party that sent the hashes of more or fewer requests than agreed.
    """
    offers = decode_all(session.extras, BatchOffers)
    findings = Findings()
    for party, message in offers.items():
        with findings.checking(party):
            if len(message.offers) != len(own):
                raise Malformed("a hello has hashes of more or fewer requests than agreed")
    findings.raise_if_any()
    return [
        index
        for index, offer in enumerate(own)
        if offer and all(message.offers[index] == offer for message in offers.values())
    ]


def _item(
    channel: _ItemChannel, share: Share, pairs: Mapping[bytes, PairState], item: Request, rng: Rng
) -> Protocol[Signature] | Protocol[bytes]:
    own = _ItemRng(rng, channel.index)
    if isinstance(item, SignRequest):
        return run_signing(channel, share, pairs, item, own)
    return run_frost(channel, share, item, own)


class _ItemRng(Confidential):
    """The session's randomness for one request of a batch.

    Each label contains the request's index, so that no two requests get equal bytes.
    """

    def __init__(self, rng: Rng, index: int) -> None:
        self._rng, self._index = rng, index

    def draw(self, label: str, size: int) -> bytes:
        return self._rng.draw(f"item/{self._index}/{label}", size)

    def absorb(self, *parts: bytes) -> None:
        raise RuntimeError("call absorb() on the batch's random source, not on a request's")


@dataclass(frozen=True, eq=False)
class _Round(Confidential, Checkpoint):
    """This party's messages for one request in a round, and the parties from which it expects messages."""

    number: int
    broadcast: Message | None
    private: Mapping[bytes, Message]
    broadcasters: Collection[bytes]
    senders: Collection[bytes]


class _ItemChannel(Confidential):
    """The channel for the messages about one request of a batch. Each request has its own session id."""

    def __init__(self, session: Session, index: int, request: bytes) -> None:
        self.index = index
        self.sid = TH("batch/item", session.sid, index.to_bytes(4, "big"), request)
        self.me, self.parties, self.others = session.me, session.parties, session.others
        self._session = session

    @property
    def echo(self) -> bytes:
        """The hash of the last round's broadcasts, which contain the messages of all requests in the batch."""
        return self._session.echo

    def check_echo(self, own: bytes, echoes: Mapping[bytes, bytes]) -> None:
        self._session.check_echo(own, echoes)

    def exchange(
        self,
        number: int,
        *,
        broadcast: Message | None = None,
        private: Mapping[bytes, Message] | None = None,
        broadcasters: Collection[bytes] = (),
        senders: Collection[bytes] = (),
    ) -> Protocol[Received]:
        received: Received = yield _Round(number, broadcast, private or {}, broadcasters, senders)
        return received


def _run_in_step(session: Session, items: Mapping[int, Protocol[Any]]) -> Protocol[dict[int, Result]]:
    """Run the signing protocols of all requests together, round by round. Return their results by index."""
    results: dict[int, Result] = {}
    answers: dict[int, Any] = dict.fromkeys(items)
    released = False
    while True:
        steps, aborted = _advance(items, answers, results)
        if aborted and not released:
            # End the batch, because the peers expect messages with a part for each request, also for an aborted one.
            raise next(iter(aborted.values()))
        results |= aborted
        if not steps:
            return results
        match next(iter(steps.values())):
            case _Round():
                answers = yield from _exchange(session, steps)
            case PairCheck():
                answers = yield from _check_pair(steps)
            case Release():
                yield Release(session.sid, session.others, tuple(steps))
                answers, released = dict.fromkeys(steps), True


def _advance(
    items: Mapping[int, Protocol[Any]], answers: Mapping[int, Any], results: dict[int, Result]
) -> tuple[dict[int, Any], dict[int, Abort]]:
    """Run each request's protocol up to its next step. Return these steps and the aborted requests' errors, by index.

    The results of finished requests are added to ``results``. Raises Blame only after every request has been
    tried, so that a cheater can't see which request failed.
    """
    steps: dict[int, Any] = {}
    aborted: dict[int, Abort] = {}
    blames: list[Blame] = []
    for index, answer in answers.items():
        try:
            steps[index] = items[index].send(answer)
        except StopIteration as done:
            results[index] = done.value
        except Blame as blame:
            blames.append(blame)
        except Abort as abort:
            aborted[index] = abort
    if blames:
        worst = [blame for blame in blames if blame.ban] or blames
        culprits = frozenset[bytes]().union(*(blame.culprits for blame in worst))
        raise Blame(culprits, worst[0].reason, ban=worst[0].ban)
    return steps, aborted


def _exchange(session: Session, steps: Mapping[int, _Round]) -> Protocol[dict[int, Received]]:
    """Send all requests' messages of this round together. Return the received messages by request index."""
    first = next(iter(steps.values()))
    broadcast = None
    if first.broadcast is not None:
        broadcast = Bundle(items=tuple(encode(each.broadcast) for each in steps.values() if each.broadcast))
    private = {
        peer: SealedBundle(items=tuple(encode(each.private[peer]) for each in steps.values())) for peer in first.private
    }
    received = yield from session.exchange(
        first.number, broadcast=broadcast, private=private, broadcasters=first.broadcasters, senders=first.senders
    )
    public, secret = _unbundled(received.broadcasts(Bundle), steps), _unbundled(received.privates(SealedBundle), steps)
    return {index: Received(public[index], received.signed, secret[index], received.frames) for index in steps}


def _unbundled(
    bundles: Mapping[bytes, Bundle] | Mapping[bytes, SealedBundle], steps: Collection[int]
) -> dict[int, dict[bytes, bytes]]:
    """Split each party's combined message into one message for each request. Return them by index and sender.

    Raises Blame for a party whose combined message has too few or too many parts.
    """
    findings = Findings()
    for party, bundle in bundles.items():
        with findings.checking(party):
            if len(bundle.items) != len(steps):
                raise Malformed("a combined message does not have one part for each request")
    findings.raise_if_any()
    return {index: {party: bundle.items[at] for party, bundle in bundles.items()} for at, index in enumerate(steps)}


def _check_pair(steps: Mapping[int, PairCheck]) -> Protocol[dict[int, Any]]:
    """Verify one peer's oblivious-transfer messages for all requests. Ban the peer if one is invalid."""
    first = next(iter(steps.values()))
    try:
        made = yield PairCheck(first.peer, first.psid, lambda: [each.verify() for each in steps.values()])
    except CheckFailed as error:
        raise Blame({first.peer}, EXTENSION_FAILED, ban=True) from error
    return dict(zip(steps, made, strict=True))
