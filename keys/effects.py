"""The effects of a signing request in the form in which sessions, events and decisions store them."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, TypedDict

from keys.chains.ethereum import read_ethereum
from keys.chains.table import family_for, family_of, is_recognised
from keys.models import KeyShare
from transactions.effects import Effect, Reading, Unreadable

_MAX_LABEL = 100  # stored characters of a text that the caller has chosen, so that all effects fit into an event
_UNLIMITED = (2**256 - 1, 2**160 - 1)  # the largest allowances of ERC-20 and of Permit2
_UNSTORABLE = re.compile(r"[\0\ud800-\udfff]")


class EffectParams(TypedDict, total=False):
    """The parameters of a signing request that state what its signature would cause."""

    effects: list[dict[str, Any]]
    recipient_path: list[int]


def reading_of(request: Mapping[str, Any], share: KeyShare | None = None) -> Reading | None:
    """Return what a signing request would cause, or None if it is for no chain that has a reader.

    `msg` is bytes or hex. Only Ethereum's messages can be read without the `share`. Raise Unreadable if a PSBT or an
    Ethereum message can't be read. Ed25519 signs for many chains, so anything but a Solana transaction gives None.
    """
    if "msg" not in request and "psbt" not in request:
        return None
    if share is None:
        return read_ethereum(request) if "msg" in request and request.get("hash_algo") == "keccak256" else None
    return family_for(share.scheme, request).recorded(share, request) if is_recognised(share.scheme, request) else None


def is_unlimited(effect: Effect) -> bool:
    """Return whether an effect lets a spender take any amount."""
    return effect.kind == "approval" and effect.amount in _UNLIMITED


def stored_effects(effects: Iterable[Effect]) -> list[dict[str, Any]]:
    """Return effects as JSON that the database can store. Long texts of the caller are cut."""
    stored = [effect.to_json() for effect in effects]
    return [effect | {name: _label(effect[name]) for name in ("type", "domain") if name in effect} for effect in stored]


def effects_to_sign(statement: Mapping[str, Any]) -> list[Effect]:
    """Return the effects of the signature that a decision would allow.

    An order about a wallet's payment names no key and has none, because its `effects` may be those that it cancels.
    """
    return effects_in(statement) if "key_id" in statement else []


def effects_in(data: Mapping[str, Any]) -> list[Effect]:
    """Return the effects in a session's item, an event's data or a statement."""
    stored = data.get("effects")
    return list(map(Effect.from_json, stored)) if isinstance(stored, list) else []


def effect_params(request: Mapping[str, Any], share: KeyShare | None = None) -> EffectParams:
    """Return `effects` and `recipient_path` for the parameters of a signing session. Empty if nothing can be read."""
    try:
        reading = reading_of(request, share)
    except Unreadable:
        return {}
    if reading is None:
        return {}
    params = EffectParams(effects=stored_effects(reading.effects))
    if (path := request.get("recipient_path")) is not None:
        params["recipient_path"] = list(path)
    return params


def effects_for_log(share: KeyShare, params: Mapping[str, Any], path: Iterable[int]) -> dict[str, Any]:
    """Return `effects`, `sender` and `recipient_path` for an event. `params` contain a result of `effect_params`."""
    data = {name: params[name] for name in ("effects", "recipient_path") if name in params}
    if (effects := effects_in(data)) and (sender := family_of(effects[-1].chain).account(share, tuple(path))):
        data["sender"] = sender
    return data


def refused_effects(share: KeyShare, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the result of `effects_for_log` for a request that has no session."""
    return effects_for_log(share, effect_params(request, share), request.get("derivation_path") or ())


def _label(text: str) -> str:
    return _UNSTORABLE.sub("\ufffd", text[:_MAX_LABEL]) + ("…" if len(text) > _MAX_LABEL else "")
