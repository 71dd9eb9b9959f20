"""Readers of the settings that a vertex and a relay take from environment variables and `.env` files."""
