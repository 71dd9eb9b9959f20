"""The progress of a reshare, merged from the answers of several vertices.

One vertex's report of a party's step is enough, because the vertex has verified the party's signed receipt.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Literal

from vertex_client.answers import NewHolder, PartyView, Reshare
from vertex_client.arguments import printable
from vertex_client.errors import VertexError

# States of a reshare in their order. If vertices report different states, the latest in this order counts.
ORDER = ("running", "failed", "voting", "aborted", "superseded", "committed", "complete", "clean")
ENDED = frozenset({"failed", "aborted", "superseded"})
_POSITIONS = ("disputed", "rejected", "aborted", "confirmed", "followed")  # if vertices differ, the first one counts


@dataclass(frozen=True)
class PartyProgress:
    """One party's progress in a reshare.

    * `vertex` is None if the party's vertex did not answer. `peer` is then its name at another vertex, if it has one.
    * `knows` is True once the party knows that the reshare is complete.
    * A step is None if the party doesn't have to take it. For example, joining parties don't vote.
    """

    keygen_id: str
    vertex: str | None
    role: Literal["remaining", "joining", "departing"] | str
    stored: bool | None
    vote: Literal["confirmed", "aborted"] | None
    deleted: bool | None
    knows: bool | None
    peer: str | None = None

    @property
    def name(self) -> str:
        """The name of the party's vertex, or the end of its keygen id if no name is known."""
        return self.vertex or self.peer or f"…{self.keygen_id[-8:]}"


