"""Tests that follow docs/run/recovery.md on real vertices."""
