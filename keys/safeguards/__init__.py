"""The emergency stop, and the checks for restored databases, changed settings and failing keystores."""