@dataclass(frozen=True)
class Progress:
    """The progress of a reshare. `views` are the vertices' answers, and `failures` their errors, by name."""

    rid: str
    views: Mapping[str, Reshare] = field(repr=False)
    failures: Mapping[str, VertexError]
    parties: tuple[PartyProgress, ...]

    @classmethod
    def from_views(cls, rid: str, views: Mapping[str, Reshare], failures: Mapping[str, VertexError]) -> "Progress":
        """Merge the answers of one or more vertices."""
        reports: dict[str, list[PartyView]] = {}
        for view in views.values():
            for party in view.parties:
                reports.setdefault(party.keygen_id, []).append(party)
        here = {party.keygen_id: name for name, view in views.items() for party in view.parties if party.here}
        named = (each for view in views.values() for each in view.party_names.items())
        peers = {keygen_id: printable(name) for keygen_id, name in named if keygen_id not in here}
        parties = tuple(
            replace(_party(keygen_id, here.get(keygen_id), each), peer=peers.get(keygen_id))
            for keygen_id, each in sorted(reports.items())
        )
        return cls(rid, views, failures, tuple(sorted(parties, key=lambda party: party.name)))

    @property
    def _best(self) -> Reshare:
        return max(self.views.values(), key=lambda view: (_rank(view.state), view.confirmed, view.deleted, view.stored))

    @property
    def state(self) -> str:
        """The state of the reshare. If the vertices report different states, this is the latest in `ORDER`."""
        return self._best.state

    @property
    def deletions_required(self) -> int | None:
        """The number of old shares that must be erased before the new shares can sign."""
        return self._best.deletions_required

    @property
    def confirmed(self) -> int:
        """The number of parties that have signed a confirmation, including those that only followed the others."""
        return sum(party.vote == "confirmed" for party in self.parties)

    def position_of(self, party: PartyProgress) -> str | None:
        """Return how a party voted. Unlike `party.vote`, this can be `followed`, `rejected` or `disputed`."""
        holders = (holder for view in self.views.values() for holder in view.old_holders)
        known = {holder.position for holder in holders if holder.keygen_id == party.keygen_id}
        return next((position for position in _POSITIONS if position in known), party.vote)

    def holder_of(self, party: PartyProgress) -> NewHolder | None:
        """Return the worst that a vertex knows about a new holder, or else its latest proof. None after the end."""
        holders = (holder for view in self._open_views.values() for holder in view.new_holders)
        return max((holder for holder in holders if holder.keygen_id == party.keygen_id), key=_concern, default=None)

    @property
    def _open_views(self) -> Mapping[str, Reshare]:
        """The views, unless the reshare has an outcome of which some vertices may not have heard yet."""
        return self.views if self.state in ("running", "voting", "committed") else {}

    @property
    def held(self) -> dict[str, str]:
        """The step that waits for evidence, `confirmation`, `erasure` or `rejection`, by vertex."""
        return {name: view.held for name, view in self._open_views.items() if view.held}

    @property
    def blocking(self) -> list[PartyProgress]:
        """The new holders that are lost or don't respond, unless each vertex that sees this has waived them."""
        return [party for party in self.parties if (holder := self.holder_of(party)) and holder.is_blocking]

    @property
    def vote_deadline(self) -> datetime | None:
        """The time at which the first old holder that has not voted aborts the reshare. None if the vote is over."""
        deadlines = [view.vote_deadline for view in self.views.values() if view.vote_deadline]
        return min(deadlines, default=None) if self.state in ("running", "voting") else None

    @property
    def deleted(self) -> int:
        """The number of erased old shares."""
        return sum(bool(party.deleted) for party in self.parties)

    @property
    def new_vertices(self) -> set[str]:
        """The client's vertices that are in the new quorum."""
        return {party.vertex for party in self.parties if party.vertex and party.role != "departing"}

    @property
    def informed(self) -> set[str]:
        """The vertices that know that the reshare is complete. Their new shares can sign."""
        return {name for name, view in self.views.items() if view.complete}

    @property
    def complete(self) -> bool:
        """True if all vertices of the new quorum that answered know that the reshare is complete."""
        return bool(self.informed) and self.informed >= self.new_vertices

    @property
    def clean(self) -> bool:
        """True if every old share is erased."""
        return any(view.clean for view in self.views.values())

    @property
    def lost(self) -> bool:
        """True if each vertex that answered has written off all old or parked shares that remain."""
        return all(view.lost_at is not None for view in self.views.values())

    @property
    def ended(self) -> bool:
        """True if every vertex that answered reports that the reshare failed, was aborted or was superseded."""
        return all(view.state in ENDED for view in self.views.values())

    def differs(self, other: "Progress") -> bool:
        """Return whether the parties' steps, the state or the failures differ from those in `other`."""
        return _visible(self) != _visible(other)

    @property
    def waiting_for(self) -> str:
        """The missing step and its parties, such as "a to erase the old share". Empty if none is missing."""
        if self.ended or (self.complete and (self.clean or self.lost)):
            return ""
        if self.state == "running":
            return next((view.waiting for view in self.views.values() if view.waiting), "the protocol to finish")
        if unstored := [party.name for party in self.parties if party.stored is False]:
            return f"{', '.join(unstored)} to store the new share"
        if self.blocking:
            return f"{', '.join(party.name for party in self.blocking)} to prove the new share"
        held = [name for name, step in self.held.items() if step == "confirmation"]
        unvoted = [party for party in self.parties if party.deleted is False and party.vote is None]
        undecided = [party.name for party in unvoted if party.vertex not in held]
        missing = max(0, (self.deletions_required or 0) - self.confirmed - (len(unvoted) - len(undecided)))
        if missing and self.state == "voting":
            return f"{missing} more of {', '.join(undecided)} to confirm the deletion of the old share"
        if set(self.held.values()) - {"rejection"}:
            is_asking = any(holder.asked_since for name in self.held for holder in self.views[name].new_holders)
            return "the new holders to prove their shares" if is_asking or not held else f"{', '.join(held)} to vote"
        if left := [party.name for party in self.parties if party.deleted is False]:
            return f"{', '.join(left)} to erase the old share"
        return "every new party to learn that it is complete"


def _visible(progress: Progress) -> tuple[object, ...]:
    known = (progress.state, progress.complete, progress.clean, progress.waiting_for)
    holders = [
        (each.loss, each.unresponsive, each.waived) for each in filter(None, map(progress.holder_of, progress.parties))
    ]
    return (progress.parties, progress.failures.keys(), progress.held, holders, *known)


def _concern(holder: NewHolder) -> tuple[bool, bool, bool, float]:
    proved_at = holder.proved_at.timestamp() if holder.proved_at else 0.0
    return holder.is_blocking, holder.status == "lost", holder.unresponsive, proved_at


def _rank(state: str) -> int:
    return ORDER.index(state) if state in ORDER else -1


def _party(keygen_id: str, vertex: str | None, reports: list[PartyView]) -> PartyProgress:
    def known(values: list[bool | None]) -> bool | None:
        return None if all(value is None for value in values) else any(values)

    votes = [each.vote for each in reports if each.vote is not None]
    return PartyProgress(
        keygen_id=keygen_id,
        vertex=vertex,
        role=reports[0].role,
        stored=known([each.stored for each in reports]),
        vote=votes[0] if votes else None,
        deleted=known([each.deleted for each in reports]),
        knows=known([each.completed for each in reports]),
    )
