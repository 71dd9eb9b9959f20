"""New keys, moves, refreshes and recovery kits through one vertex.

The initiator signs a plan. One vertex, the driver, asks all others until their operators have decided, and then starts
an attempt for each key. Each vertex checks everything itself, because the driver may lie.

All progress is in the database. `steps` continues a plan from there, so letters and tasks may be lost or repeated.
"""
