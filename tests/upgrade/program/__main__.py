"""`python -m tests.upgrade.program STEP…`: runs steps such as `keys.fill`, in a folder that has a `setup.json`."""

import json
import pickle
import sys
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import vertex_client

from tests.upgrade.program.world import World


def main(steps):
    folder = Path.cwd()
    setup = json.loads((folder / "setup.json").read_text())
    assert Path(vertex_client.__file__).is_relative_to(setup["client"]), f"wrong client: {vertex_client.__file__}"
    stored = folder / "kept.pickle"
    kept = pickle.loads(stored.read_bytes()) if stored.exists() else SimpleNamespace()
    with World(folder, setup, kept) as world:
        for step in steps:
            module, function = step.split(".")
            getattr(import_module(f"{__package__}.{module}"), function)(world)
    stored.write_bytes(pickle.dumps(kept))


if __name__ == "__main__":
    main(sys.argv[1:])
