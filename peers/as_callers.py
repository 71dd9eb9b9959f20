"""Peers as the `callers` of policies."""

from collections.abc import Collection

from django.db.models.functions import Collate, Lower

from peers.models import Peer
from vertex.locks import locked_fairly


def lock_named(names: Collection[str]) -> dict[str, str]:
    """Map those names that peers have, in upper or lower case, to the peers' own spelling. Lock these peers."""
    peers = (
        locked_fairly(Peer, no_key=True).alias(lower=Lower("name")).filter(lower__in=[name.lower() for name in names])
    )
    in_order = peers.order_by(Collate("name", "C"))  # as a release locks its signers
    found = {peer.name.lower(): peer.name for peer in in_order}
    return {name: found[name.lower()] for name in names if name.lower() in found}
