"""Mutation testing of the checks of `mpc/`: `python -m tests.mutants`.

It is a tool of our own. mutmut names mutants by numbers that change, and cosmic-ray starts a process for each.
"""
