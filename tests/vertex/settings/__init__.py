"""Tests of the settings of vertex and relay."""
