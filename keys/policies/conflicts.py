"""Sets of rules under which a key can never sign, whatever the request.

A rule `allowed_actions` without `sign` is no conflict, because it forbids signatures on purpose.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import reduce
from typing import Any

from django.utils import timezone

from keys.message_digest import HASH_ALGOS
from keys.policies.request import ACTIONS
from keys.policies.transfers.allowed import Allowed
from keys.policies.windows import overlap
from transactions.addresses import ETHEREUM_FAMILY, FAMILY_NAMES
from transactions.chains import BITCOIN, SOLANA

Rules = Sequence[Mapping[str, Any]]  # each with its name, kind and parameters
_NAMED = 5  # maximum number of rules that a message names
# The beginnings of Ethereum's messages, in hex. A transaction is an RLP list, with or without a type before it.
_LISTS, _TYPES = {f"{first:x}" for first in range(0xC0, 0x100)}, ("01", "02", "03")
_TEXT, _TYPED_DATA = b"\x19Ethereum Signed Message:\n".hex(), "1901"
# A Solana transaction begins with its number of signatures, or with its version.
_SOLANA_TRANSACTIONS = {f"{first:02x}" for first in range(0x01, 0x82)}
# The families of chains for which the keys of each scheme sign.
FAMILIES = {"ecdsa": (ETHEREUM_FAMILY, BITCOIN), "bip340": (BITCOIN,), "ed25519": (SOLANA,)}


def conflict(rules: Iterable[Mapping[str, Any]], scheme: str | None) -> str | None:
    """Return the reason why a key of this scheme can't sign anything under all these rules, or None if it can.

    Without a scheme, judge the keys for the chains of the rules `transfers`. If there is none, judge an ECDSA key,
    because all other kinds of rules apply to it.
    """
    kinds: defaultdict[str, list[Mapping[str, Any]]] = defaultdict(list)
    for rule in {rule["name"]: rule for rule in rules}.values():
        kinds[rule["kind"]].append(rule)
    ethereum, transfers = kinds["ethereum"], kinds["transfers"]
    listed = [Allowed.of(rule["parameters"]).families for rule in transfers]
    schemes = [scheme] if scheme else list(FAMILIES) if transfers and not ethereum else ["ecdsa"]
    ways = [
        (each, family)
        for each in schemes
        for family in FAMILIES[each]
        if all(family in families for families in listed) and (family == ETHEREUM_FAMILY or not ethereum)
    ]
    if not ways:
        return _no_family(scheme, ethereum, transfers)
    reasons = [next(_of_family(kinds, *way), None) for way in ways]
    return reasons[0] if all(reasons) else None


def _no_family(scheme: str | None, ethereum: Rules, transfers: Rules) -> str:
    """Return the reason for rules that have no family of chains in common with each other and with a scheme."""
    reading = [*ethereum, *transfers]
    if scheme is None:
        return f"no chain passes {_names(reading)}"
    own = FAMILIES[scheme]
    lacking = [rule for rule in transfers if Allowed.of(rule["parameters"]).families.isdisjoint(own)]
    of_ethereum = [rule for rule in lacking if Allowed.of(rule["parameters"]).families == {ETHEREUM_FAMILY}]
    if scheme != "ecdsa" and (only := [*ethereum, *of_ethereum]):
        return f"only ecdsa keys sign Ethereum transactions, and {scheme} keys can't pass {_names(only)}"
    if lacking:
        chains = " and ".join(FAMILY_NAMES[family] for family in own)
        return f"{scheme} keys sign for {chains}, and so can't pass {_names(lacking)}, whose assets are of other chains"
    return f"no chain passes {_names(reading)}"


def _of_family(kinds: Mapping[str, Rules], scheme: str, family: str) -> Iterator[str]:
    """Yield each reason why no message for this family passes. Without rules that read it, any message counts."""
    ethereum, transfers = kinds["ethereum"], kinds["transfers"]
    hashes, prefixes = kinds["hash_algorithms"] if scheme == "ecdsa" else [], kinds["message_prefix"]
    yield from _of_hashes(hashes, [*ethereum, *transfers] if family == ETHEREUM_FAMILY else [], prefixes)
    yield from _of_transactions(ethereum)
    yield from _of_prefixes(prefixes, ethereum)
    if transfers and family == ETHEREUM_FAMILY:
        yield from _of_transfers(transfers, ethereum, prefixes)
    elif transfers and family == BITCOIN:
        yield from _of_psbts(transfers, hashes, prefixes)
    elif transfers:
        yield from _of_solana(transfers, prefixes)
    yield from _of_windows(kinds["time_window"])


def _of_hashes(hashes: Rules, ethereum: Rules, prefixes: Rules) -> Iterator[str]:
    allowed = set(HASH_ALGOS).intersection(*(rule["parameters"]["algorithms"] for rule in hashes))
    if not allowed:
        yield f"no hash algorithm passes {_names(hashes)}"
    if ethereum and "keccak256" not in allowed:
        yield f"Ethereum transactions need keccak256, so no hash algorithm passes {_names([*ethereum, *hashes])}"
    if prefixes and allowed == {"none"}:
        yield f"a prefix can't be checked in a hash, so no hash algorithm passes {_names([*prefixes, *hashes])}"


def _of_transactions(ethereum: Rules) -> Iterator[str]:
    if ethereum and not _common(ethereum, "chain_ids"):
        yield f"no chain passes {_names(ethereum)}"
    listing = [rule for rule in ethereum if "recipients" in rule["parameters"]]
    creates = all(rule["parameters"]["contract_creation"] for rule in ethereum)
    if listing and not creates and not _common(listing, "recipients"):
        yield f"no recipient passes {_names(listing)}"


def _of_prefixes(prefixes: Rules, ethereum: Rules) -> Iterator[str]:
    if not prefixes:
        return
    common = _common_prefixes(prefixes)
    if not common:
        yield f"no beginning of a message passes {_names(prefixes)}"
    # A transaction is an RLP list, whose first byte is at least c0. In EIP-1559 the byte 02 comes before it.
    if ethereum and not any(prefix == "02" or prefix.removeprefix("02") >= "c0" for prefix in common):
        yield f"no Ethereum transaction has an allowed prefix, so no message passes {_names([*ethereum, *prefixes])}"


def _of_transfers(transfers: Rules, ethereum: Rules, prefixes: Rules) -> Iterator[str]:
    """Yield a conflict if no Ethereum transaction, no text and no typed data passes all these rules."""
    allowed = [Allowed.of(rule["parameters"]) for rule in transfers]
    chains = set.intersection(
        *(each.transaction_chains for each in allowed), *(set(rule["parameters"]["chain_ids"]) for rule in ethereum)
    )
    beginnings = set[str]()
    if chains:
        beginnings |= _LISTS | {kind + first for kind in (("02",) if ethereum else _TYPES) for first in _LISTS}
    if not ethereum and all(each.texts != "none" for each in allowed):
        beginnings.add(_TEXT)
    if not ethereum and set.intersection(*(each.typed_data_chains for each in allowed)):
        beginnings.add(_TYPED_DATA)
    if not beginnings:
        yield f"no chain passes {_names([*ethereum, *transfers])}"
    elif prefixes and not _under_both(beginnings, _common_prefixes(prefixes)):
        yield f"no Ethereum message has an allowed prefix, so none passes {_names([*transfers, *prefixes])}"


def _of_psbts(transfers: Rules, hashes: Rules, prefixes: Rules) -> Iterator[str]:
    if any("sha256d" not in rule["parameters"]["algorithms"] for rule in hashes):
        yield f"Bitcoin transactions need sha256d, so no hash algorithm passes {_names([*transfers, *hashes])}"
    if prefixes:
        yield f"a PSBT has no message with a prefix, so none passes {_names([*transfers, *prefixes])}"


def _of_solana(transfers: Rules, prefixes: Rules) -> Iterator[str]:
    has_texts = all(rule["parameters"]["texts"] != "none" for rule in transfers)
    if prefixes and not has_texts and not _under_both(_SOLANA_TRANSACTIONS, _common_prefixes(prefixes)):
        yield f"no Solana transaction has an allowed prefix, so none passes {_names([*transfers, *prefixes])}"


def _common_prefixes(prefixes: Rules) -> set[str]:
    return reduce(_under_both, (set(rule["parameters"]["prefixes"]) for rule in prefixes))


def _under_both(one: set[str], other: set[str]) -> set[str]:
    """Return the prefixes of the messages that begin with a prefix of each set."""

    def extending(prefixes: set[str], shorter: set[str]) -> set[str]:
        lengths = set(map(len, shorter))
        return {prefix for prefix in prefixes if any(prefix[:length] in shorter for length in lengths)}

    return extending(one, other) | extending(other, one)


def _of_windows(windows: Rules) -> Iterator[str]:
    signing = [rule for rule in windows if "sign" in rule["parameters"].get("actions", ACTIONS)]
    if len(signing) > 1 and not overlap([rule["parameters"] for rule in signing], timezone.now()):
        yield f"no time passes {_names(signing)}"


def _common(rules: Rules, name: str) -> set[Any]:
    return set.intersection(*(set(rule["parameters"][name]) for rule in rules))


def _names(rules: Rules) -> str:
    names = ", ".join(f'"{rule["name"]}"' for rule in rules[:_NAMED])
    more = f" and {len(rules) - _NAMED} more" if len(rules) > _NAMED else ""
    return f"the rule {names}" if len(rules) == 1 else f"all of the rules {names}{more}"
