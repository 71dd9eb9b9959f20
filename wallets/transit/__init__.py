"""The Transit engine of HashiCorp Vault, as far as programs need it to sign with an Ed25519 key."""
