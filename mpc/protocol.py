"""The interface between a protocol and its driver: frames to send, rounds to wait for, durable steps in between.

A protocol is a generator without I/O and without a clock. It yields

* a ``Step``: the driver sends the step's frames to the other parties, and collects the frames that they send. When the
  step is ``complete``, the driver passes the collected frames to the generator;
* a ``Checkpoint``: the driver stores something durably and passes an answer to the generator. To stop the protocol, it
  throws an exception into the generator.

The generator returns the protocol's result, or raises an error of ``mpc.errors``.
"""

from __future__ import annotations

import os
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Generator
from dataclasses import dataclass
from typing import Any, TypeVar
from typing import Protocol as Interface

from msgspec import Struct

from mpc.hashing import TH, XOF
from mpc.secret import Confidential

T = TypeVar("T")
Draw = Callable[[str, int], bytes]
Slot = tuple[bytes, bytes]

BROADCAST = b""


class Frame(Struct, frozen=True):
    """A message as the relay transports it, with the identities (32 B) of sender and receiver.

    ``receiver`` is ``b""`` for a message to all parties.
    """

    round: int
    sender: bytes
    receiver: bytes
    body: bytes

    @property
    def slot(self) -> Slot:
        """The pair (sender, receiver). Each pair has at most one message in each round of a session."""
        return self.sender, self.receiver


class Step:
    """One exchange of a session: the frames to send, and the messages that must arrive before the protocol goes on.

    ``open_frame`` returns the payload of a frame, or None for a forged or unexpected frame. Such a frame is dropped,
    and nobody is blamed for it, because anybody can post it under another party's name. ``missing`` returns how many
    messages are still to come, given the (sender, receiver) pairs whose messages have arrived.
    """

    def __init__(
        self,
        number: int,
        frames: tuple[Frame, ...],
        open_frame: Callable[[Frame], Any | None],
        missing: Callable[[frozenset[Slot]], int],
    ) -> None:
        self.round = number
        self.frames = frames
        self._open_frame = open_frame
        self._missing = missing
        self._opened: dict[Frame, Any] = {}

    def accept(self, frame: Frame) -> bool:
        """Return whether the frame is authentic and this round expects it."""
        if frame in self._opened:
            return True
        if frame.round != self.round:
            return False
        payload = self._open_frame(frame)
        if payload is None:
            return False
        self._opened[frame] = payload
        return True

    def missing(self, frames: Collection[Frame]) -> int:
        """Return how many messages are still to come after ``frames``. Frames that ``accept`` refuses don't count."""
        return self._missing(frozenset(frame.slot for frame in frames if self.accept(frame)))

    def awaits(self, sender: bytes, receiver: bytes, frames: Collection[Frame]) -> bool:
        """Return whether ``frames`` lack a message of ``sender``, to ``receiver`` or to all, that the round needs."""
        slots = frozenset(frame.slot for frame in frames if self.accept(frame))
        return self._missing(slots | {(sender, BROADCAST), (sender, receiver)}) < self._missing(slots)

    def complete(self, frames: Collection[Frame]) -> bool:
        """Return whether ``frames`` contain all messages that the round needs."""
        return self.missing(frames) == 0

    def payloads(self, frames: Collection[Frame]) -> dict[Slot, tuple[Frame, Any]]:
        """Return the round's accepted messages, sorted by (sender, receiver).

        If a pair has several messages, only the first counts.
        """
        first: dict[Slot, tuple[Frame, Any]] = {}
        for frame in frames:
            if frame.slot not in first and self.accept(frame):
                first[frame.slot] = (frame, self._opened[frame])
        if self._missing(frozenset(first)):
            raise RuntimeError(f"the driver returned round {self.round} before it was complete")
        return dict(sorted(first.items()))


class Checkpoint:
    """A point at which the driver must store something durably before the protocol continues."""


@dataclass(frozen=True)
class Release(Checkpoint):
    """The checkpoint before this party sends its signature share, or in an export its key share.

    Under a lock, the driver checks that the key share may still be used and that none of the ``peers`` is banned. It
    allows only one release for each session id ``sid`` (32 B). ``items``: the indices of the requests in a batch whose
    signature shares will be sent.
    """

    sid: bytes
    peers: tuple[bytes, ...]
    items: tuple[int, ...] = (0,)


Protocol = Generator[Step | Checkpoint, Any, T]


class Rng(Interface):
    """Interface for the random bytes that one party uses in one session."""

    def draw(self, label: str, size: int) -> bytes:
        """Return ``size`` random bytes. Each label may be used only once in a session."""

    def absorb(self, *parts: bytes) -> None:
        """Make all later random bytes depend on ``parts`` too.

        A protocol passes this party's configuration first, and then the received messages of each completed round.
        """


class HashedRng(Confidential, ABC):
    """Randomness that also depends on everything that the session has received.

    ``draw`` hashes secret entropy, the label, and a running hash of everything passed to ``absorb``. So if a session
    runs again and receives another message, its random bytes are different too.
    """

    def __init__(self) -> None:
        self._view = TH("view/start")
        self._absorbed: list[tuple[bytes, ...]] = []  # data that the running hash does not contain yet
        self._labels: set[str] = set()

    @abstractmethod
    def _entropy(self) -> bytes:
        """Return bytes that no other party can guess."""

    def draw(self, label: str, size: int) -> bytes:
        if label in self._labels:
            raise RuntimeError(f"the label {label!r} was drawn before in this session")
        self._labels.add(label)
        for parts in self._absorbed:
            self._view = TH("view", self._view, *parts)
        self._absorbed.clear()
        return XOF(size, "draw", self._entropy(), self._view, label.encode())

    def absorb(self, *parts: bytes) -> None:
        self._absorbed.append(parts)


class SystemRng(HashedRng):
    """Randomness from the operating system, required for signing and exports.

    Two clones of a machine may get the same bytes from their operating systems. The results of ``draw`` still differ,
    because they also depend on the received messages and the time.
    """

    def _entropy(self) -> bytes:
        return os.urandom(32) + time.time_ns().to_bytes(8, "big")


class SeededRng(HashedRng):
    """Randomness for a session that can be replayed: equal seeds and equal received messages give equal random bytes.

    If any received message differs, all later random bytes differ.
    """

    def __init__(self, seed: bytes) -> None:
        if len(seed) != 32:
            raise ValueError("a session seed must be 32 bytes")
        super().__init__()
        self._seed = seed

    def _entropy(self) -> bytes:
        return self._seed


def scoped(rng: Rng, scope: str) -> Draw:
    """Return a function that draws random bytes for one part of a session, for example for one counterparty.

    It puts ``scope`` before each label, so that two parts of the session never use the same label.
    """
    return lambda label, size: rng.draw(f"{scope}/{label}", size)
