"""The claims of a call under a rule: the parts of limits and the approval that the call uses up."""

from dataclasses import dataclass

from mpc.hashing import TH
from transactions.effects import ChainId

DAY = 86_400


@dataclass(frozen=True)
class Count:
    """The part of a limit that one call uses up.

    The sum of all amounts in a period must not exceed ``limit``. A period begins when the Unix time is a multiple of
    ``seconds``. ``limit_text`` is the limit as people read it, if that is not its number and ``unit``.
    A refusal ends with the ``note`` in brackets.

    A rule with several counts names each by a ``subject`` (at most 80 characters). By default the call's key is the
    subject. Of all calls with one subject and one ``slot``, only one can take effect, so the largest amount counts.
    A call with ``inputs`` excludes each call that has one of them. `keys.policies.replacements` chooses its slot.
    """

    seconds: int
    amount: int
    limit: int
    unit: str = "calls"
    limit_text: str = ""
    subject: str = ""
    slot: bytes = b""
    note: str = ""
    inputs: tuple[bytes, ...] = ()


@dataclass(frozen=True)
class Approval:
    """The operator's approval that a call needs. Each approval is valid for one call."""


@dataclass(frozen=True)
class Limit:
    """A rule's limit of `most` in `seconds`, and the `subject` of one key's count under it.

    `covers` has what is counted: actions, or assets by chain and contract. If all keys of the rule use up one limit,
    `shared` is the subject of their common count.
    """

    seconds: int
    most: int
    subject: str
    covers: frozenset[str | tuple[ChainId, str]]
    shared: str = ""


def asset_subject(holder: str, chain: ChainId, contract: str) -> str:
    """Return the subject of an asset's count. `holder` is a key's subject, or empty for all keys that have the rule."""
    return TH("asset", holder.encode(), str(chain).encode(), contract.encode()).hex()


Claim = Count | Approval
