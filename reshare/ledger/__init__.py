"""The parts of the ledger that need to know reshares: its exchange between vertices, its decisions, its repair."""
