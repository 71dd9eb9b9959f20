"""Tests that a response reads a reshare's evidence once, and that no later reader gets that stale result."""

from itertools import count

import pytest

from reshare.models import Reshare
from reshare.possession.reading import one_reading, read_once


@pytest.fixture
def read():
    readings = count(1)
    return read_once(lambda _: next(readings))


def test_each_reshare_is_read_once_in_a_block_and_again_in_the_next(read):
    first, second = Reshare(), Reshare()
    with one_reading():
        assert [read(first), read(second), read(first)] == [1, 2, 1]
    with one_reading():
        assert read(first) == 3


def test_nothing_is_remembered_after_a_block_that_failed(read):
    row = Reshare()
    with pytest.raises(ZeroDivisionError), one_reading():
        read(row) / 0
    assert [read(row), read(row)] == [2, 3]
