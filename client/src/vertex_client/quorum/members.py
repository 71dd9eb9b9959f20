"""Calls to several vertices at once, for example to generate a key or to find one."""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import Any, Self, TypedDict, TypeVar
from uuid import uuid4

from vertex_client import arguments
from vertex_client._effects import after_change, tracking
from vertex_client.answers import KeyShare, NewApiKey, NewKey, Problem, Scheme
from vertex_client.errors import DISAGREEMENT, QuorumError, Unanswered, VertexError
from vertex_client.quorum.finding import NoSuchKey, current_generations, only_import
from vertex_client.quorum.keys import Key, Share, common_name, group_by_generation
from vertex_client.quorum.together import Answers, call_all
from vertex_client.routes.signing import Path
from vertex_client.vertex import AsyncVertex

T = TypeVar("T")
VertexCall = Callable[[str, AsyncVertex], Coroutine[Any, Any, T]]


class Room(TypedDict):
    """The fields of a call that name the room of a protocol."""

    room_uuid: str
    room_size: int


def new_room(size: int) -> Room:
    """Return the fields by which the calls of `size` parties meet. The first of these calls creates the room."""
    return {"room_uuid": str(uuid4()), "room_size": size}


class Members:
    """Clients of several vertices, by name."""

    def __init__(self, vertices: Mapping[str, AsyncVertex]) -> None:
        self.vertices = dict(vertices)

    def vertex(self, name: str) -> AsyncVertex:
        """Return the client of a vertex. Raises ValueError if there is none with this name."""
        if name not in self.vertices:
            raise ValueError(f"there is no vertex {arguments.shown(str(name))}; choose from {', '.join(self.vertices)}")
        return self.vertices[name]

    async def call_each(
        self, at: Sequence[str] | None, call: VertexCall[T], *, one_protocol: bool = False
    ) -> Answers[T]:
        """Call these vertices in parallel, by default all. `call_all` explains `one_protocol`.

        No call waits for the end of an outage, because the caller may be able to go on with the other vertices.
        """
        names = list(self.vertices) if at is None else list(dict.fromkeys(arguments.names(at, self.vertices)))
        asked = {name: self.vertex(name).with_retry_for(0) for name in names}
        return await call_all({name: call(name, vertex) for name, vertex in asked.items()}, one_protocol=one_protocol)

    async def _listed(self) -> Answers[list[KeyShare]]:
        async def call(_: str, vertex: AsyncVertex) -> list[KeyShare]:
            return [share async for share in vertex.each(AsyncVertex.keys(limit=1000))]

        return await self.call_each(None, call)

    async def create(
        self, scheme: Scheme, at: Sequence[str] | None = None, *, name: str | None = None
    ) -> dict[str, NewKey]:
        """Create the ids for a new key's shares at these vertices, by default at all. `keygen` generates the key."""
        with tracking(None):
            made = await self.call_each(at, lambda _, vertex: vertex.create(scheme, name=name))
        return made.all(f"create {scheme}")

    async def keygen(
        self, scheme: Scheme, threshold: int, at: Sequence[str] | None = None, *, name: str | None = None
    ) -> Key:
        """Generate a key that these vertices share, by default all. Returns once the shares are active."""
        made = await self.create(scheme, at, name=name)
        if not made:
            raise ValueError("`at` is empty: list the vertices that will hold a share, or pass None for all")
        ids = [each.keygen_id for each in made.values()]
        room = new_room(len(made))

        def call(party: str, vertex: AsyncVertex) -> Coroutine[Any, Any, None]:
            return vertex.keygen(
                scheme,
                made[party].key_id,
                num_parties=len(ids),
                threshold=threshold,
                keygen_ids=ids,
                **room,
            )

        (await self.call_each(list(made), call, one_protocol=True)).all("keygen")
        shares = tuple(Share(party, each.key_id, each.keygen_id) for party, each in made.items())
        with after_change():
            return await self.reload(Key(scheme, "", threshold, shares))

    async def rename(self, key: Key, name: str) -> Key:
        """Give a key another name at all its vertices, and return it."""
        renamed = await self.call_each(key.names, lambda at, vertex: vertex.rename_key(key.at(at).key_id, name))
        return replace(key, name=common_name(renamed.all("rename").values()))

    async def create_users(self, name: str, at: Sequence[str] | None = None) -> Answers[NewApiKey]:
        """Create a user with an API key at each of these vertices, by default at all (admin)."""

        async def call(_: str, vertex: AsyncVertex) -> NewApiKey:
            made = await vertex.create_user(name)
            if made.api_key:
                return made
            # The response to a retry has no API key, and another one would need two operators. So start again.
            with after_change():
                await vertex.delete_user(made.user_id)
                return await vertex.create_user(name)

        return await self.call_each(at, call)

    async def keys(self) -> list[Key]:
        """List all generations of keys, the oldest first. Raises QuorumError if a vertex does not answer."""
        return group_by_generation((await self._listed()).all("keys"))

    async def find(self, public_key: str) -> Key:
        """Find a key by the first digits of its public key. Return its newest generation that can sign.

        If no generation can sign, return the newest. Vertices that don't answer are skipped. Raises ValueError if no
        public key begins with `public_key`, or if several do. It also does so for imports of one private key with
        different chain codes, and lists the names (`PUBLIC_KEY:GID`) by which `find` tells them apart.
        """
        listed = await self._listed()
        if not listed.answers:
            listed.all("keys")
        try:
            imports = current_generations(group_by_generation(listed.answers), public_key)
        except NoSuchKey as error:
            if listed.failures:
                raise Unanswered(f"finding the key {arguments.shown(public_key)}", listed.failures) from error
            raise
        children = [await self._first_child(key) for key in imports] if len(imports) > 1 else []
        if None not in children and len(set(children)) == 1:  # with one chain code, each import signs the same
            imports = [max(imports, key=lambda key: (bool(key.usable), key.generation))]
        unanswered = {
            name: Problem(error.err_type, error.err_msg, err_code=error.err_code)
            for name, error in listed.failures.items()
        }
        return replace(only_import(imports, children), unanswered=unanswered)

    async def _first_child(self, key: Key) -> str | None:
        """Return the public key at m/0, which depends on the chain code, or None if no vertex derives it."""
        return next(iter((await self._derived(key, [0])).answers.values()), None)

    async def _derived(self, key: Key, derivation_path: Path, tweak: bytes | None = None) -> Answers[str]:
        async def call(name: str, vertex: AsyncVertex) -> str:
            key_id = key.at(name).key_id
            if key.scheme == "ecdsa":
                return (await vertex.derive_ecdsa(key_id, derivation_path)).compressed
            if key.scheme == "ed25519":
                return (await vertex.derive_ed25519(key_id, derivation_path)).pubkey
            return (await vertex.derive_bip340(key_id, derivation_path, tweak)).pubkey

        return await self.call_each(key.names, call)

    async def reload(self, key: Key) -> Key:
        """Return the key with the present states of its shares.

        Raises QuorumError if a vertex fails, or if the vertices return different public keys.
        """

        def call(name: str, vertex: AsyncVertex) -> Coroutine[Any, Any, KeyShare]:
            return vertex.key(key.at(name).key_id)

        shares = (await self.call_each(key.names, call)).all("reload")
        require_agreement({name: share.public_key for name, share in shares.items()}, "public keys")
        one = next(iter(shares.values()))
        return replace(
            key,
            public_key=one.public_key or "",
            threshold=one.threshold or key.threshold,
            shares=tuple(replace(share, state=shares[share.vertex].state) for share in key.shares),
            parties=one.parties,
            gid=one.gid,
            generation=one.generation,
            name=common_name(shares.values()),
        )

    async def close(self) -> None:
        """Close all connections."""
        await asyncio.gather(*(vertex.close() for vertex in self.vertices.values()))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(self.vertices)})"


def require_agreement(answers: Mapping[str, T], what: str) -> T:
    """Return the answer that all vertices gave. Raises QuorumError if the answers differ."""
    first, *others = answers.values()
    if any(other != first for other in others):
        failures = {name: VertexError(DISAGREEMENT, str(answer)) for name, answer in answers.items()}
        raise QuorumError(f"different {what}", failures, answers)
    return first
