"""A second implementation of the transfers, the multiplication and kits, and the vectors that it writes (README.md).

Change it only from cryptography.md and kit-format.md, so that it does not repeat errors of the product.
"""
