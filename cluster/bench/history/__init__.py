"""The history of the key in the benchmark `generations`."""
