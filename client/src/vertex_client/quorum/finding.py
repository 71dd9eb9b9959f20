"""The choice of a key among the listed generations, by its public key.

One private key can be imported several times. Each import has its own shares, and perhaps its own chain code.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import zip_longest

from vertex_input.values import items

from vertex_client import arguments
from vertex_client.quorum.keys import Key


class NoSuchKey(ValueError):
    """A public key that no listed share has."""


def current_generations(keys: Iterable[Key], public_key: str) -> list[Key]:
    """Find a key by the first digits of its public key. Return the current generation of each of its imports.

    That is the newest generation that can sign, or else the newest. `PUBLIC_KEY:GID` names one import, by the first
    digits of the id of one of its generations. Raises ValueError if no public key matches, or if several do.
    """
    wanted, _, gid = (arguments.digits(part) for part in arguments.digits(public_key).partition(":"))
    matching = _with_public_key(keys, wanted)
    if gid:
        origins = {key.origin for key in matching if (key.gid or "").startswith(gid)}
        if not (matching := [key for key in matching if key.origin in origins]):
            raise NoSuchKey(f"no generation of this key has the id {arguments.shown(gid)}: omit the colon and the id")
    imports: defaultdict[str | None, list[Key]] = defaultdict(list)
    for key in matching:
        imports[key.origin].append(key)
    living = [each for each in imports.values() if _lives(each)]
    if len(living) > 1:
        return [_current(each, each) for each in living]
    return [_current(living[0] if living else matching, matching)]


def current_generation(keys: Iterable[Key], public_key: str) -> Key:
    """Return the only result of `current_generations`. Raises ValueError if the key was imported several times."""
    return only_import(current_generations(keys, public_key))


def only_import(imports: Sequence[Key], children: Sequence[str | None] = ()) -> Key:
    """Return the only key. If there are several, raise ValueError that lists them, each with its child at m/0."""
    if len(imports) == 1:
        return imports[0]
    lines = [
        "this private key was imported several times, and each import may derive different child keys. Choose one:"
    ]
    for key, child in zip_longest(imports, children):
        facts = [
            arguments.printable(key.name),
            f"{key.threshold} of {', '.join(key.names)}",
            child and f"m/0 is {child}",
        ]
        lines.append(f"  {key.public_key}:{(key.origin or '')[:8]}  {'; '.join(filter(None, facts))}")
    raise ValueError("\n".join(lines))


def held_by(keys: Sequence[Key], vertex: str, public_keys: Sequence[str], *, gone: bool) -> list[Key]:
    """Return the keys with these public keys, or else all that a vertex holds. `gone`: it did not list its shares.

    Raises ValueError for two imports of one private key, because a move knows its keys by their public keys.
    """

    def held(key: Key) -> bool:
        return vertex in key.usable or (gone and len(key.parties) > len(key.shares))

    texts = [public_keys] if isinstance(public_keys, str) else public_keys
    named = [each for text in texts for each in items(text)]
    if public_keys and not named:
        raise ValueError("the public key is empty: specify the key or a prefix of it")
    found: defaultdict[str, dict[str | None, Key]] = defaultdict(dict)
    for name in named or sorted({key.public_key for key in keys}):
        imports = current_generations(keys, name)
        for key in list(filter(held, imports)) or (imports if named else []):
            found[key.public_key][key.origin] = key
    return [only_import(list(imports.values())) for imports in found.values()]


def _with_public_key(keys: Iterable[Key], wanted: str) -> list[Key]:
    if not wanted:
        raise ValueError("the public key is empty: specify the key or a prefix of it")
    if re.fullmatch(r"04[0-9a-f]{128}", wanted):  # uncompressed: x and y
        wanted = ("03" if int(wanted[-1], 16) % 2 else "02") + wanted[2:66]
    matching = [key for key in keys if key.public_key.startswith(wanted)]
    different = {key.public_key for key in matching}
    if not different:
        raise NoSuchKey(f"no public keys begin with {arguments.shown(wanted)}: see `vertex-client keys`")
    if len(different) > 1:
        raise ValueError(f"{len(different)} public keys begin with {wanted}: use a longer prefix")
    return matching


def _lives(generations: Sequence[Key]) -> bool:
    """Return whether the generations of one import may be able to sign, now or after their reshare."""
    first = min(key.generation for key in generations)
    for key in generations:
        waiting = sum(share.state == "quarantined" for share in key.shares) if key.generation > first else 0
        unlisted = max(0, len(key.parties) - len(key.shares))
        if 0 < len(key.usable) + waiting >= key.threshold - unlisted:
            return True
    return False


def _current(generations: Sequence[Key], others: Sequence[Key]) -> Key:
    found = max(generations, key=lambda key: (bool(key.usable), key.generation))
    return replace(found, other_states={name: state for key in others for name, state in key.states.items()})
