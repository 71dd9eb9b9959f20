"""`python -m tests.upgrade.program STEP…`: runs steps such as `keys.fill`, in a folder that has a `setup.json`."""

import json
import pickle
import sys
from dataclasses import fields, is_dataclass
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import vertex_client
import vertex_input

from tests.upgrade.program.world import World


class PlainPickler(pickle.Pickler):
    """A pickler that stores the client's objects by their fields, so that another release's client can load them."""

    def reducer_override(self, value):
        if not is_dataclass(value):
            return NotImplemented
        return restore, (type(value).__name__, {each.name: getattr(value, each.name) for each in fields(value)})


def restore(name, values):
    """Return an object that the program passes to the client, or the fields of a response."""
    return getattr(vertex_client, name)(**values) if name in ("Key", "Share", "Reshared") else SimpleNamespace(**values)


def main(steps):
    folder = Path.cwd()
    setup = json.loads((folder / "setup.json").read_text())
    assert Path(vertex_client.__file__).is_relative_to(setup["client"]), f"wrong client: {vertex_client.__file__}"
    # The program builds its transactions with today's code, which needs modules that an old client's package lacks.
    vertex_input.__path__.append(str(Path(__file__).parents[3] / "client" / "src" / "vertex_input"))
    stored = folder / "kept.pickle"
    kept = pickle.loads(stored.read_bytes()) if stored.exists() else SimpleNamespace()
    with World(folder, setup, kept) as world:
        for step in steps:
            module, function = step.split(".")
            getattr(import_module(f"{__package__}.{module}"), function)(world)
    with stored.open("wb") as file:
        PlainPickler(file).dump(kept)


if __name__ == "__main__":
    main(sys.argv[1:])
