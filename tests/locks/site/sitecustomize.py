"""The start of `tests.locks.watching` in a real vertex's process, as soon as it loads its database's backend."""

import os
import sys
from pathlib import Path


class _Trigger:
    def find_spec(self, name, path, target=None):
        # A vertex of an earlier release runs from another folder.
        if name == "vertex.postgres.base" and Path(path[0]).resolve().parents[1] == Path(__file__).resolve().parents[3]:
            from tests.locks import watching

            watching.watch(os.environ[watching.VARIABLE])


sys.meta_path.insert(0, _Trigger())
