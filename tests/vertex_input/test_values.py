"""Tests of the readers of single values."""

import pytest
from vertex_input import values
from vertex_input.errors import InputError


def test_spellings_of_a_switch_keep_their_meaning():
    assert [values.switch(each) for each in ("1", "'1'", " TRUE\r", '"yes"', "\ufeffOn")] == [True] * 5
    assert [values.switch(each) for each in ("0", "'0'", "False ", "no", "OFF")] == [False] * 5


@pytest.mark.parametrize("text", ["", "required", "tru", "'1", "1 # on", "o"])
def test_unknown_word_is_no_switch(text):
    with pytest.raises(InputError):
        values.switch(text)


def test_durations_take_units():
    seconds = {"90": 90, "1.5s": 1.5, "500ms": 0.5, "2min": 120, "2 Minutes": 120, "'24h'": 86_400, "7d": 604_800}
    assert {text: values.duration(text) for text in seconds} == seconds


@pytest.mark.parametrize("text", ["", "86,400", "1M", "-1", "nan", "inf", "1e3", "2 months", "٣"])
def test_ambiguous_duration_is_refused(text):
    with pytest.raises(InputError):
        values.duration(text)


def test_commas_and_white_space_separate_items():
    assert values.items(" a,b , 'c'\r\nd,") == ["a", "b", "c", "d"]
