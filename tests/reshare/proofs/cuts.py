"""The removal of reshares from a proof, as by a writer that wants to hide them."""

import json

TRACES = ("reshares", "names", "declarations", "held")


def without(proof, *numbers, keep=(), start=None, key=None, more=()):
    """Return a proof of one key without these reshares, which are numbered from 1.

    Of the key's fields that could refer to them, only those in `keep` stay. `start` and `key` replace fields of these
    lines, and `more` are further lines.
    """
    first, key_line, *others, _ = map(json.loads, proof.splitlines())
    kept = [each for number, each in enumerate(others, 1) if number not in numbers]
    names = {party: name for party, name in key_line["names"].items() if name == first["vertex"]}
    erased = {"reshares": [each["rid"] for each in kept], "names": names, "declarations": [], "held": []}
    key_line |= {name: erased[name] for name in TRACES if name not in keep} | (key or {})
    lines = [first | (start or {}), key_line, *kept, *more]
    return "".join(json.dumps(each) + "\n" for each in [*lines, {"line": "end", "lines": len(lines) + 1}])
