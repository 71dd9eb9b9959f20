"""Proofs for auditors, and the report that follows from a proof. This needs neither Django nor a network.

`lines` defines the file, and `reading` verifies it. `findings` concludes what still exists, and `gaps` what the file
lacks. `report` puts that into words, which `rendering` prints as text or as a page. The console, the API and
`vertex verify_moves` all go this way.
"""
