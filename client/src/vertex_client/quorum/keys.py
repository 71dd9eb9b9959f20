"""Descriptions of keys, each combined from what several vertices report about their shares."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from vertex_client import arguments
from vertex_client.answers import KeyShare, Problem, Scheme
from vertex_client.errors import Unanswered, VertexError

USABLE = frozenset({"active", "retiring"})


@dataclass(frozen=True)
class Share:
    """A share. `vertex` is the name of its vertex, `key_id` its id there, `keygen_id` the id of its party."""

    vertex: str
    key_id: str
    keygen_id: str
    state: str = "created"


@dataclass(frozen=True)
class Key:
    """One generation of a key, with its shares at the client's vertices.

    Each reshare or refresh makes a new generation, with the same public key and a new id (`gid`).

    * `parties`: the keygen ids of all parties, even of those at other vertices.
    * `other_states`: the states of shares of other generations, by vertex. Only `find` sets them.
    * `unanswered`: the errors of the vertices that did not list their shares. Only `find` sets them.
    * `name`: the name that most of its vertices have for the key, or empty.
    * `origin`: the `gid` of the oldest listed generation that this one comes from.
    """

    scheme: Scheme
    public_key: str
    threshold: int
    shares: tuple[Share, ...]
    parties: tuple[str, ...] = ()
    gid: str | None = None
    generation: int = 0
    other_states: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)
    unanswered: Mapping[str, Problem] = field(default_factory=dict, repr=False, compare=False)
    name: str = field(default="", compare=False)
    origin: str | None = field(default=None, repr=False, compare=False)

    @property
    def failures(self) -> dict[str, VertexError]:
        """The errors of the vertices that did not list their shares, and may hold one."""
        return {
            name: VertexError(each.err_type, each.err_msg, err_code=each.err_code)
            for name, each in self.unanswered.items()
        }

    @property
    def names(self) -> tuple[str, ...]:
        """Names of the vertices that hold this key's shares."""
        return tuple(share.vertex for share in self.shares)

    @property
    def states(self) -> dict[str, str]:
        """States of this key's shares, by vertex."""
        return {share.vertex: share.state for share in self.shares}

    @property
    def usable(self) -> tuple[str, ...]:
        """The vertices whose shares can sign."""
        return tuple(share.vertex for share in self.shares if share.state in USABLE)

    def at(self, vertex: str) -> Share:
        """Return the share at a vertex. Raises ValueError if there is none."""
        for share in self.shares:
            if share.vertex == vertex:
                return share
        if vertex in self.unanswered:
            raise Unanswered(f"finding the share at {vertex}", {vertex: self.failures[vertex]})
        if state := self.other_states.get(vertex):
            until = "; it can sign once its reshare is complete" if state == "quarantined" else ""
            raise ValueError(f"the share at {vertex} is {state}{until}. These can sign: {', '.join(self.usable)}")
        raise ValueError(
            f"{arguments.shown(vertex)} holds no share of this key. Its holders are: {', '.join(self.names)}"
        )

    def only(self, vertices: Collection[str]) -> Self:
        """Return the key with only the shares at these vertices. Raises ValueError if a vertex has none."""
        return replace(self, shares=tuple(self.at(name) for name in vertices))


@dataclass(frozen=True)
class Reshared:
    """A started reshare or refresh. `new` can't sign until enough shares of `old` are deleted."""

    rid: str
    old: Key
    new: Key


def group_by_generation(found: Mapping[str, Iterable[KeyShare]]) -> list[Key]:
    """Group the vertices' shares into generations of keys, the oldest first. Skips shares without a public key."""
    together: defaultdict[tuple[str, str], list[tuple[str, KeyShare]]] = defaultdict(list)
    for vertex, shares in found.items():
        for share in shares:
            if share.public_key is not None and share.gid is not None:
                together[share.public_key, share.gid].append((vertex, share))
    made = {group: min(share.created_at for _, share in members) for group, members in together.items()}
    # A share names its predecessor at the same vertex. Follow these links from the first generation onwards.
    gids = {(vertex, share.key_id): gid for (_, gid), members in together.items() for vertex, share in members}
    origins: dict[str, str] = {}
    for (_, gid), members in sorted(together.items(), key=lambda each: each[1][0][1].generation):
        before = (gids.get((vertex, share.old_key_id or ""), "") for vertex, share in members)
        origins[gid] = next((origins[each] for each in before if each in origins), gid)
    return [_key(together[group], origins[group[1]]) for group in sorted(together, key=lambda group: made[group])]


def _key(members: list[tuple[str, KeyShare]], origin: str) -> Key:
    _, one = members[0]
    return Key(
        scheme=one.scheme,  # type: ignore[arg-type]  # any text that the vertex sent
        public_key=one.public_key or "",
        threshold=one.threshold or 0,
        shares=tuple(Share(vertex, each.key_id, each.keygen_id, each.state) for vertex, each in members),
        parties=one.parties,
        gid=one.gid,
        generation=one.generation,
        name=common_name(each for _, each in members),
        origin=origin,
    )


def common_name(shares: Iterable[KeyShare]) -> str:
    """Return the name that most of a key's shares have, or empty text."""
    names = Counter(share.name for share in shares if share.name)
    return max(names, key=names.__getitem__, default="")
