"""A key's first shares, by a key generation or an import."""
