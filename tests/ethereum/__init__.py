"""Tests with Ethereum programs that this project did not write, against real vertices and anvil."""
