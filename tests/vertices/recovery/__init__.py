"""Tests that follow docs/recovery.md on real vertices."""
