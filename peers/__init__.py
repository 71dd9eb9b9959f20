"""Peers: the vertices whose cards operators have accepted, their letters, and signatures through one vertex."""
