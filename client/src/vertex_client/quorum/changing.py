"""Reshares and refreshes: starting them, voting, and watching until they are complete."""

import asyncio
import time
from collections.abc import AsyncIterator, Collection, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import count
from typing import Any

from vertex_client import arguments
from vertex_client._effects import after_change, tracking
from vertex_client.answers import Decision, KeyId, NewKey, Received, Reshare, ReshareLine
from vertex_client.errors import Unanswered, VertexError
from vertex_client.quorum.keys import Key, Reshared, Share
from vertex_client.quorum.members import Members, new_room
from vertex_client.quorum.progress import ENDED, Progress
from vertex_client.quorum.together import Answers
from vertex_client.vertex import AsyncVertex

FINISHED = ENDED | {"clean"}
POLL = 0.5  # seconds between two requests for a reshare's state
PATIENCE = 10.0  # seconds to wait until a vertex knows that all new shares are stored


def _refuse_absent_members(to: Collection[str], absent: Collection[str]) -> None:
    if missing := sorted(set(absent) & set(to)):
        raise ValueError(f"{', '.join(missing)} can't be absent and in the new quorum: remove it from one of the lists")


class Changing(Members):
    """Calls that change the shares of a key."""

    async def refresh(self, key: Key) -> Reshared:
        """Start to replace all shares of a key by new shares for the same quorum. Every party takes part."""
        if key.unanswered and len(key.shares) < len(key.parties):
            raise Unanswered("finding all parties of the refresh", key.failures)
        room = new_room(len(key.names))

        def call(name: str, vertex: AsyncVertex) -> Coroutine[Any, Any, KeyId]:
            return vertex.refresh(key.scheme, key.at(name).key_id, **room)

        made = (await self.call_each(key.names, call, one_protocol=True)).all("refresh")
        shares = [Share(name, made[name].key_id, key.at(name).keygen_id, "quarantined") for name in key.names]
        return await self._reshared(key, shares, key.threshold)

    async def approve_reshare(
        self, key: Key, to: Sequence[str], threshold: int, *, absent: Collection[str] = (), reason: str | None = None
    ) -> Answers[Decision]:
        """Approve a `reshare` with these arguments at each old holder that will take part (admin).

        Where two operators must decide, this only proposes it. Repeating the call changes nothing."""
        to, absent = self._new_quorum(key, to, absent)
        joined = await self._joining(key, [name for name in to if name not in key.names])
        ids = [joined[name].keygen_id if name in joined else key.at(name).keygen_id for name in to]

        def call(name: str, vertex: AsyncVertex) -> Coroutine[Any, Any, Decision]:
            return vertex.approve_reshare(key.at(name).key_id, keygen_ids=ids, new_threshold=threshold, reason=reason)

        with tracking(None):
            return await self.call_each([name for name in key.names if name not in absent], call)

    async def reshare(
        self,
        key: Key,
        to: Sequence[str],
        threshold: int,
        *,
        absent: Collection[str] = (),
        deletions_required: int | None = None,
        kits: Sequence[str] = (),
    ) -> Reshared:
        """Start to move a key to the vertices `to`. Returns once the new shares are stored.

        All other vertices leave the quorum. They must take part in the reshare too, except those in `absent`.
        A vertex joins only if `kits` has the id of each recovery kit of the key.

        Unless the key's policies allow reshares, each old holder's operators must approve first. Until they have, this
        raises a QuorumError with their `decisions`. Repeat the call afterwards: joining vertices keep their keygen ids.
        """
        to, absent = self._new_quorum(key, to, absent)
        shares = await self._store_shares(key, to, threshold, absent, deletions_required, kits=kits)
        return await self._reshared(key, shares, threshold)

    def _new_quorum(self, key: Key, to: Sequence[str], absent: Collection[str]) -> tuple[list[str], list[str]]:
        """Return the names in `to` and in `absent`. Raise ValueError if no reshare could have them."""
        to, absent = arguments.names(to, self.vertices), arguments.names(absent, self.vertices)
        if twice := [name for name in to if to.count(name) > 1]:
            raise ValueError(f"the new quorum lists {arguments.shown(twice[0])} twice: list each vertex once")
        if failed := {name: error for name, error in key.failures.items() if name in to}:
            raise Unanswered("finding the shares of the new quorum", failed)
        _refuse_absent_members(to, absent)
        return to, absent

    async def _store_shares(
        self,
        key: Key,
        to: Sequence[str],
        threshold: int,
        absent: Collection[str],
        deletions_required: int | None = None,
        joined: Mapping[str, NewKey] | None = None,
        kits: Sequence[str] = (),
    ) -> list[Share]:
        """Run a reshare until all new shares are stored, and return them.

        `joined` are the new parties by vertex. Without them, create new parties where they are missing.
        """
        _refuse_absent_members(to, absent)
        staying = [name for name in to if name in key.names]
        leaving = [name for name in key.names if name not in to and name not in absent]
        if joined is None:
            joined = await self._joining(key, [name for name in to if name not in key.names])
        identities = {name: key.at(name).keygen_id for name in staying}
        identities |= {name: each.keygen_id for name, each in joined.items()}
        common: dict[str, Any] = {
            "keygen_ids": [identities[name] for name in to],
            "new_threshold": threshold,
            **new_room(len(to) + len(leaving)),
            "deletions_required": deletions_required,
        }

        def call(name: str, vertex: AsyncVertex) -> Coroutine[Any, Any, KeyId]:
            if name in joined:
                expected: dict[str, Any] = {"old_threshold": key.threshold, "expected_pubkey": key.public_key}
                return vertex.reshare_joining(key.scheme, joined[name].key_id, kits=kits, **common, **expected)
            if name in staying:
                return vertex.reshare_existing(key.scheme, key.at(name).key_id, **common)
            return vertex.reshare_departing(key.scheme, key.at(name).key_id, **common)

        made = (await self.call_each([*to, *leaving], call, one_protocol=True)).all("reshare")
        return [Share(name, made[name].key_id, identities[name], "quarantined") for name in to]

    async def _joining(self, key: Key, names: Sequence[str]) -> dict[str, NewKey]:
        """Create a new party at each of these vertices.

        Reuse the parties of a failed attempt, because operators may have approved a reshare to exactly these parties.
        """

        async def call(_: str, vertex: AsyncVertex) -> NewKey:
            for attempt in count():
                again = f"join {key.gid or key.public_key} {attempt}"
                made = await vertex.send(replace(AsyncVertex.create(key.scheme), idempotency_key=again))
                if (found := await vertex.key(made.key_id)).state == "created":
                    # `create` gets no name, because a repeat with another name would be refused.
                    if key.name and key.name != found.name:
                        with suppress(VertexError):  # a name that this vertex refuses must not stop the key
                            await vertex.rename_key(made.key_id, key.name)
                    return made
            raise AssertionError("this can't happen, because count() never ends")

        with tracking(None):
            return (await self.call_each(names, call)).all(f"create {key.scheme}")

    async def confirm(
        self,
        rid: str,
        at: Sequence[str],
        *,
        reason: str | None = None,
        exports_destroyed: bool | None = None,
        patience: float = PATIENCE,
    ) -> Answers[Reshare]:
        """Confirm the deletion of the old shares at these vertices (admin). This can't be undone.

        A vertex refuses the confirmation until it knows that all new shares are stored. So the client repeats the call
        for up to `patience` seconds."""
        deadline = time.monotonic() + arguments.wait("patience", patience)

        async def call(_: str, vertex: AsyncVertex) -> Reshare:
            while True:
                try:
                    return await vertex.confirm_deletion(rid, reason=reason, exports_destroyed=exports_destroyed)
                except VertexError as error:
                    if error.err_type != "deletion_not_ready" or time.monotonic() > deadline:
                        raise
                await asyncio.sleep(POLL)

        return await self.call_each(at, call)

    async def abort(self, rid: str, at: Sequence[str], *, reason: str | None = None) -> Answers[Reshare]:
        """Vote against a reshare at these vertices (admin)."""
        return await self.call_each(at, lambda name, vertex: vertex.abort(rid, reason=reason))

    async def waive(
        self,
        rid: str,
        at: Sequence[str],
        *,
        checked_with_holders: bool,
        reason: str | None = None,
        statement_hashes: Mapping[str, str] | None = None,
    ) -> Answers[Reshare]:
        """Have these vertices stop waiting for the new holders that are lost or don't respond (admin).

        A mistake can lose the key: see `Vertex.waive`. `statement_hashes` are by vertex."""
        hashes = statement_hashes or {}
        return await self.call_each(
            at,
            lambda name, vertex: vertex.waive(
                rid, checked_with_holders=checked_with_holders, reason=reason, statement_hash=hashes.get(name)
            ),
        )

    async def progress(self, rid: str, *, as_admin: bool = False) -> Progress:
        """Return the progress of a reshare. Raises QuorumError if no vertex knows the reshare.

        With `as_admin`, use the admin tokens, which also show the reshares of other users.
        """
        call = replace(AsyncVertex.reshare(rid), as_admin=arguments.switch("as_admin", as_admin))
        found = await self.call_each(None, lambda name, vertex: vertex.send(call))
        if not found.answers:
            found.all(f"reshare {rid}")
        failures = {name: error for name, error in found.failures.items() if error.err_type != "not_found"}
        return Progress.from_views(rid, found.answers, failures)

    async def unfinished_reshares(self) -> list[str]:
        """Return the ids (`rid`) of all unfinished reshares, the oldest first.

        Raises QuorumError if a vertex does not answer.
        """

        async def call(_: str, vertex: AsyncVertex) -> list[ReshareLine]:
            return [line async for line in vertex.each(AsyncVertex.reshares(limit=1000))]

        lines = [line for listed in (await self.call_each(None, call)).all("reshares").values() for line in listed]
        lines.sort(key=lambda line: line.created_at)
        return list(dict.fromkeys(x.rid for x in lines if x.rid and x.state not in FINISHED and x.lost_at is None))

    async def watch(
        self, rid: str, *, timeout: float | None = None, poll: float = POLL, clean: bool = False
    ) -> AsyncIterator[Progress]:
        """Yield the progress of a reshare, and again at each change, until it is complete or has failed.

        If `clean` is True, continue until every old share is erased, even if the progress is `lost`. Raises
        TimeoutError after `timeout` seconds.
        """
        deadline = None if timeout is None else time.monotonic() + arguments.wait("timeout", timeout)
        poll, clean = arguments.wait("poll", poll), arguments.switch("clean", clean)
        last: Progress | None = None
        new: set[str] = set()
        while True:
            now = await self.progress(rid)
            new |= now.new_vertices
            if last is None or now.differs(last):
                last = now
                yield now
            # Wait for every vertex seen in the new quorum. `complete` ignores those that have stopped answering.
            done = now.complete and now.informed >= new
            if now.ended or (done and (now.clean or not clean)):
                return
            if deadline is not None and time.monotonic() > deadline:
                awaited = now.waiting_for or "a share that is written off"
                raise TimeoutError(f"after {timeout} s the reshare is still waiting for {awaited}")
            await asyncio.sleep(poll)

    async def copy_receipts(self, rid: str) -> Answers[Received]:
        """Copy the receipts about a reshare from each vertex to all others."""
        bundles = (await self.call_each(None, lambda name, vertex: vertex.reshare_receipts(rid))).answers

        async def send(name: str, vertex: AsyncVertex) -> Received:
            new = [
                (await vertex.send_reshare_receipts(rid, bundle)).new
                for source, bundle in bundles.items()
                if source != name
            ]
            return Received(sum(new))

        return await self.call_each(None, send)

    async def _reshared(self, old: Key, shares: Sequence[Share], threshold: int) -> Reshared:
        """Ask the vertices for the reshare's id, and return it with the old and the new key."""
        parties = tuple(share.keygen_id for share in shares)
        new = Key(old.scheme, old.public_key, threshold, tuple(shares), parties, name=old.name)

        async def call(name: str, vertex: AsyncVertex) -> str:
            rids = [
                line.rid
                async for line in vertex.each(AsyncVertex.reshares(limit=1000))
                if line.key_id == new.at(name).key_id
            ]
            if not rids or rids[-1] is None:
                raise VertexError("not_found", "this vertex has no record of the reshare that created the new share")
            return rids[-1]

        found = await self.call_each(new.names, call)
        if not found.answers:
            with after_change():
                found.all("reshares")
        return Reshared(next(iter(found.answers.values())), old, new)
