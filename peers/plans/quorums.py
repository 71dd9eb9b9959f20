"""The old and the new quorum of a request, from the names that it states."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from django.conf import settings

from audit.peer_names import holders_of
from keys.models import KeyShare
from peers.plans.causes import IF_GONE
from peers.plans.facts import keygen_id
from peers.plans.members import Members
from reshare.quorum_risks import Holder, Quorum, QuorumRisk, RiskKind, Standing, assess
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

_BAD = "bad_request_params"
_FEW = (
    "Restore a lost share from its backup, then replace or remove the lost vertex's card here. See "
    "docs/run/recovery.md for the steps and other options"
)
_REJOIN = "If it has lost its share, first reshare without it, then add it back with a second reshare"


@dataclass(frozen=True)
class Quorums:
    """The vertices before and after a change, each sorted. `unnamed` old parties belong to no peer."""

    old: tuple[str, ...]
    old_threshold: int
    new: tuple[str, ...]
    new_threshold: int
    absent: tuple[str, ...]
    unnamed: int = 0


def _quorum(members: Members, vertices: Sequence[str], threshold: int, absent: Collection[str] = ()) -> Quorum:
    """Return a quorum for the assessment. A party that belongs to no peer has its keygen id in `vertices`."""

    def standing(vertex: str) -> Standing:
        if members.is_active(vertex):
            return Standing.TRUSTED
        return Standing.SUSPENDED if vertex in members.peers else Standing.STRANGER

    return Quorum([Holder(vertex, vertex, standing(vertex), vertex in absent) for vertex in vertices], threshold)


def planned_risks(about: Mapping[str, Any]) -> list[QuorumRisk]:
    """Assess an accepted request, given the result of `facts.quorums_of`. The holders' ids are their names."""

    def quorum(side: str, threshold: int) -> Quorum:
        # Absent vertices that are no peers all have the same name, so the position tells them apart.
        others = [
            Holder(name, f"{side} {place}", is_absent=name in about["absent"]) for place, name in enumerate(about[side])
        ]
        return Quorum([*(Holder(name, name) for name in about["staying"]), *others], threshold)

    return assess(quorum("leaving", about["old_threshold"]), quorum("joining", about["new_threshold"]))


def _found(risks: Sequence[QuorumRisk], *kinds: RiskKind) -> QuorumRisk | None:
    return next((risk for risk in risks if risk.kind in kinds), None)


def active(members: Members, name: str, field: str) -> str:
    """Return the vertex that a field names. Raise `bad_request_params` if it is unknown or suspended."""
    if not members.is_active(vertex := members.named(name, field)):
        raise ApiError(
            _BAD,
            f"{field}: the peer {members.name(vertex)} is suspended. Two operators can resume it",
            code=ErrorCode.INVALID_VERTEX,
        )
    return vertex


def new_quorum(members: Members, names: Sequence[str], threshold: int, field: str) -> tuple[str, ...]:
    """Return the vertices with these names. Raise ApiError unless they and the threshold in `field` make a quorum."""
    vertices = [active(members, name, "parties") for name in names]
    risks = assess(Quorum(), _quorum(members, vertices, threshold))
    if twice := _found(risks, RiskKind.SIGNS_ALONE, RiskKind.SEVERAL_NEW_SHARES):
        raise ApiError(
            _BAD,
            f"parties: {members.name(twice.holders[0])} is listed twice, but each vertex can hold only one share",
            code=ErrorCode.INVALID_VERTEX,
        )
    if not 2 <= len(vertices) <= settings.VERTEX_MAX_PARTIES:
        raise ApiError("bad_n_and_t_params", f"parties: list between 2 and {settings.VERTEX_MAX_PARTIES} vertices")
    if not 2 <= threshold <= len(vertices):
        raise ApiError("bad_n_and_t_params", f"{field}: with {len(vertices)} holders, use 2 to {len(vertices)}")
    return tuple(sorted(vertices))


def proposed_callers(members: Members, names: Sequence[str] | None, changes: Sequence[Quorums]) -> list[str] | None:
    """Return the vertices that a request's `callers` name. Raise ApiError if the proposal would have no effect."""
    if names is None:
        return None
    if not any({*change.new} - {*change.old} for change in changes):
        raise ApiError(
            _BAD,
            "callers: no vertex is joining, so all vertices keep their current callers. Change each vertex's policy "
            "instead",
            code=ErrorCode.INVALID_VERTEX,
        )
    vertices = sorted({members.named(name, "callers") for name in names})
    if outside := [vertex for vertex in vertices if not any(vertex in change.new for change in changes)]:
        raise ApiError(
            _BAD,
            f"callers: {members.name(outside[0])} will not hold a share, so it can't ask for signatures",
            code=ErrorCode.INVALID_VERTEX,
        )
    return vertices


