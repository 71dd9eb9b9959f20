"""The parameters of a reshare's session. Bytes are in hex."""

from typing import cast

from keys.models import ProtocolSession
from keys.sessions.params import PermittedParams


class ReshareParams(PermittedParams, total=False):
    """The parameters of a reshare, whose `parties` are the new quorum."""

    role: str
    deletions: int | None  # the number of old shares that must be erased, or None for the least safe one
    confirms: bool  # whether the policy, at the time of the request, let the old share be erased without an operator
    actor: str  # if it is not the key's user
    approval: str  # the id of the decision that the dealing has used up
    refresh: bool
    only_votes: bool  # the old share was gone at the request, so nobody has approved that it deals
    old_threshold: int | None  # only a joining party has this and `expected_pubkey`
    expected_pubkey: str | None
    accepted_kits: list[str]  # ids. In a move, each party has those that its operators saw
    # The content of this party's hello. It is stored first, so that a replay sends the same.
    highest_k: int
    receipts: list[str]
    store_by: int
    vote_by: int
    rules: str
    kits: dict[str, str]  # certificates, by id


def reshare_params(session: ProtocolSession) -> ReshareParams:
    """Return the parameters of a reshare's session."""
    return cast("ReshareParams", session.params)
