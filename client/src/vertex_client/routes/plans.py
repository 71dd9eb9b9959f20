"""Routes that generate a key or change its quorum through one vertex, which asks its peers."""

from collections.abc import Sequence
from typing import Any, TypeVar

from vertex_input.errors import InputError

from vertex_client import arguments
from vertex_client.answers import GeneratedKey, KeyId, Move, QuorumChange, Replacement, Scheme, StandingApprovals
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing

T = TypeVar("T")


def _ask(route: str, answer: type[T], idempotency_key: str | None, **fields: Any) -> Call[T]:
    key = arguments.idempotency_key("idempotency_key", idempotency_key)
    return Call("POST", route, read(answer), without_none(**fields), creates=True, idempotency_key=key)


def _callers(names: Sequence[str] | None) -> list[str] | None:
    return None if names is None else arguments.listed("callers", names)


def _absent(names: Sequence[str] | None) -> list[str] | None:
    return None if names is None else arguments.listed("absent", names) or None


class PlanRoutes:
    """New keys and new quorums through one vertex. Names are those of its peers, and its own.

    The operators of each vertex decide, which can take days. `wait_for` returns the result of such a call, and `watch`
    yields the progress of its operation. A repeated call with the same `idempotency_key` is the same request.
    The operators of all vertices read a request's `reason`, which is one line of at most 200 characters.
    """

    @Route
    def generate_key(
        self,
        scheme: Scheme,
        parties: Sequence[str],
        threshold: int,
        *,
        name: str | None = None,
        callers: Sequence[str] | None = None,
        reason: str | None = None,
        idempotency_key: str | None = None,
    ) -> Call[GeneratedKey]:
        """Generate a key with a share at each of `parties`, which must include this vertex.

        If operators don't decide within the vertex's time limit, the call fails, but the request goes on. So use
        `wait_for` or `begin`, unless all peers have a standing approval. `callers` proposes the vertices that may ask
        for signatures, by default all."""
        fields = {"parties": arguments.listed("parties", parties), "threshold": threshold, "name": name}
        return _ask(
            path(scheme, "keygen"), GeneratedKey, idempotency_key, **fields, callers=_callers(callers), reason=reason
        )

    @Route
    def refresh_key(
        self, scheme: Scheme, key_id: str, *, reason: str | None = None, idempotency_key: str | None = None
    ) -> Call[KeyId]:
        """Make new shares for the same quorum. `key_id` can be the public key.

        Returns this vertex's new share, which can't sign until the old shares are erased."""
        return _ask(path(scheme, "refresh"), KeyId, idempotency_key, key_id=key_id, reason=reason)

    @Route
    def change_quorum(
        self,
        scheme: Scheme,
        key_id: str,
        parties: Sequence[str],
        new_threshold: int,
        *,
        absent: Sequence[str] | None = None,
        callers: Sequence[str] | None = None,
        reason: str | None = None,
        idempotency_key: str | None = None,
    ) -> Call[QuorumChange]:
        """Ask for a reshare of a key to `parties`. Returns at once. The operation ends when the new quorum can sign.

        `absent` names the leaving vertices that are not waited for. A party of no peer is named by its keygen id.
        `callers` proposes the vertices that may ask for signatures, by default those that may now."""
        fields = {"key_id": key_id, "parties": arguments.listed("parties", parties), "new_threshold": new_threshold}
        names = {"absent": _absent(absent), "callers": _callers(callers)}
        return _ask(path(scheme, "reshare"), QuorumChange, idempotency_key, **fields, **names, reason=reason)

    @Route
    def move_keys(
        self,
        leaving: str,
        joining: str,
        *,
        key_ids: Sequence[str] | None = None,
        absent: Sequence[str] | None = None,
        callers: Sequence[str] | None = None,
        reason: str | None = None,
        idempotency_key: str | None = None,
    ) -> Call[Replacement]:
        """Ask to replace the vertex `leaving` by `joining` in these keys, by default in all of the caller's keys.

        Returns at once. The operation succeeds if it has moved any key, so read `failed` in its result."""
        named = None if key_ids is None else arguments.listed("key_ids", key_ids)
        if named == []:
            raise InputError("key_ids is empty: list the keys to move, or pass None for all")
        fields = {"from": leaving, "to": joining, "key_ids": named, "absent": _absent(absent)}
        return _ask("/moves", Replacement, idempotency_key, **fields, callers=_callers(callers), reason=reason)

    @Route
    def continue_move(self, move_id: str, *, absent: Sequence[str] | None = None) -> Call[Move]:
        """Let this vertex drive a move, for example because its initiator is gone. It must be an old party."""
        body = without_none(absent=_absent(absent))
        return Call("POST", path("moves", move_id, "continue"), read(Move), body)

    @Route
    def standing_approvals(self) -> Call[StandingApprovals]:
        """List the standing approvals (admin). `approve` with `keys_a_day` makes one."""
        return Call("GET", "/standing-approvals", read(StandingApprovals), as_admin=True, idempotent=True)

    @Route
    def end_standing_approval(self, standing_approval_id: str) -> Call[None]:
        """End a standing approval (admin). Keys stay, and operators decide about each further key."""
        return Call("DELETE", path("standing-approvals", standing_approval_id), read_nothing, as_admin=True)