class PartyHolders:
    """The vertices that hold the parties of some keys."""

    def __init__(self, members: Members, shares: Collection[KeyShare]) -> None:
        by_name = {peer.name: vertex for vertex, peer in members.peers.items()}
        names = holders_of({keygen_id(party) for share in shares for party in share.parties})
        self._members = members
        self._vertices = {party: members.own if name is None else by_name.get(name) for party, name in names.items()}

    def of(self, share: KeyShare) -> tuple[tuple[str, ...], list[str]]:
        """Return the vertices of a key, and the keygen ids of its parties that belong to no peer."""
        parties = list(map(keygen_id, share.parties))
        known = sorted(vertex for party in parties if (vertex := self._vertices.get(party)))
        return tuple(known), [party for party in parties if not self._vertices.get(party)]

    def may_hold(self, vertex: str, share: KeyShare) -> bool:
        """Return whether a vertex holds a party of a key, or may hold one that has no name yet."""
        known, unnamed = self.of(share)
        return vertex in known or bool(unnamed)

    def replacement(self, share: KeyShare, leaving: str, joining: str, absent: Collection[str]) -> Quorums:
        """Return the change in which one vertex takes the place of another. Raise ApiError as `change` does."""
        (old, unnamed), name = self.of(share), self._members.name
        if leaving not in old and not unnamed:
            raise ApiError(_BAD, f"from: {name(leaving)} holds no share of this key", code=ErrorCode.INVALID_VERTEX)
        if joining in old and joining != leaving:
            raise ApiError(
                _BAD, f"to: {name(joining)} already holds a share of this key", code=ErrorCode.INVALID_VERTEX
            )
        new = tuple(sorted({*old} - {leaving} | {joining}))
        return self.change(share, new, share.threshold or 0, absent, keeps_all=True)

    def change(
        self, share: KeyShare, new: tuple[str, ...], threshold: int, absent: Collection[str], *, keeps_all: bool = False
    ) -> Quorums:
        """Return the change of a key to a new quorum. Raise ApiError if the vertices that take part can't complete it.

        `absent` has names, and the keygen ids of parties that belong to no peer. With `keeps_all`, none may drop out.
        """
        members, (old, unnamed) = self._members, self.of(share)
        away = {vertex for name in absent if (vertex := members.find(name))}
        before = _quorum(members, [*old, *unnamed], share.threshold or 0, {*away, *unnamed})
        risks = assess(before, _quorum(members, new, threshold))
        if _found(risks, RiskKind.SEVERAL_OLD_SHARES):
            raise ApiError(_BAD, "one vertex holds several shares of this key: use the room-based endpoints instead")
        if strangers := [party for party in unnamed if keeps_all or party not in absent]:
            advice = "Accept the card of the vertex that holds it, then wait a few seconds. If its share is lost, "
            advice += "reshare this key, and list the party as `absent`" if keeps_all else "list the party as `absent`"
            raise ApiError(
                _BAD,
                f"the party {strangers[0]} of this key belongs to no peer. {advice}",
                code=ErrorCode.INVALID_VERTEX,
            )
        away = {self._absent(name, old, new) for name in absent if name not in unnamed}
        if suspended := _found(risks, RiskKind.SUSPENDED):
            [vertex] = suspended.holders
            advice = f"Two operators can resume it. {IF_GONE}" if vertex in new else "List it as `absent`"
            raise ApiError(_BAD, f"the peer {members.name(vertex)} is suspended. {advice}")
        if few := _found(risks, RiskKind.TOO_FEW_TAKE_PART):
            text = f"absent: {few.limit} of this key's {len(share.parties)} holders must take part in the reshare"
            raise ApiError("bad_n_and_t_params", f"{text}, but only {few.number} would. {_FEW}")
        return Quorums(old, share.threshold or 0, new, threshold, tuple(sorted(away)), len(unnamed))

    def _absent(self, name: str, old: Collection[str], new: Collection[str]) -> str:
        vertex = self._members.named(name, "absent")
        check_may_be_absent(self._members, vertex, old, new)
        return vertex


def check_may_be_absent(members: Members, vertex: str, old: Collection[str], new: Collection[str]) -> None:
    """Raise `bad_request_params` unless a vertex is another one that leaves."""
    name = members.name(vertex)
    if vertex in new:
        raise ApiError(
            _BAD, f"absent: {name} is in the new quorum, so it must take part. {_REJOIN}", code=ErrorCode.INVALID_VERTEX
        )
    if vertex == members.own:
        raise ApiError(
            _BAD,
            f"absent: {name} is this vertex. Send the request to another holder of the key",
            code=ErrorCode.INVALID_VERTEX,
        )
    if vertex not in old:
        raise ApiError(_BAD, f"absent: {name} holds no share of this key", code=ErrorCode.INVALID_VERTEX)
