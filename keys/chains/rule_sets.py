"""The rules that hold together for a key, as a family sees them when it looks for conflicts."""

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Any, NamedTuple

Rules = Sequence[Mapping[str, Any]]  # each with its name, kind and parameters
_NAMED = 5  # maximum number of rules that a message names


class RuleSet(NamedTuple):
    """A key's rules of the kinds `transfers`, `ethereum`, `hash_algorithms` and `message_prefix`."""

    transfers: Rules
    ethereum: Rules
    hashes: Rules
    prefixes: Rules


def common_prefixes(prefixes: Rules) -> set[str]:
    """Return the prefixes that pass all these rules `message_prefix`."""
    return reduce(under_both, (set(rule["parameters"]["prefixes"]) for rule in prefixes))


def under_both(one: set[str], other: set[str]) -> set[str]:
    """Return the prefixes of the messages that begin with a prefix of each set."""

    def extending(prefixes: set[str], shorter: set[str]) -> set[str]:
        lengths = set(map(len, shorter))
        return {prefix for prefix in prefixes if any(prefix[:length] in shorter for length in lengths)}

    return extending(one, other) | extending(other, one)


def names(rules: Rules) -> str:
    """Return the words that name these rules in a refusal."""
    listed = ", ".join(f'"{rule["name"]}"' for rule in rules[:_NAMED])
    more = f" and {len(rules) - _NAMED} more" if len(rules) > _NAMED else ""
    return f"the rule {listed}" if len(rules) == 1 else f"all of the rules {listed}{more}"
