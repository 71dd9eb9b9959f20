"""The record of a request's attempts at its initiator, and the choice of the next step. Nothing here does I/O.

Peers with the most failed attempts are dropped first, because one signer can make another look late. A batch isn't
split after a peer fails to join, since no request can have caused that. Peers are asked while our own operators are
still deciding, so everyone learns of a request at once, although they may approve one that is never signed.

Peers whose last signature succeeded are preferred. One faulty peer can spoil at most t attempts per relay. Only if no
quorum is left without a silent peer is that peer asked again, because failovers and forgotten connections pass quickly.
It then gets one new room, and the other peers' failures still count.

A faulty relay, or our own restart, can make a healthy peer look silent. Without a signed refusal or proof of cheating,
the same peers are tried on every other relay first. A peer that is really down therefore costs one timeout per relay.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum
from itertools import combinations
from typing import Literal
from uuid import UUID

from msgspec import Struct, field

from keys.models import KeyShare
from keys.sessions.faults import TIMED_OUT
from keys.shares.generations import BEHIND, REPLACED
from vertex.scheduling import age_backoff

Outcome = Literal["ready", "approval", "refused", "clock", "silent", "failed", "unreachable", "changing"]
UNHEARD = ("silent", "failed", "unreachable")  # the outcomes that no signed letter backs, and that a relay can cause
NO_LETTERBOX = "letterbox_not_found"
MAX_RELEASES = 8  # failed attempts with a release, plus two for each holder, after which none follows
AT_ONCE = 2  # local failures after which the next attempt begins without a pause
BRIEF_SILENCE = 30.0  # seconds for which a needed peer is asked again. After that it counts as down until it is heard
ROOM_RETRIES = 2  # after more waits for a peer, a request first asks without a room, which stores nothing


class RequestStep(StrEnum):
    """The present step of a request."""

    NONE = ""
    ROOM = "room"  # a session signs it
    CHECK = "check"  # it asks peers whether they would sign
    PARTIES = "parties"  # it asks peers whether they hold parties of the key
    REASON = "reason"  # a signer has refused it in a shared room, and that signer's letter is still missing
    WAIT = "wait"  # it waits for operators, or for a peer that is `changing` its share


class PeerStatus(Struct, frozen=True, omit_defaults=True):
    """The last thing that a peer did about a request. With `out`, the peer is not asked again."""

    stored: Outcome = field(name="outcome")
    err_type: str = ""
    out: bool = False
    is_changing: bool = False  # `changing` is stored as `failed` with this flag
    cause: str = ""  # as in `Reply`

    @classmethod
    def changing(cls, err_type: str, *, out: bool) -> "PeerStatus":
        """Return the status of a peer that is a generation ahead or behind."""
        return cls("failed", err_type, out, is_changing=True)

    @property
    def outcome(self) -> Outcome:
        return "changing" if self.is_changing else self.stored

    @property
    def is_silence(self) -> bool:
        """True if the peer's messages have not arrived, before or during the protocol."""
        return self.outcome == "silent" or (self.outcome == "failed" and self.err_type == TIMED_OUT)


def is_change(err_type: str, own_state: str | None) -> bool:
    """Return whether a signer's error means that it is a generation ahead of this vertex's share, or behind it.

    A signer can be ahead only while a reshare is replacing this share. Otherwise it has deleted its own for good.
    """
    return err_type == BEHIND or (err_type in REPLACED and own_state != KeyShare.State.ACTIVE)


@dataclass(frozen=True)
class Candidates:
    """The peers that may sign a request, by name.

    `holders` hold a party of the key, and the first are preferred. `unknown` may hold one. `needed` peers must sign.
    """

    needed: int
    holders: Sequence[str]
    unknown: Sequence[str] = ()


