"""The statement of a decision about a call: the facts that operators see and approve.

The statement is computed again for each answer, and must keep its hash. So what a reader found in the message is
stored in the decision's arguments, with its tokens' confirmed decimals. No name from the address book is part of it.
"""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from msgspec.structs import replace

from keys.address_book.vocabulary import decimals_to_state
from keys.chains.bitcoin import spend_of
from keys.effects import reading_of, stored_effects
from keys.models import KeyShare
from keys.policies.request import GuardedCall
from keys.selectors import public_key_hex
from transactions.effects import Unreadable
from transactions.ethereum import NotATransaction, Unsigned, describe, parse_transaction

REPLACES = "replaces_nonce"  # an entry of the statement, in decimal
_ANY_NONCE = (
    "this vertex's part in signing these effects with one nonce, which the caller chooses, at any price up to the "
    "highest fee. The caller could spend other vertices' approvals on another nonce, and so pay again"
)
_SAME_NONCE = "these effects with only the nonce of the replaced payment, at any price up to the highest fee"
_REPEAT = "Nothing is signed until the program repeats its call"
_HISTORIES: list[Callable[[GuardedCall], bool]] = []


def register_history(has_other_version: Callable[[GuardedCall], bool]) -> None:
    """Register the function that finds whether this vertex has signed a call's payment with other fees."""
    _HISTORIES.append(has_other_version)


def coverage_of(shown: Mapping[str, Any]) -> str:
    """Return the words for all that the approval of a request with `payment` passes."""
    return _SAME_NONCE if REPLACES in shown else _ANY_NONCE


def shown_arguments(call: GuardedCall) -> dict[str, Any]:
    """Return the argument `shown` of a new decision: the effects of its message. Empty if there are none."""
    try:
        reading = reading_of(call.request, call.share) if call.action == "sign" else None
    except Unreadable:
        return {}
    if reading is None:
        return {}
    effects, more = reading.effects, {} if reading.text is None else {"text_of_the_caller": reading.text}
    if reading.nonce is not None and any(has_other_version(call) for has_other_version in _HISTORIES):
        more[REPLACES] = str(reading.nonce)
    if "payment" in call.request:
        effects = (*effects[:-1], replace(effects[-1], amount=int(call.request["payment"]["max_fee"])))
        more["data"] = f"0x{Unsigned.decode(call.message or b'').data.hex()}"
        more["approval_covers"] = f"{coverage_of(more)}. {_REPEAT}"
    if call.is_psbt:
        more = {"txid": spend_of(call.share, call.request).txid}
    if call.request.get("derivation_path") and call.sender:
        more["derived_account"] = call.sender
    stated = {"decimals": found} if (found := decimals_to_state(str(call.share.id), effects)) else {}
    return {"shown": {"effects": stored_effects(effects), **stated, **more}}


def statement_of(share: KeyShare, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the facts that operators see about a call. `arguments` are those of its decision."""
    call = GuardedCall(share, arguments["action"], arguments["request"])
    origin = {name: arguments[name] for name in ("peer", "asked_by") if arguments.get(name)}
    not_after = arguments.get("not_after")
    return {
        **origin,
        "action": call.action,
        "user": share.user.name,
        "key_id": str(share.id),
        "public_key": public_key_hex(share.scheme, share.public_key),
        "rule": arguments["rule"],
        **({} if origin else {"api_key": arguments["api_key"] or "any of this user"}),
        **({} if not_after is None else {"open_until": f"{datetime.fromtimestamp(not_after, UTC):%F %T} UTC"}),
        **({"signed_by": arguments["signed_by"]} if "signed_by" in arguments else {}),
        **arguments.get("shown", {}),
        **describe_call(call),
    }


def describe_call(call: GuardedCall) -> dict[str, Any]:
    """Return a call's request for the operators who decide about it, and the fields of a transaction of type 0 or 2.

    A request with `payment` is shown without `msg`, because its approval also passes other nonces and prices.
    """
    if call.message is None or call.request.get("hash_algo") != "keccak256":
        return {"request": call.request}
    if "payment" in call.request:
        return {"request": {name: value for name, value in call.request.items() if name != "msg"}}
    try:
        return {"transaction": describe(parse_transaction(call.message)), "request": call.request}
    except NotATransaction:
        return {"request": call.request}
