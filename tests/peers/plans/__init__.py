"""Tests of new keys, moves and refreshes through one vertex, in one process."""
