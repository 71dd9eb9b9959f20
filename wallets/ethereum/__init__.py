"""Ethereum's JSON-RPC: accounts, signatures, and payments that are made once."""
