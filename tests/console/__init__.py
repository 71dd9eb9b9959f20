"""Tests of the words on the console's pages."""
