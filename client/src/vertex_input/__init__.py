"""Readers of text that people type or save, shared by the vertex, the relay and the client.

An ordinary spelling gives the same result as a clean one. An ambiguous one raises InputError, and is never guessed.
The package needs only the standard library. It lies beside the client, so that the client's folder builds alone.
"""
