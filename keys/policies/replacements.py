"""The choice of a slot for a transaction with inputs, so that its replacements, such as fee bumps, count once.

All transactions in a slot have an input in common, so a chain runs at most one. Overlapping with one of them is not
enough: {a} and {b} each replace {a, b}, but can both be mined. So a slot keeps only the inputs that all have spent.

Each input is also a slot by itself, which needs no record of inputs. A transaction with one input begins such a slot.
A stored mark without a record of inputs is in the slot of its transaction's lowest input, so it remains valid.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from keys.policies import queries
from keys.policies.claims import Count
from mpc.hashing import TH


@dataclass
class Slots:
    """The marks of the common inputs of those slots that calls have joined, until they are stored."""

    common: dict[bytes, frozenset[bytes]] = field(default_factory=dict)

    def join(self, key: str, claim: Count, now: int, counted: Callable[[list[bytes]], Mapping[bytes, int]]) -> bytes:
        """Return the slot in which a claim adds least to its count, and keep only that slot's inputs that it spends.

        `key` is the call's subject. `counted` returns the amounts of those slots that the claim's rule has counted.
        """
        spent = frozenset(TH("counted input", key.encode(), tx_input) for tx_input in claim.inputs)
        known = queries.common_inputs(list(spent), now) | self.common
        shared = {slot: inputs for slot, inputs in known.items() if inputs & spent}
        amounts = counted([*shared, *claim.inputs])
        if not shared and not amounts:
            if len(claim.inputs) == 1:
                return claim.inputs[0]
            shared = {TH("counted inputs", *sorted(spent)): spent}

        def rank(slot: bytes) -> tuple[int, bool, bytes]:
            keeps_its_inputs = shared.get(slot, spent) <= spent
            return min(amounts.get(slot, 0), claim.amount), keeps_its_inputs, slot

        best = max({*shared, *amounts}, key=rank)
        if best in shared:
            self.common[best] = shared[best] & spent
        return best

    def store(self, ends: int) -> None:
        """Store the slots, under `lock_slots`. They must outlast their marks, or a slot could regain an input."""
        for slot, inputs in self.common.items():
            queries.set_common_inputs(slot, sorted(inputs), ends)


def lock_slots(key: str, ends: int) -> None:
    """Keep other calls from changing a key's slots until the commit. Call this before any other mark is locked."""
    queries.lock_mark(TH("counted slots", key.encode()), ends)
