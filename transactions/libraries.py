"""The chains' native libraries, which are loaded at their first use.

A worker holds the shares, so it shouldn't run the code of a chain that it never signs for. Reach solders' submodules
through `solders` below: two threads that import different ones before their package can deadlock.
"""

from importlib import import_module
from typing import Any

MODULES = {"Bitcoin": "wallycore", "Solana": "solders"}


class _LazyModule:
    """A module that is imported when one of its names is first read."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __getattr__(self, attribute: str) -> Any:
        return getattr(import_module(self._name), attribute)


wally = _LazyModule(MODULES["Bitcoin"])
solders = _LazyModule(MODULES["Solana"])
