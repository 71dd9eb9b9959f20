"""A second implementation of the transfers, the multiplication and kits, and the vectors that it writes (README.md).

Change it only from docs/cryptography.md and docs/kit-format.md, so that it does not repeat errors of the product.
"""
