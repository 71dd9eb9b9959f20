"""Signatures through one vertex: the side of the initiator, and that of the vertices that it invites."""
