"""A user's program, written for an earlier release. It runs in the virtual environment of that release.

Each module has a step `fill` for before the upgrade and a step `use` for after it. A step gets a `World`. The program
may use only what the release offered, so don't follow a renaming in today's client here.
"""
