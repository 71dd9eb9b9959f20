"""The sentences for each kind of rule. They state what `keys.policies.builtin` and `keys.policies.external` enforce."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Self

from keys.models import Rule
from keys.policies.counts import ONCE_WITHIN
from keys.policies.ethereum import highest_fee
from keys.policies.request import ACTIONS
from keys.policies.windows import WEEKDAYS
from transactions.chains import ETHEREUM, amount, chain_name
from transactions.ethereum import checksum_address

Parameters = Mapping[str, Any]
NOUNS = {
    "sign": ("signature", "signatures"),
    "reshare": ("reshare", "reshares"),
    "refresh": ("refresh", "refreshes"),
    "export": ("export", "exports"),
    "backup": ("backup", "backups"),
    "delete": ("deletion", "deletions"),
}
UNITS = {"day": 86_400, "hour": 3_600, "minute": 60, "second": 1}
ONCE = f"A signature that is repeated within {ONCE_WITHIN // UNITS['day']} days"
_NAMED_CHAINS = 4  # more chains than these become a list


class Listing(str):
    """A sentence that ends with a list of values. A page can show its `lead`, and fold its `values` away."""

    __slots__ = ("lead", "values")
    lead: str
    values: tuple[str, ...]

    def __new__(cls, lead: str, values: Iterable[str] = ()) -> Self:
        listed = tuple(values)
        sentence = super().__new__(cls, f"{lead} {', '.join(listed)}" if listed else lead)
        sentence.lead, sentence.values = lead, listed
        return sentence


class Labelled(str):
    """A value of a `Listing` with words before it, such as an address with its name. `value` may be empty."""

    __slots__ = ("label", "value")
    label: str
    value: str

    def __new__(cls, label: str, value: str) -> Self:
        text = super().__new__(cls, f"{label} ({value})" if value else label)
        text.label, text.value = label, value
        return text


def joined(words: Sequence[str], last: str = "and") -> str:
    """Return words as in "a, b and c"."""
    return f"{', '.join(words[:-1])} {last} {words[-1]}" if len(words) > 1 else "".join(words)


def actions_text(actions: Collection[str], last: str = "and", *, plural: bool = True) -> str:
    """Return actions as nouns, such as "signatures and exports"."""
    return joined([NOUNS[action][plural] for action in ACTIONS if action in actions], last)


def counted_listing(lead: str, one: str, many: str, values: Iterable[str]) -> Listing:
    """Return a sentence that ends with `one` or `many`, and then with the values. `many` has `{}` for their number."""
    listed = list(dict.fromkeys(values))
    return Listing(f"{lead} {one if len(listed) == 1 else many.format(f'{len(listed):,}')}:", listed)


def _allowed_actions(parameters: Parameters) -> Iterator[str]:
    if refused := set(ACTIONS) - set(parameters["actions"]):
        yield f"Only {actions_text(parameters['actions'])} are allowed. It refuses {actions_text(refused)}."
    else:
        yield "All actions are allowed, so this rule refuses nothing."


def _hash_algorithms(parameters: Parameters) -> Iterator[str]:
    algorithms = list(dict.fromkeys(parameters["algorithms"]))
    yield f"ECDSA signatures must use the hash algorithm {joined(algorithms, 'or')}. Other schemes are not affected."
    if "none" in algorithms:
        yield "With none, the requester can send any precomputed hash."


def _message_prefix(parameters: Parameters) -> Iterator[str]:
    prefixes = (f"0x{prefix}" for prefix in parameters["prefixes"])
    yield counted_listing(
        "A message is signed only if it begins with", "these bytes", "one of these {} prefixes", prefixes
    )
    yield "A request that has only the message's hash is refused."


def _ethereum(parameters: Parameters) -> Iterator[str]:
    chains = list(dict.fromkeys(parameters["chain_ids"]))
    names, only = list(map(chain_name, chains)), "Only Ethereum transactions (EIP-1559 or EIP-155) are signed, and only"
    if len(chains) <= _NAMED_CHAINS:
        yield f"{only} for {joined(names, 'or')}."
    else:
        yield Listing(f"{only} for these {len(chains):,} chains:", names)
    if "recipients" not in parameters:
        yield "They may go to any address."
    elif parameters["recipients"]:
        addresses = (checksum_address(bytes.fromhex(recipient)) for recipient in parameters["recipients"])
        yield counted_listing("They may go only to", "this address", "these {} addresses", addresses)
    else:
        yield "They may not go to any address."
    yield from _limits(parameters, chains)
    if parameters["calldata"]:
        yield "A transaction may carry any data, so it can call contracts and move tokens in any amount."
    else:
        yield "A transaction to an address must carry no data."
    if parameters["contract_creation"]:
        yield "A transaction may create contracts, with any code."
    else:
        yield "A transaction must not create a contract."


def _limits(parameters: Parameters, chains: Sequence[int]) -> Iterator[str]:
    once, daily = (
        amount(int(parameters[name]), chains) if name in parameters else None
        for name in ("max_value", "max_value_per_day")
    )
    if once is not None:
        yield f"One transaction may send at most {once}, including its maximum fee."
    if daily is not None:
        together = ", on these chains together" if len(chains) > 1 else ""
        limit = f"Each key may send at most {daily} a day (UTC){together}, including the maximum fees."
        yield f"{limit} A vertex counts only what it signs. {ONCE} counts once."
    if once is None and daily is None:
        yield "This rule doesn't limit the amount."
    yield f"The maximum fee per transaction is {amount(highest_fee(parameters), chains)}."


def _time_window(parameters: Parameters) -> Iterator[str]:
    days = [day.capitalize() for day in WEEKDAYS if day in parameters["weekdays"]]
    begin, end = parameters["begin"], parameters["end"]
    actions = actions_text(parameters.get("actions", ACTIONS)).capitalize()
    on = "every day" if len(days) == len(WEEKDAYS) else f"on {joined(days)}"
    if (begin, end) == ("00:00", "24:00"):
        when = f"{on}, at any time" if len(days) == len(WEEKDAYS) else f"only {on}"
    else:
        when = f"only from {begin} {on} until {end}{' on the next day' if end < begin else ''}"
    yield f"{actions} are allowed {when} (time zone {parameters['timezone']})."


def _rate(parameters: Parameters) -> Iterator[str]:
    calls, seconds, actions = parameters["calls"], parameters["seconds"], set(parameters.get("actions", ACTIONS))
    unit, length = next((unit, length) for unit, length in UNITS.items() if seconds % length == 0)
    period = unit if seconds == length else f"period of {seconds // length:,} {unit}s"
    what = actions_text(actions, "or", plural=calls > 1)
    together = ", counted together" if len(actions) > 1 else ""
    yield f"Each key may have at most {calls:,} {what} in each {period}{together}."
    yield (
        "Periods are aligned to the clock (UTC), so up to twice as many can pass around the boundary between two "
        "periods."
    )
    if "sign" in actions:
        yield f"{ONCE} counts once."


def _operator_approval(parameters: Parameters) -> Iterator[str]:
    actions = parameters.get("actions", ACTIONS)
    yield f"An operator must approve each {actions_text(actions, plural=False)}."
    if "sign" in actions:
        yield f"{ONCE} needs no new approval."
    if "above" in parameters:
        limit = amount(int(parameters["above"]), [ETHEREUM])
        if "sign" in actions:
            exempt = f"An Ethereum transfer without data needs no approval up to {limit}, including its maximum fee."
            yield f"{exempt} On another chain, the amount is in that chain's coin."
        else:
            yield (
                f"Its exemption of transfers up to {limit} has no effect, because the rule doesn't apply to signatures."
            )


def _signed_by(parameters: Parameters) -> Iterator[str]:
    keys = [Labelled(key["name"], "".join(key["public_key"].splitlines()[1:-1])) for key in parameters["keys"]]
    names = joined([f"“{key.label}”" for key in keys])
    who = names if parameters["required"] == len(keys) else f"{parameters['required']} of these: {names}"
    yield f"Each request for a signature must be signed by {who}."
    yield counted_listing("Requests are checked with", "this public key", "these {} public keys", keys)
    yield "Wallet calls over JSON-RPC and Transit are refused, and so are speed-ups and cancellations."


def _external(parameters: Parameters) -> Iterator[str]:
    yield Listing(f"This server must approve each {actions_text(ACTIONS, plural=False)}:", [parameters["url"]])
    key = " ".join(parameters["pubkey"].split())
    yield Listing(f"It must sign its responses with {parameters['jwt_alg']}, using this public key:", [key])


# For each kind of rule, a function that takes validated parameters.
SENTENCES: dict[str, Callable[[Parameters], Iterator[str]]] = {
    "allowed_actions": _allowed_actions,
    "hash_algorithms": _hash_algorithms,
    "message_prefix": _message_prefix,
    "ethereum": _ethereum,
    "time_window": _time_window,
    "rate": _rate,
    "operator_approval": _operator_approval,
    "signed_by": _signed_by,
    Rule.EXTERNAL: _external,
}
