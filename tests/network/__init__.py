"""Tests of vertices on a network that delays and silently drops packets. They need root."""
