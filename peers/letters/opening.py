"""The checks of a letter that has arrived, in a worker. A letter that fails one is counted, and changes nothing."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings

from mpc.params import RESHARE_PROTOCOL
from peers.letters import queries
from peers.letters.envelope import BadLetter
from peers.letters.kinds import RECEIPT_LETTERS, Content
from peers.letters.refusals import count_refusal
from peers.letters.sending import channel_to, send_if_possible
from peers.models import Peer
from vertex import redis_commands

MAX_SKEW = 900  # seconds by which a letter's time may differ from this vertex's
CONTACT_EVERY = timedelta(seconds=5)  # the precision of a peer's last contact


@dataclass(frozen=True)
class ReceivedLetter:
    """A new letter that a peer has signed. `sent` (Unix seconds) is by the peer's clock, `now` by the database's."""

    peer: Peer
    relay: str
    content: Content
    sent: int
    now: datetime
    reshare_protocol: str = RESHARE_PROTOCOL

    @property
    def is_timely(self) -> bool:
        """False if the letter is too old or from the future. Nothing that it asks for may then be done."""
        return abs(self.now.timestamp() - self.sent) <= MAX_SKEW

    def answer(self, content: Content) -> None:
        """Send a letter back, through the relay that has delivered this one."""
        send_if_possible(self.peer.name, content, relay=self.relay)


def open_letter(relay: str, letterbox: str, letter: bytes) -> ReceivedLetter | None:
    """Return a letter if it is a peer's and new, else None. A letter that is not timely is counted, but returned."""
    found = queries.peer_of_letterbox(letterbox)
    if found is None:
        return None
    peer, last_contact, now = found
    try:
        if peer.suspended_at is not None and not peer.receipts_only:
            raise BadLetter("suspended")
        claims = channel_to(peer).read(letter)
        if peer.receipts_only and not isinstance(claims.content, RECEIPT_LETTERS):
            raise BadLetter("suspended")
        # Remember the id for as long as the letter can be timely.
        seen = f"{settings.VERTEX_NAME}:letter:{peer.id.hex}:{claims.jti.hex}"
        if not redis_commands.send(("SET", seen, 1, "NX", "EX", 2 * MAX_SKEW + 1))[0]:
            raise BadLetter("repeated")
    except BadLetter as bad:
        count_refusal(letterbox, bad.reason)
        return None
    received = ReceivedLetter(peer, relay, claims.content, claims.iat, now, claims.reshare_protocol)
    if not received.is_timely:
        count_refusal(letterbox, "clock")
    elif last_contact is None or last_contact < now - CONTACT_EVERY:
        queries.record_contact(peer.id)
    return received
