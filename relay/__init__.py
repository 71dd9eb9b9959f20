"""The relay: a server through which the parties of a protocol exchange messages.

Vertices don't trust the relay, so they send it only headers and ciphertext. They import only `relay.client`. The server
is started with `vertex relay`.
"""
