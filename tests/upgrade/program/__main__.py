"""`python -m tests.upgrade.program STEP…`: runs steps such as `keys.fill`, in a folder that has a `setup.json`."""

import json
import pickle
import sys
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import vertex_client
import vertex_input

from tests.upgrade.program.world import World


def main(steps):
    folder = Path.cwd()
    setup = json.loads((folder / "setup.json").read_text())
    assert Path(vertex_client.__file__).is_relative_to(setup["client"]), f"wrong client: {vertex_client.__file__}"
    # The program builds its transactions with today's code, which needs modules that an old client's package lacks.
    vertex_input.__path__.append(str(Path(__file__).parents[3] / "vertex_input"))
    stored = folder / "kept.pickle"
    kept = pickle.loads(stored.read_bytes()) if stored.exists() else SimpleNamespace()
    with World(folder, setup, kept) as world:
        for step in steps:
            module, function = step.split(".")
            getattr(import_module(f"{__package__}.{module}"), function)(world)
    stored.write_bytes(pickle.dumps(kept))


if __name__ == "__main__":
    main(sys.argv[1:])
