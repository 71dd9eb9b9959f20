"""The content of a policy as JSON, for people, for decisions, and for parties that join a quorum."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import msgspec

from audit import chain
from keys.models import KeyShare, Policy, Rule
from mpc.wire import MAX_RULES_BYTES

LIMIT = f"the limit of {MAX_RULES_BYTES:,} bytes"
TOO_LARGE = f"its rules were too large to travel with the key, because they exceed {LIMIT}"
_LOCAL = ("callers", "callers_sign_anything", "refresh_every_days", "confirms_refresh")
_UNREADABLE = "a policy that can't be read"


def content_of(policy: Policy) -> dict[str, Any]:
    """Return a policy's name, grants and rules, without ids.
    Policies with equal content allow and refuse the same calls."""
    return {
        "name": policy.name,
        "confirms_deletion": policy.confirms_deletion,
        "allows": sorted(policy.allows),
        **callers_of(policy),
        **schedule_of(policy),
        "rules": sorted(map(content_of_rule, policy.rules.all()), key=lambda rule: str(rule["name"])),
    }


def callers_of(policy: Policy) -> dict[str, Any]:
    """Return a policy's callers and its waiver. Each is left out unless it is set, because statements are hashed."""
    grants = {"callers": sorted(policy.callers), "callers_sign_anything": policy.callers_sign_anything}
    return {name: value for name, value in grants.items() if value}


def schedule_of(policy: Policy) -> dict[str, Any]:
    """Return a policy's schedule and its grant for refreshes. Like callers, each is left out unless it is set."""
    fields = {"refresh_every_days": policy.refresh_every_days, "confirms_refresh": policy.confirms_refresh}
    return {name: value for name, value in fields.items() if value}


def content_of_rule(rule: Rule) -> dict[str, Any]:
    """Return a rule's name, kind and parameters."""
    return {"name": rule.name, "kind": rule.kind, "parameters": rule.parameters}


def policies_with_rules(share: KeyShare) -> list[dict[str, Any]]:
    """Return the content of those of a share's policies that have a rule, without callers and schedules."""
    contents = (
        {name: value for name, value in content_of(policy).items() if name not in _LOCAL} for policy in _policies(share)
    )
    return [content for content in contents if content["rules"]]


def _json_size(rule: Mapping[str, Any]) -> int:
    return len(msgspec.json.encode(rule["parameters"]))


def rules_size(
    policies: Iterable[Mapping[str, Any]], size_of_parameters: Callable[[Mapping[str, Any]], int] = _json_size
) -> int:
    """Return the number of bytes in which a key's policies travel to a joining party. The limit is MAX_RULES_BYTES."""
    travelling = _travelling(policies)
    outline = [
        policy | {"rules": [{"name": rule["name"], "kind": rule["kind"], "parameters": {}} for rule in policy["rules"]]}
        for policy in travelling
    ]
    parameters = sum(size_of_parameters(rule) - len("{}") for policy in travelling for rule in policy["rules"])
    return len(msgspec.json.encode(outline)) + parameters


def _travelling(policies: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the names and rules of one vertex's policies. A rule that an earlier policy has is not repeated."""
    found, seen = [], set[str]()
    for policy in policies:
        if rules := [rule for rule in policy["rules"] if rule["name"] not in seen]:
            found.append({"name": policy["name"], "rules": rules})
            seen.update(rule["name"] for rule in rules)
    return found


def encode_rules(share: KeyShare) -> bytes:
    """Return a share's policies as JSON, for parties that join its quorum.

    Return empty bytes if no policy has a rule. If the rules are too large, return the policies without their rules.
    """
    policies = _travelling(policies_with_rules(share))
    if not policies:
        return b""
    encoded = msgspec.json.encode(policies, order="deterministic")
    if len(encoded) <= MAX_RULES_BYTES:
        return encoded
    return msgspec.json.encode([{"name": policy["name"], "rules": []} for policy in policies])


class _Rule(msgspec.Struct, forbid_unknown_fields=True):
    name: str
    kind: str
    parameters: dict[str, Any]


class _Received(msgspec.Struct):
    """A policy that another party sent. Its grants are dropped, because they are valid at that party only."""

    name: str
    rules: list[_Rule]


def _policies(share: KeyShare) -> list[Policy]:
    return [policy for policy in (share.policy, share.user.default_policy) if policy is not None]


def decode_rules(sent: Iterable[tuple[str, bytes]], share: KeyShare) -> list[dict[str, Any]]:
    """Return the policies that other parties sent. Leave out those whose rules this key already has.

    ``sent``: pairs of keygen id and JSON. A policy whose rules did not arrive has the reason in the field `missing`.
    """
    # Rules that differ only in their name refuse the same calls.
    own = [(rule.kind, rule.parameters) for policy in _policies(share) for rule in policy.rules.all()]
    found = []
    for party, encoded in sent:
        for policy in _decode(encoded) if encoded else ():
            if not policy["rules"]:
                found.append({"from": party, **policy, "missing": why_missing(policy)})
            elif any((rule["kind"], rule["parameters"]) not in own for rule in policy["rules"]):
                found.append({"from": party, **policy})
    return found


def _decode(encoded: bytes) -> list[dict[str, Any]]:
    """Return one party's policies. Unreadable JSON becomes a policy without rules, so that operators see it."""
    try:
        policies: list[dict[str, Any]] = msgspec.to_builtins(msgspec.json.decode(encoded, type=list[_Received]))
        chain.canonical({"statement": policies})  # operators must be able to decide about them
    except (msgspec.DecodeError, ValueError, RecursionError):
        return [{"name": _UNREADABLE, "rules": []}]
    return policies


def why_missing(received: Mapping[str, Any]) -> str:
    """Return the reason why a received policy has no rules."""
    return "this vertex can't read its rules" if received["name"] == _UNREADABLE else TOO_LARGE