class History(Struct, omit_defaults=True):
    """All that the initiator knows about a request."""

    step: RequestStep = RequestStep.NONE
    asked: list[str] = []  # the peers of the current or last attempt
    statuses: dict[str, PeerStatus] = field(default={}, name="conduct")
    decisions: dict[str, UUID] = {}  # the decision that waits at each peer
    strikes: dict[str, int] = {}  # the number of failed attempts in which each peer took part
    failed: list[list[str]] = []  # the sets of signers that are not tried again
    relay: str = ""  # the URL of the relay of the current or last attempt
    relay_strikes: dict[str, int] = {}  # the number of failed attempts through each relay
    tried: list[str] = []  # the relays through which the asked peers have just failed, while another one is left
    rechecked: bool = False  # whether the peers were asked again after a wait
    local_failures: int = field(default=0, name="mishaps")  # attempts that have failed at this vertex or at the relay
    local_failure: str = field(default="", name="mishap")  # the message of the last one
    begun: bool = False  # whether it has had an attempt
    alone: bool = False  # whether it needs a room of its own
    released: bool = False  # whether this vertex's signature share may have left
    releases: int = 0  # the number of failed attempts in which it may have
    waited: bool = False  # whether it has waited for operators
    wakes: int = 0  # the number of peers' letters that have ended a wait
    retries: int = 0  # the number of waits that were short, because a peer was down
    silent_at: float = 0  # the Unix time at which silent peers first left no quorum
    awaits_silent: bool = False  # whether the current wait is only for silent peers
    reinvited: list[str] = []  # the peers that have had a room since `silent_at`
    cancelled_by: str = ""  # who has cancelled it, for the error message
    # The peers that have reported their share of this generation as active, and whether they were asked again for that.
    activated: dict[str, bool] = {}

    def begin(self, step: RequestStep, peers: Collection[str], relay: str = "") -> None:
        """Record the beginning of an attempt."""
        self.tried = self._tried_for(peers)
        if step == RequestStep.ROOM and self.silent_at:
            self.reinvited = sorted({*self.reinvited, *peers})
        self.step, self.asked, self.relay, self.begun = step, sorted(peers), relay, True
        self.statuses = {peer: status for peer, status in self.statuses.items() if peer not in self.asked}

    def relay_for(self, peers: Collection[str], relays: Sequence[str]) -> str:
        """Return the relay for the next attempt with these peers. The first of `relays` are preferred."""
        untried = [relay for relay in relays if relay not in self._tried_for(peers)]
        return min(untried or relays, key=lambda relay: self.relay_strikes.get(relay, 0))

    def _tried_for(self, peers: Collection[str]) -> list[str]:
        return self.tried if set(peers) <= set(self.asked) else []

    def has_other_relay(self, relays: Collection[str]) -> bool:
        """Return whether the attempt's peers get another one through another relay if this one fails."""
        return bool(self.relay) and not set(relays) <= {self.relay, *self.tried}

    def change_relay(self, relays: Collection[str]) -> bool:
        """Record that the attempt has failed, perhaps by its relay. Return whether its peers get another relay.

        If not, they have failed through all relays, and the caller must blame them.
        """
        changes = self.has_other_relay(relays)
        self.tried = [*self.tried, self.relay] if changes else []
        self._strike_relay()
        if changes:
            self._forget_unheard()
        return changes

    def suspect_relays(self, relays: Collection[str], *, is_signed: bool) -> list[str]:
        """Return the relays that later requests should avoid, now that this one has ended.

        These have failed more often than the relay that worked, or have used up the request's time before another one
        got its turn. Peers that fail through every relay make none suspect.
        """
        strikes = {relay: self.relay_strikes.get(relay, 0) for relay in relays}
        if not is_signed and all(strikes.values()):
            return []
        allowed = strikes.get(self.relay, 0) if is_signed else 0
        return [relay for relay in relays if strikes[relay] > allowed]

    def _strike_relay(self) -> None:
        self.relay_strikes |= {self.relay: self.relay_strikes.get(self.relay, 0) + 1}

    def _forget_unheard(self) -> None:
        self.statuses = {
            peer: status
            for peer, status in self.statuses.items()
            if peer not in self.asked or status.outcome not in UNHEARD
        }

    @property
    def unanswered(self) -> list[str]:
        """The peers of the attempt that have not replied."""
        return [peer for peer in self.asked if peer not in self.statuses]

    @property
    def is_refused(self) -> bool:
        """True if a peer of the attempt will not sign now."""
        return any(self.statuses[peer].out for peer in self.asked if peer in self.statuses)

    @property
    def is_declined(self) -> bool:
        """True if a peer of the attempt has written that it will not sign now."""
        replies = (self.statuses[peer] for peer in self.asked if peer in self.statuses)
        return any(status.out and status.outcome not in UNHEARD for status in replies)

    def blame(self, suspects: Collection[str], status: PeerStatus, *, shared: bool) -> None:
        """Record that the attempt has failed because of its peers. Without `suspects`, all of them are suspected.

        If the room was `shared`, another request may be the cause. So these signers may get this one again, alone.
        """
        self.statuses |= dict.fromkeys(suspects or self.asked, status)
        self._strike(shared)
        if not shared:
            self.failed.append(self.asked)

    def record_release(self) -> None:
        """Record that this vertex's signature share may have left in an attempt that has failed."""
        self.released, self.releases = True, self.releases + 1

    def record_change(self, suspects: Collection[str], err_type: str) -> None:
        """Record that the attempt's room has reported another generation.

        That report is unsigned, and one signer can send it in another's name. So the suspects are not `out`.
        """
        self.blame(suspects, PeerStatus.changing(err_type, out=False), shared=False)

    def record_local_failure(self, message: str, *, shared: bool) -> None:
        """Record that the attempt has failed at this vertex or at the relay."""
        self.local_failures, self.local_failure, self.tried = self.local_failures + 1, message, []
        self._forget_unheard()
        self._strike_relay()
        self._strike(shared)  # a peer can cause errors of the relay too

    def _strike(self, shared: bool) -> None:
        self.strikes |= {peer: self.strikes.get(peer, 0) + 1 for peer in self.asked}
        self.alone |= shared

    def local_failure_pause(self, age: timedelta) -> timedelta:
        """Return the time from a failed attempt's beginning to the next one, for a request of this age."""
        if self.local_failures <= AT_ONCE:
            return timedelta()
        return age_backoff(age / 10, timedelta(seconds=1), timedelta(seconds=30))

    @property
    def doubts_silence(self) -> bool:
        """True if peers may only seem silent, because an outage has just ended or a relay has lost its letterboxes."""
        unheard = [status for status in self.statuses.values() if status.outcome in UNHEARD]
        lacks_letterbox = any(status.err_type == NO_LETTERBOX for status in unheard)
        return bool(unheard and self.local_failures) or (lacks_letterbox and not self.rechecked)

    def wake(self) -> timedelta:
        """Count a peer's end of a wait, and return the pause after it. It grows, because a peer can repeat that."""
        self.wakes += 1
        return timedelta(seconds=2 ** min(self.wakes, 15) // 8)

    def retry_pause(self) -> timedelta | None:
        """Count a wait for a peer that is down or changing, and return its growing pause. Otherwise return None."""
        if not any(status.outcome in (*UNHEARD, "changing") for status in self.statuses.values()):
            return None
        self.retries += 1
        return timedelta(seconds=2 ** min(self.retries, 15))

    @property
    def has_missed_decision(self) -> bool:
        """True if a peer's decision has ended since that peer replied that it waits."""
        return any(
            status.outcome == "approval" and peer not in self.decisions for peer, status in self.statuses.items()
        )

    def await_silent(self, now: float) -> None:
        """Record that the next wait is only for silent peers. `now` is the Unix time."""
        self.silent_at, self.awaits_silent = self.silent_at or now, True

    def end_wait(self) -> None:
        """Begin again. After a wait for silent peers, keep the failures of all others."""
        if not self.awaits_silent:
            self.begin_again()
            return
        awaited = self.awaited_peers()
        blamed = {
            peer: status
            for peer, status in self.statuses.items()
            if peer not in awaited and status.outcome in ("silent", "failed", "refused")
        }
        failed = [peers for peers in self.failed if awaited.isdisjoint(peers) or blamed.keys() & peers]
        strikes, alone = self.strikes, self.alone
        self.begin_again()
        self.statuses, self.failed, self.strikes, self.alone = blamed, failed, strikes, alone

    def begin_again(self) -> None:
        """Forget everything but refusals, after a wait."""
        self.statuses = {peer: status for peer, status in self.statuses.items() if status.outcome == "refused"}
        self.step, self.strikes, self.failed, self.local_failures, self.alone = RequestStep.NONE, {}, [], 0, False
        self.tried, self.local_failure, self.rechecked, self.awaits_silent = [], "", True, False

    def begin_generation(self) -> None:
        """Forget everything about the old quorum but the refusals of its policies."""
        self.begin_again()
        self.statuses = {
            peer: status for peer, status in self.statuses.items() if status.err_type == "policy_validation_failed"
        }
        self.asked, self.activated, self.retries, self.begun, self.rechecked = [], {}, 0, False, False
        self.silent_at, self.reinvited = 0, []

    def readmit_activated(self) -> None:
        """Let each peer be asked once more that was behind, and has reported its share as active.

        That report can overtake the peer's reply.
        """
        for peer in [peer for peer, is_used in self.activated.items() if not is_used]:
            if self.outcome_of(peer) == "changing":
                del self.statuses[peer]
                self.activated[peer] = True

    def awaits_change(self, candidates: Candidates) -> bool:
        """Return whether a reshare that is completing can still bring a quorum. A peer that is ahead has a new one."""
        causes = {status.err_type for status in self.statuses.values() if status.outcome == "changing"}
        return bool(causes) and (causes != {BEHIND} or self.may_recover(candidates))

    def signers(self, candidates: Candidates, *, after_approvals: bool = False) -> list[str] | None:
        """Return the peers to try next, or None if no set is left.

        A bad peer has taken part in every failed attempt, and those with the most strikes are left out first. So one
        bad peer fails at most t attempts, even if it makes others look guilty.
        """
        if max(len(self.failed), self.releases - MAX_RELEASES) >= 2 * len(candidates.holders):
            return None
        usable = [peer for peer in candidates.holders if not self._is_out(peer, after_approvals)]
        usable.sort(key=lambda peer: (self.strikes.get(peer, 0), self.outcome_of(peer) in ("silent", "failed")))
        return next(
            (peers for peers in map(sorted, combinations(usable, candidates.needed)) if peers not in self.failed), None
        )

    def _is_out(self, peer: str, after_approvals: bool) -> bool:
        status = self.statuses.get(peer)
        return status is not None and status.out and not (after_approvals and status.outcome == "approval")

    def outcome_of(self, peer: str) -> Outcome | None:
        """Return the last thing that a peer did, or None if it has done nothing."""
        return self.statuses[peer].outcome if peer in self.statuses else None

    def next_step(self, candidates: Candidates, *, waits_here: bool) -> tuple[RequestStep, list[str]]:
        """Return the next step and its peers. WAIT: approvals can still make a quorum. NONE: nothing can.

        `waits_here`: whether this vertex's operators must still approve. The peers are then only asked whether they
        would sign, so that all operators learn of the request at once.
        """
        signers = self.signers(candidates)
        if signers is None:
            if unasked := [peer for peer in candidates.unknown if peer not in self.statuses]:
                return RequestStep.PARTIES, unasked
            return RequestStep.WAIT if self.signers(candidates, after_approvals=True) else RequestStep.NONE, []
        unsure = [peer for peer in signers if self.outcome_of(peer) != "ready"]
        if unsure and (waits_here or self.waited or self.retries > ROOM_RETRIES or self.silent_at):
            return RequestStep.CHECK, unsure
        return (RequestStep.WAIT, []) if waits_here else (RequestStep.ROOM, signers)

    def silent_peers(self) -> set[str]:
        """Return the peers whose messages have not arrived."""
        return {peer for peer, status in self.statuses.items() if status.is_silence}

    def awaited_peers(self) -> set[str]:
        """Return the silent peers that have not had their new room yet."""
        return self.silent_peers().difference(self.reinvited)

    def lacks_only(self, absent: Collection[str], candidates: Candidates) -> bool:
        """Return whether these peers would complete a quorum with those that have done nothing wrong."""
        peers = {*candidates.holders, *candidates.unknown}
        willing = {peer for peer in peers if peer in absent or self.outcome_of(peer) in (None, "ready", "approval")}
        return len(willing) >= candidates.needed and not willing.isdisjoint(absent)

    def may_recover(self, candidates: Candidates) -> bool:
        """Return whether enough peers are left that have not refused."""
        return (
            sum(1 for peer in (*candidates.holders, *candidates.unknown) if self.outcome_of(peer) != "refused")
            >= candidates.needed
        )
