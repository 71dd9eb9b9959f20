"""`python -m tests.chains.programs [lock]`: installs the Python programs of these tests, or writes their lock again.

They have an environment of their own, because BDK and Bitcoin Core's kernel lack wheels for some platforms and Pythons.
"""

import sys
from functools import cache
from pathlib import Path

from tests.programs import lock_environment, python_environment

LOCK = Path(__file__).resolve().parent / "locks" / "chains.lock"
CLIENTS = Path(__file__).resolve().parent / "clients"


@cache
def install() -> Path:
    """Return the folder of a `python` with the programs, after installing them if necessary. Raise StartError."""
    return python_environment(LOCK, "BDK, Bitcoin Core's kernel, solana-keychain and hvac") / "bin"


if __name__ == "__main__":
    if sys.argv[1:] == ["lock"]:
        lock_environment(LOCK)
    else:
        print(f"export PATH={install()}:$PATH")
