"""Oblivious transfers (OT) between two parties: 128 base OTs once, extended to ξ new OTs for each multiplication.

Alice holds the multiplication's inputs. She receives the base OTs and sends the extended ones. Bob sends the base OTs
and receives the extended ones (cryptography.md, section 1).
"""
