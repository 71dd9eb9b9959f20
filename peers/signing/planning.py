"""The planning of a share's due requests: each gets its next step, and those with equal signers share a room.

Any process may plan, because planning needs only the database. Workers then send the letters.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID, uuid4

import structlog
from django.conf import settings

from keys.models import KeyShare
from keys.sessions import lateness, relay_health
from keys.sessions.rooms import Room
from keys.sessions.start import new_session, session_store
from keys.shares.generations import present_share
from keys.signing.batch import MAX_SHARED
from peers.signing import queries
from peers.signing.bodies import MAX_BODIES, body_of, size_of
from peers.signing.history import BRIEF_SILENCE, ROOM_RETRIES, Candidates, PeerStatus, RequestStep
from peers.signing.holders import Holders
from peers.signing.outcomes import left_error, no_signature
from peers.signing.params import InitiatorParams
from peers.signing.requests import Changes, Request, after_commit, changing, withdraw_decisions
from vertex.celery import TaskReference, enqueue_on_commit
from vertex.errors import ApiError
from vertex.requests import common_request_id
from vertex.scheduling import age_backoff

log = structlog.get_logger()
VARIANT = "initiator"
ASK_TASK = TaskReference[str]()
# A share signs in at most MAX_ROOMS rooms at a time. While MAX_YOUNG of them are younger than YOUNG seconds, further
# requests wait, and then share the next room. Older rooms probably wait for a peer, and must not hold up others.
MAX_ROOMS, MAX_YOUNG, YOUNG = 8, 2, 1.0
AT_ONCE = 1_000  # requests that one transaction plans
LAST_START = timedelta(seconds=0.5)  # no further attempt begins this shortly before a request's deadline
CLAIM_WITHIN = timedelta(seconds=10)  # the time in which a worker must begin a session
SHORTEST_PAUSE, LONGEST_PAUSE = timedelta(seconds=30), timedelta(hours=1)  # between the attempts of a waiting request


def plan_share(share_id: UUID) -> None:
    """Plan the due requests of the share with this id."""
    plan(queries.key_with_id(share_id))


def store_due(share: KeyShare, new: Sequence[Request], now: datetime) -> None:
    """Store new requests in the caller's transaction, and plan them after its commit. This takes no lock."""
    changes = Changes()
    for request in new:
        request.row.due_at = now
        changes.keep(request)
    changes.store()
    after_commit(partial(plan, share))


def plan(share: KeyShare, new: Sequence[Request] = (), holders: Holders | None = None) -> None:
    """Store new requests, and begin the next step of all requests that are due, as far as rooms are free.

    This runs in the caller's transaction, or in a new one. `holders` saves a query if the caller has read them.
    """
    with changing(share.id) as changes:
        load = queries.load_of(share.id, young=YOUNG)
        for request in new:
            request.row.due_at = load.now
            changes.keep(request)
        if load.state not in KeyShare.SIGNING:
            if (successor := follow_key(share, new, changes, load.now)) is not None:
                after_commit(partial(plan, successor))
            return
        if share.state != load.state:
            share.state, holders = load.state, None
        if load.rooms >= MAX_ROOMS or load.young_rooms >= MAX_YOUNG or not (new or load.has_due):
            return
        due = list(map(Request.of, queries.due_requests(share.id, limit=AT_ONCE))) if load.has_due else []
        if due or holders is None:  # a due request may have learned of a party since the caller read the holders
            holders = Holders.of(share)
        _Plan(share, holders, load, changes).make([*due, *new])


