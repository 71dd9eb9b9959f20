"""The peers that hold the parties of a key, as the initiator of a signature needs them."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Self

from keys.models import KeyShare
from peers.signing import queries
from peers.signing.history import BRIEF_SILENCE, Candidates
from vertex.errors import ApiError


@dataclass(frozen=True)
class Holders:
    """All peers of this vertex, in the order of preference, as they relate to one key.

    `parties` has one party (hex) for each peer that holds any. `unnamed` other parties belong to no known peer.
    `signs` is false if this vertex's share was superseded, or is not active yet. The peers in `down` have been silent
    for longer than `BRIEF_SILENCE`.
    """

    needed: int
    names: Sequence[str]
    suspended: Collection[str]
    parties: dict[str, str]
    unnamed: int
    signs: bool = True
    scheme: str = ""
    down: Collection[str] = ()

    @classmethod
    def of(cls, share: KeyShare) -> Self:
        """Read the peers for a key."""
        others = set(share.parties) - {bytes(share.identity.public).hex()}
        rows = queries.peers_with_parties([bytes.fromhex(party) for party in others], down_after=BRIEF_SILENCE)
        held = [(row.name, row.party.hex()) for row in rows if row.party is not None]
        names = list(dict.fromkeys(row.name for row in rows))
        suspended, down = {row.name for row in rows if row.is_suspended}, {row.name for row in rows if row.is_down}
        unnamed, signs = len(others) - len(held), share.state in KeyShare.SIGNING
        return cls((share.threshold or 0) - 1, names, suspended, dict(held), unnamed, signs, share.scheme, down)

    def candidates(self, allowed: Collection[str] | None) -> Candidates:
        """Return the peers that may sign. `allowed` are those that the caller has named, or None for all."""
        usable = [name for name in self.names if name not in self.suspended and (allowed is None or name in allowed)]
        unknown = [name for name in usable if name not in self.parties] if self.unnamed else []
        return Candidates(self.needed, [name for name in usable if name in self.parties], unknown)

    def named(self, signers: Sequence[str], own_name: str) -> list[str]:
        """Return the peers that a call's `signers` name, which may include this vertex. Raise `bad_request_params`."""
        spelt, found = {name.lower(): name for name in self.names}, set()
        for given in signers:
            name = spelt.get(given.lower())
            if name is None and given.lower() != own_name.lower():
                raise ApiError("bad_request_params", f"signers: there is no peer {given}. GET /peers lists the peers")
            if name is not None and name not in self.parties and not self.unnamed:
                raise ApiError("bad_request_params", f"signers: {name} holds no share of this key")
            found |= {name} if name is not None else set()
        if len(found) < self.needed:
            text = (
                f"signers: this key needs {self.needed + 1} signers, so list at least {self.needed} in addition to "
                "this vertex"
            )
            raise ApiError("bad_request_params", text)
        return sorted(found)
