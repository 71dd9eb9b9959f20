"""Resharing: new parties or a new threshold for a key, under the same public key.

`gid` names one generation of a key's shares. `rid` names one attempt to replace that generation by new shares.
docs/internals/lifecycle.md explains all terms.
"""
