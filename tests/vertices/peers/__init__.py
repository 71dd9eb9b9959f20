"""Tests of calls through one vertex. They share one cluster of four real vertices, which are all peers."""
