"""Runs of a protocol with all parties in one process, to measure the CPU time and the sent bytes of each party."""

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from mpc.envelope import HEADER_BYTES, SEAL_BYTES
from mpc.hello import HELLO_ROUND
from mpc.identity import SIGNATURE_BYTES
from mpc.protocol import BROADCAST, Checkpoint, Frame, Protocol, Step
from mpc.reshare import HelloComplete
from mpc.sign import PairCheck


@dataclass
class Run:
    """The results and costs of a protocol run, by party.

    * `cpu`: seconds of CPU time, including the encrypted channels.
    * `posted`: all bytes that the party sent.
    * `payload`: bytes from one party to another, without the overhead of encryption and signatures.
    """

    results: dict[bytes, Any] = field(default_factory=dict)
    cpu: dict[bytes, float] = field(default_factory=dict)
    posted: dict[bytes, int] = field(default_factory=dict)
    payload: dict[tuple[bytes, bytes], int] = field(default_factory=dict)


def run(protocols: Mapping[bytes, Protocol[Any]]) -> Run:
    """Run the protocols of all parties to their end, and return results and costs. Raise the first error of a party."""
    done = Run()
    for frame in _run(done, protocols):
        _count_payload(done, frame)
    return done


def _run(done: Run, protocols: Mapping[bytes, Protocol[Any]]) -> list[Frame]:
    steps = {party: _advance(done, party, protocol, None) for party, protocol in protocols.items()}
    sent = [frame for step in steps.values() if step for frame in step.frames]
    while any(steps.values()):
        before = len(done.results), len(sent)
        for party, step in steps.items():
            if step is not None and (frames := _complete_round(done, party, step, sent)) is not None:
                steps[party] = following = _advance(done, party, protocols[party], frames)
                sent += following.frames if following else ()
        if before == (len(done.results), len(sent)):
            raise RuntimeError("the protocol is stuck, because every party waits for a message")
    return sent


def _complete_round(done: Run, party: bytes, step: Step, sent: list[Frame]) -> list[Frame] | None:
    """Return the frames that a party needs for its current round, or None if some have not been sent yet."""
    round_ = [frame for frame in sent if frame.round == step.round and frame.sender != party]
    with _timed(done.cpu, party):
        frames = [frame for frame in round_ if frame.receiver in (BROADCAST, party) and step.accept(frame)]
        complete = step.complete(frames)
    return frames if complete else None


def _advance(done: Run, party: bytes, protocol: Protocol[Any], answer: Any) -> Step | None:
    """Run a protocol up to its next round. Return None if it has ended."""
    with _timed(done.cpu, party):
        try:
            item = protocol.send(answer)
            while isinstance(item, Checkpoint):
                item = protocol.send(_accept(item))
        except StopIteration as stop:
            done.results[party] = stop.value
            return None
    done.posted[party] = done.posted.get(party, 0) + sum(len(frame.body) for frame in item.frames)
    return item


def _accept(checkpoint: Checkpoint) -> Any:
    """Let a protocol continue after a checkpoint, without storing anything."""
    if isinstance(checkpoint, PairCheck):
        return checkpoint.verify()
    return b"" if isinstance(checkpoint, HelloComplete) else None


def _count_payload(done: Run, frame: Frame) -> None:
    if frame.round == HELLO_ROUND:
        return
    size = len(frame.body) - HEADER_BYTES - SIGNATURE_BYTES - (SEAL_BYTES if frame.receiver else 0)
    for receiver in [frame.receiver] if frame.receiver else [each for each in done.cpu if each != frame.sender]:
        pair = frame.sender, receiver
        done.payload[pair] = done.payload.get(pair, 0) + size


@contextmanager
def _timed(seconds: dict[bytes, float], party: bytes) -> Iterator[None]:
    begun = time.thread_time()
    yield
    seconds[party] = seconds.get(party, 0.0) + time.thread_time() - begun