class _Plan:
    """One round of planning, under the lock of the share's requests."""

    def __init__(self, share: KeyShare, holders: Holders, load: queries.Load, changes: Changes) -> None:
        self._share, self._holders, self._changes, self._now = share, holders, changes, load.now
        self._rooms, self._young_rooms = load.rooms, load.young_rooms
        self._patience = timedelta(seconds=settings.VERTEX_PEER_TIMEOUT)
        self._recheck_in = timedelta(seconds=settings.VERTEX_SWEEP + 1)  # each sweep registers letterboxes
        self._relays = relay_health.ranked()
        self._silent: set[str] = set()  # the peers that have left a question unanswered

    def make(self, requests: Sequence[Request]) -> None:
        together: defaultdict[tuple[RequestStep, tuple[str, ...], str, UUID | None], list[Request]] = defaultdict(list)
        for request in requests:
            step, peers = self._next_step(request)
            if peers:
                # A peer that can't read a PSBT doesn't know how many signatures it takes in a shared room.
                alone = "inputs" in request.row.item or (step == RequestStep.ROOM and request.history.alone)
                relay = request.history.relay_for(peers, self._relays)
                together[step, tuple(peers), relay, request.id if alone else None].append(request)
        for (step, names, relay, alone_id), alike in together.items():
            for chunk in self._chunks(alike):
                if step != RequestStep.ROOM:
                    self._ask(step, names, relay, chunk)
                elif self._rooms < MAX_ROOMS and (alone_id is not None or self._young_rooms < MAX_YOUNG):
                    self._sign(names, relay, chunk)
        for name in self._silent:
            after_commit(partial(lateness.record_missing_peer, name))

    def _next_step(self, request: Request) -> tuple[RequestStep, list[str]]:
        """Return the step for which a request needs peers. If it needs none, end it or let it wait."""
        row, history = request.row, request.history
        if history.cancelled_by:
            self._changes.end(request, request.cancelled_error())
            return RequestStep.NONE, []
        candidates = self._holders.candidates(row.signers)
        if row.attempt is not None and not self._close_question(request, candidates):
            return history.step, []
        if self._now >= row.deadline - LAST_START * history.begun:
            self._changes.end(request, no_signature(request, self._holders, late=True))
            return RequestStep.NONE, []
        if history.step == RequestStep.WAIT:
            history.end_wait()
            self._changes.keep(request)
        history.readmit_activated()
        only_asks = "only_asks" in row.item
        step, peers = history.next_step(candidates, waits_here=row.decision is not None or only_asks)
        if peers:
            return step, peers
        if only_asks and row.decision is None and history.signers(candidates) is not None:
            self._changes.end(request, {})
            return RequestStep.NONE, []
        is_patient = (history.waited or row.decision is not None) and history.may_recover(candidates)
        # If approvals would do too, a caller that can't wait for them learns that after two short waits.
        if history.awaits_change(candidates) and (
            step != RequestStep.WAIT or row.may_wait or history.retries < ROOM_RETRIES
        ):
            self._await_change(request)
        elif row.may_wait and (step == RequestStep.WAIT or is_patient):
            self._wait(request)
        elif (
            step == RequestStep.NONE
            and history.doubts_silence
            and history.may_recover(candidates)
            and self._has_time(request)
        ):
            self._pause(request, self._recheck_in)
        elif step == RequestStep.NONE and not is_patient and self._may_outlast_silence(request, candidates):
            history.await_silent(self._now.timestamp())
            self._pause(request, self._patience / 4)
        else:
            self._changes.end(
                request, no_signature(request, self._holders, repeatable=step == RequestStep.WAIT or is_patient)
            )
        return step, []

    def _has_time(self, request: Request) -> bool:
        return self._now + self._recheck_in < request.row.deadline - LAST_START

    def _may_outlast_silence(self, request: Request, candidates: Candidates) -> bool:
        """Return whether peers that have only just fallen silent would make a quorum, and time is left to ask them.

        Once a signature share has left, the caller should learn that at once.
        """
        history = request.history
        if history.released or not history.lacks_only(history.awaited_peers() - {*self._holders.down}, candidates):
            return False
        answered_by = self._now + self._patience + self._recheck_in
        is_brief = not history.silent_at or answered_by.timestamp() < history.silent_at + BRIEF_SILENCE
        return is_brief and answered_by < request.row.deadline - LAST_START

    def _close_question(self, request: Request, candidates: Candidates) -> bool:
        """End an attempt without a session if its answers are known or overdue. Return whether it has ended."""
        row, history = request.row, request.history
        until = min((row.began_at or self._now) + self._patience, row.deadline)
        has_holders = history.step == RequestStep.PARTIES and bool(history.signers(candidates))
        is_answered = (
            history.is_refused if history.step == RequestStep.REASON else not history.unanswered or has_holders
        )
        self._changes.keep(request)
        if not is_answered and self._now < until:
            row.due_at = until
            return False
        has_failed = not is_answered or ("unreachable" in map(history.outcome_of, history.asked) and not has_holders)
        if has_failed and request.excuse_peers(is_silence=not is_answered):
            return row.due_at is None or row.due_at <= self._now
        if not is_answered:
            silent = history.asked if history.step == RequestStep.REASON else history.unanswered
            if history.step == RequestStep.REASON:
                history.blame((), PeerStatus("failed", "request_not_agreed"), shared=not history.alone)
            else:
                history.statuses |= dict.fromkeys(silent, PeerStatus("silent", out=True))
                self._silent.update(silent)
            counts = history.step != RequestStep.PARTIES and not history.silent_at  # a request counts once
            for name in silent:
                self._changes.count(name, failed=int(counts), silent=int(name in history.silent_peers()))
        if history.step == RequestStep.PARTIES:  # a peer that holds a party has not yet said that it would sign
            for name in history.asked:
                if name in candidates.holders and history.outcome_of(name) == "ready":
                    del history.statuses[name]
        request.make_due()
        return True

    def _wait(self, request: Request) -> None:
        """Let a request wait for a decision. The pause is for lost letters, and for peers that are down."""
        row = request.row
        pause = age_backoff((self._now - (row.created_at or self._now)) / 5, SHORTEST_PAUSE, LONGEST_PAUSE)
        pause = min(pause, request.history.retry_pause() or pause)
        if request.history.has_missed_decision:
            pause = min(pause, request.history.wake())
        request.history.step, request.history.waited = RequestStep.WAIT, True
        row.due_at = row.deadline if row.decision is not None else min(row.deadline, self._now + pause)
        self._changes.keep(request)

    def _await_change(self, request: Request) -> None:
        """Let a request wait for the news of a new share. The pause is for lost letters."""
        self._pause(request, min(SHORTEST_PAUSE, (request.history.retry_pause() or SHORTEST_PAUSE) / 8))

    def _pause(self, request: Request, pause: timedelta) -> None:
        """Let a request begin again after a pause."""
        request.history.step, request.row.due_at = RequestStep.WAIT, min(request.row.deadline, self._now + pause)
        self._changes.keep(request)

    def _chunks(self, requests: list[Request]) -> Iterator[list[Request]]:
        """Split requests so that each part fits into a room and into a letter."""
        most, chunk, size = max(1, MAX_SHARED // self._holders.needed), list[Request](), 0
        for request in requests:
            added = size_of(body_of(request.row.item)) if len(requests) > 1 else 0
            if chunk and (len(chunk) == most or size + added > MAX_BODIES):
                yield chunk
                chunk, size = [], 0
            chunk.append(request)
            size += added
        yield chunk

    def _begin(
        self, step: RequestStep, peers: Sequence[str], relay: str, requests: list[Request], due_at: datetime | None
    ) -> UUID:
        attempt = uuid4()
        for request in requests:
            if (left := request.history.relay) not in ("", relay):
                log.warning("relay_changed", request_id=request.row.item["request_id"], left=left, relay=relay)
            request.history.begin(step, peers, relay)
            request.row.attempt, request.row.began_at, request.row.due_at = attempt, self._now, due_at
            self._changes.keep(request)
        return attempt

    def _ask(self, step: RequestStep, peers: Sequence[str], relay: str, requests: list[Request]) -> None:
        attempt = self._begin(step, peers, relay, requests, self._now + self._patience)
        enqueue_on_commit(ASK_TASK, str(attempt))

    def _sign(self, peers: Sequence[str], relay: str, requests: list[Request]) -> None:
        share, size = self._share, len(peers) + 1
        # A request that has just passed the check of its call needs no second one, if it is alone.
        is_checked = len(requests) == 1 and requests[0].row._state.adding
        left = max(request.row.deadline for request in requests) - self._now - LAST_START / 2
        attempt = self._begin(RequestStep.ROOM, peers, relay, requests, None)
        params: InitiatorParams = {
            "variant": VARIANT,
            "items": [request.row.item for request in requests],
            "sizes": [size, size],
            "peers": {name: self._holders.parties[name] for name in peers},
            "checked": is_checked,
            "has_other_relay": any(request.history.has_other_relay(self._relays) for request in requests),
            "request_id": common_request_id(request.row.item["request_id"] for request in requests),
            "wait": max(0.1, min(self._patience, left).total_seconds()),
        }
        room = Room(str(attempt), relay, self._now + self._patience + CLAIM_WITHIN, size=size)
        data = [
            {name: request.row.item[name] for name in ("digest", "path", "operation", "request_id")}
            | {"peers": list(peers)}
            for request in requests
        ]
        session_store(new_session("sign", share, params, room), actor=f"user:{share.user_id}", data=data)
        self._rooms, self._young_rooms = self._rooms + 1, self._young_rooms + 1


def follow_key(share: KeyShare, new: Sequence[Request], changes: Changes, now: datetime) -> KeyShare | None:
    """Give a share's idle requests to the key's present share and return it, if that one signs.

    Otherwise they wait for an incoming share until their deadlines, or end now. The caller holds the key's lock.
    """
    present = present_share(share.identity_id)
    stored = map(Request.of, queries.idle_requests(share.id, ending_by=now if present.is_incoming else None))
    requests = [*stored, *(() if present.is_incoming else new)]
    if not requests:
        return None
    holders = Holders.of(present)
    for request in requests:
        if request.history.cancelled_by:
            changes.end(request, request.cancelled_error())
        elif present.is_incoming:
            changes.end(request, no_signature(request, holders, late=True))
        elif holders.signs:
            _hand_over(request, present, holders, changes, now)
        else:
            changes.end(request, request.own_error(left_error(present)))
    return present if holders.signs else None


def _hand_over(request: Request, share: KeyShare, holders: Holders, changes: Changes, now: datetime) -> None:
    row, history = request.row, request.history
    candidates = holders.candidates(row.signers)
    if row.signers is not None and len(candidates.holders) + len(candidates.unknown) < candidates.needed:
        quorum = f"{holders.needed} of {', '.join(sorted(holders.parties))} must now sign with this vertex"
        error = ApiError(
            "bad_request_params", f"signers: the key's quorum has changed, and {quorum}. Update the list of signers"
        )
        changes.end(request, request.own_error(error))
        return
    left = {peer: [str(history.decisions.pop(peer))] for peer in history.decisions.keys() - holders.parties.keys()}
    withdraw_decisions(left, asked_by=row.item["caller"])
    history.begin_generation()
    row.share_id, row.attempt, row.due_at = share.id, None, now
    changes.keep(request)
