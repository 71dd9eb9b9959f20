"""The effects of a signing request in the form in which sessions, events and decisions store them."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from keys.models import KeyShare
from keys.shares.addresses import ethereum_address
from transactions.effects import Effect, Reading, Unreadable
from transactions.ethereum import read

_MAX_LABEL = 100  # stored characters of a text that the caller has chosen, so that all effects fit into an event
_UNLIMITED = (2**256 - 1, 2**160 - 1)  # the largest allowances of ERC-20 and of Permit2
_UNSTORABLE = re.compile(r"[\0\ud800-\udfff]")


def reading_of(request: Mapping[str, Any]) -> Reading | None:
    """Return what a signing request would cause, or None if it is no request for an Ethereum signature.

    `msg` is bytes or hex. Raise Unreadable if the message can't be read.
    """
    if request.get("hash_algo") != "keccak256" or "msg" not in request:
        return None
    message = bytes.fromhex(request["msg"]) if isinstance(request["msg"], str) else request["msg"]
    return read(message, None if request.get("document") is None else request["document"].encode())


def is_unlimited(effect: Effect) -> bool:
    """Return whether an effect lets a spender take any amount."""
    return effect.kind == "approval" and effect.amount in _UNLIMITED


def stored_effects(effects: Iterable[Effect]) -> list[dict[str, Any]]:
    """Return effects as JSON that the database can store. Long texts of the caller are cut."""
    stored = [effect.to_json() for effect in effects]
    return [each | {name: _label(each[name]) for name in ("type", "domain") if name in each} for each in stored]


def effects_in(data: Mapping[str, Any]) -> list[Effect]:
    """Return the effects in a session's item, an event's data or a statement."""
    stored = data.get("effects")
    return list(map(Effect.from_json, stored)) if isinstance(stored, list) else []


def effect_params(request: Mapping[str, Any]) -> dict[str, Any]:
    """Return `effects` and `recipient_path` for the parameters of a signing session. Empty if nothing can be read."""
    try:
        reading = reading_of(request)
    except Unreadable:
        return {}
    if reading is None:
        return {}
    path = request.get("recipient_path")
    return {"effects": stored_effects(reading.effects)} | ({} if path is None else {"recipient_path": list(path)})


def effects_for_log(key: KeyShare, params: Mapping[str, Any], path: Iterable[int]) -> dict[str, Any]:
    """Return `effects`, `sender` and `recipient_path` for an event. `params` contain a result of `effect_params`."""
    data = {name: params[name] for name in ("effects", "recipient_path") if name in params}
    if data:
        with suppress(ValueError):  # a refusal must be recorded also for a key that has no such account
            data["sender"] = ethereum_address(bytes(key.public_key or b""), bytes(key.chain_code or b""), tuple(path))
    return data


def refused_effects(key: KeyShare, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the result of `effects_for_log` for a request that has no session."""
    return effects_for_log(key, effect_params(request), request.get("derivation_path") or ())


def _label(text: str) -> str:
    return _UNSTORABLE.sub("\ufffd", text[:_MAX_LABEL]) + ("…" if len(text) > _MAX_LABEL else "")
