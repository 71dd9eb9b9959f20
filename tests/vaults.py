"""Real Vault servers for tests. A test process starts one for each kind of storage, when a test first needs it."""

import atexit
import os
from contextlib import ExitStack
from functools import cache

import pytest

from cluster.process import StartError
from cluster.programs import VAULT
from cluster.rundir import RunDir
from cluster.vault import Vault
from tests.suites.selection import not_in_make_test


def need_vault():
    """Skip the current test if Vault can't be installed."""
    not_in_make_test("Vault")
    try:
        VAULT.folder()
    except StartError as error:
        pytest.skip(str(error))


def empty_vault(storage):
    """Return the running Vault with this storage. Its mounts are new."""
    need_vault()
    server = _started(storage)
    server.mount()
    return server


@cache
def _started(storage):
    stack, owner = ExitStack(), os.getpid()
    atexit.register(lambda: os.getpid() == owner and stack.close())
    run_dir = RunDir(tmpfs=True)
    stack.callback(run_dir.remove)
    server = Vault(run_dir.path / "vault", storage)
    stack.callback(server.close)
    return server
