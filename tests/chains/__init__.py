"""Tests with Bitcoin and Solana programs that this project did not write, against real vertices."""
