"""The statement of a decision about a call: the facts that operators see and approve."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from keys.models import KeyShare
from keys.policies.request import GuardedCall
from keys.selectors import public_key_hex
from transactions.ethereum import NotATransaction, describe, parse_transaction


def shown_arguments(call: GuardedCall) -> dict[str, Any]:
    """Return the arguments of a new decision that only its statement needs."""
    return {}


def statement_of(key: KeyShare, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the facts that operators see about a call. `arguments` are those of its decision."""
    call = GuardedCall(key, arguments["action"], arguments["request"])
    peer, not_after = arguments.get("peer"), arguments.get("not_after")
    return {
        **({"peer": peer} if peer else {}),
        "action": call.action,
        "user": key.user.name,
        "key_id": str(key.id),
        "public_key": public_key_hex(key.scheme, key.public_key),
        "rule": arguments["rule"],
        **({} if peer else {"api_key": arguments["api_key"] or "any of this user"}),
        **({} if not_after is None else {"open_until": f"{datetime.fromtimestamp(not_after, UTC):%F %T} UTC"}),
        **describe_call(call),
    }


def describe_call(call: GuardedCall) -> dict[str, Any]:
    """Return a description of a call for the operators who decide about it.

    An Ethereum transaction is described by its fields, any other request is shown as it was sent.
    """
    if call.message is None or call.request.get("hash_algo") != "keccak256":
        return {"request": call.request}
    try:
        return {"transaction": describe(parse_transaction(call.message)), "request": call.request}
    except NotATransaction:
        return {"request": call.request}
