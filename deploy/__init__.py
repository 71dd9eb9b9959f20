"""`vertex init`: secrets, settings, compose file and proxy for a vertex or a relay in containers.

It runs before the settings exist, so it must not import them.
"""
