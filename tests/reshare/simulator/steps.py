"""The steps of a history, and their text form, such as `lose at=b share=old`.

A step names vertices by letter and keys by number, so it keeps its meaning when other steps are removed. A step that
is not possible at its place in the history does nothing.
"""

import re
from typing import NamedTuple

from reshare.models import Reshare

ACTIONS = {}


def action(function):
    """Register a function as a kind of step. It takes the `World` and the step's arguments."""
    ACTIONS[function.__name__] = function
    return function


class Step(NamedTuple):
    name: str
    arguments: tuple = ()

    def __str__(self):
        return " ".join([self.name, *(f"{name}={value}" for name, value in self.arguments)])

    def run(self, world):
        ACTIONS[self.name](world, **dict(self.arguments))


def step(name, **arguments):
    """Return a step without the arguments that have their default values."""
    defaults = ACTIONS[name].__kwdefaults__ or {}
    return Step(name, tuple((key, value) for key, value in arguments.items() if defaults.get(key) != value))


def parse(text):
    """Return the steps in a text that has one on each line."""
    steps = []
    for name, *words in filter(None, map(str.split, text.splitlines())):
        pairs = (word.split("=") for word in words)
        steps.append(
            step(name, **{key: int(value) if re.fullmatch(r"-?\d+", value) else value for key, value in pairs})
        )
    return steps


def reshares_of(world, key):
    """Return the current vertex's rows of a key's attempts, newest first. A step's argument `row` is an index here."""
    if key > len(world.truth.keys):
        return []
    rows = Reshare.objects.filter(public_key=world.truth.keys[key - 1], rid__isnull=False).order_by("identity__public")
    rows = rows.select_related("identity").defer("hellos")
    age = {rid: -number for number, rid in enumerate(world.truth.attempts)}
    return sorted(rows, key=lambda row: (age.get(bytes(row.rid), -len(age)), row.old_share_id is None))


def reshare_of(world, key, row):
    rows = reshares_of(world, key)
    return rows[row] if row < len(rows) else None
