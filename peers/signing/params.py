"""The parameters of the signing sessions without a room: the initiator's, and those of its co-signers."""

from typing import cast

from keys.models import ProtocolSession
from keys.sessions.params import SignParams


class InitiatorParams(SignParams):
    """One attempt to sign requests of this vertex's user."""

    peers: dict[str, str]  # the party (hex) of each invited peer, by name
    checked: bool  # true if the request has just passed the policies
    has_other_relay: bool  # true if silent peers get another relay before they count as missing
    wait: float  # seconds for the peers to join


class CosignerParams(SignParams):
    """A session to which a peer has invited this vertex."""

    signers: list[str]  # all parties (hex), the initiator first


def initiator_params(session: ProtocolSession) -> InitiatorParams:
    """Return the parameters of a session that this vertex has begun."""
    return cast("InitiatorParams", session.params)


def cosigner_params(session: ProtocolSession) -> CosignerParams:
    """Return the parameters of a session that a peer has begun."""
    return cast("CosignerParams", session.params)
