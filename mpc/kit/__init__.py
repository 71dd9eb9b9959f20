"""Recovery kits: a verifiable reshare of a key to m of k offline custodians (cryptography.md, section 19).

No later reshare revokes a kit. This composition of known parts has not been reviewed.
"""
