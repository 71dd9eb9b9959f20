"""Tests that the frames of the largest batch pass a relay with the limits of any release."""

import os

import pytest

from keys.sessions.long_frames import HEAD_BYTES, MAX_TAIL_BYTES, FrameReader, to_messages
from mpc.protocol import Frame

A, B = b"a" * 32, b"b" * 32


@pytest.mark.parametrize(("size", "parts"), [(200 * 40_300, 1), (8 << 20, 1), ((8 << 20) + 1, 2), (200 * 44_100, 2)])
def test_frame_arrives_whole_in_messages_of_at_most_8_mib(size, parts):
    frame, reader = Frame(2, A, B, os.urandom(size)), FrameReader()
    messages = list(to_messages([frame]))
    assert [len(each.body) <= 8 << 20 for each in messages] == [True] * parts
    assert [each == frame for message in messages for each in reader.read([message], {A})] == [True]


@pytest.mark.parametrize(
    ("tail", "head", "parties"),
    [(1, HEAD_BYTES, set()), (MAX_TAIL_BYTES + 1, HEAD_BYTES, {A}), (1, 100, {A})],
    ids=["of a stranger", "too long", "before a short frame"],
)
def test_needless_tail_is_ignored(tail, head, parties):
    first, _, last = to_messages([Frame(2, A, B, bytes(HEAD_BYTES + tail)), Frame(2, A, B, bytes(head))])
    assert [len(each.body) for each in FrameReader().read([first, last], parties)] == [head]
