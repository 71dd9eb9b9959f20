"""A user's program, which runs with the client of a release or with today's.

Each module has a step `fill`, which runs before the upgrade with the release's client and Python, and a step `use`,
which runs afterwards with today's. A step gets a `World`. Don't follow a renaming in today's client in `fill`.
"""
