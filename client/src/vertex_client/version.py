"""The client's version, which is also in its pyproject.toml."""

VERSION = "0.9.0"
