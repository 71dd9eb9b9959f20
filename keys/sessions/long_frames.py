"""The split of a protocol's frame that is longer than a relay's message may be.

Only a batch of more than 190 ECDSA signatures has such a frame. The frame's signature covers both parts.
"""

from collections.abc import Collection, Iterable, Iterator

from mpc.protocol import Frame
from relay.client import PROTOCOL_SLOT, Message

TAIL_SLOT = "protocol/tail"
HEAD_BYTES = 8 << 20  # the default of RELAY_MAX_MESSAGE in all releases
MAX_TAIL_BYTES = 1 << 20


def to_messages(frames: Iterable[Frame]) -> Iterator[Message]:
    """Yield the relay's messages for these frames. A long frame's tail comes first, so that its head completes it."""
    for frame in frames:
        place = frame.round, frame.sender.hex(), frame.receiver.hex()
        if tail := frame.body[HEAD_BYTES:]:
            yield Message(TAIL_SLOT, *place, tail)
        yield Message(PROTOCOL_SLOT, *place, frame.body[:HEAD_BYTES])


class FrameReader:
    """The reader of one session's frames. It keeps at most one tail of each party."""

    def __init__(self) -> None:
        self._tails: dict[bytes, bytes] = {}

    def read(self, messages: Iterable[Message], parties: Collection[bytes]) -> Iterator[Frame]:
        """Yield the frames that these messages complete. Only `parties` can send long ones."""
        for message in messages:
            sender, body = bytes.fromhex(message.sender), message.body
            if message.session == TAIL_SLOT and sender in parties and len(body) <= MAX_TAIL_BYTES:
                self._tails[sender] = body
            elif message.session == PROTOCOL_SLOT:
                tail = self._tails.pop(sender, b"") if len(body) == HEAD_BYTES else b""
                yield Frame(message.round, sender, bytes.fromhex(message.receiver), body + tail)
