"""The check that a room has exactly the signers that its invitation names."""

from collections.abc import Iterable

from keys.sessions.faults import PartyFault
from mpc.protocol import Release


def check_signers(checkpoint: Release, others: Iterable[str]) -> None:
    """Raise PartyFault unless these parties (hex) are the other signers of the session."""
    if {party.hex() for party in checkpoint.peers} != set(others):
        raise PartyFault("the room has other signers than the invitation names", "other_signers")
