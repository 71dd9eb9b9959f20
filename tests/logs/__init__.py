"""The logs of processes and containers, which are kept if a test fails."""
