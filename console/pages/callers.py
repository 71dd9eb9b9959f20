"""The peers that may ask for signatures, in words, for the pages of keys and policies."""

from collections.abc import Iterable

from keys.models import KeyShare, Policy
from keys.policies.callers import effective_callers


def callers_of_policy(policy: Policy) -> str:
    """Return the peers that a policy names, and what they may ask for."""
    if not policy.callers:
        return "none"
    names = ", ".join(policy.callers)
    if policy.callers_sign_anything:
        return f"{names}, for anything: no rule has to judge what is signed"
    if not effective_callers(policy, policy.rules.all()):
        return f"{names}, once a rule of this policy judges what is signed"
    return names


def callers_of_key(share: KeyShare) -> str:
    """Return the peers that may ask for signatures with this key, such as "the peers b, c". Empty if none may."""
    return _peers(name for policy in _policies(share) for name in effective_callers(policy, policy.rules.all()))


def waiver_of_key(share: KeyShare) -> str:
    """Return the warning for a key whose policies have the waiver. Empty for other keys."""
    policies = _policies(share)
    peers = _peers(name for policy in policies if policy.callers_sign_anything for name in policy.callers)
    if not peers:
        return ""
    unless = ", unless one of its rules refuses it" if any(policy.rules.exists() for policy in policies) else ""
    return f"{peers} can have anything signed with this key{unless}. No rule has to judge what is signed."


def _policies(share: KeyShare) -> list[Policy]:
    return [policy for policy in (share.policy, share.user.default_policy) if policy is not None]


def _peers(names: Iterable[str]) -> str:
    found = sorted(set(names))
    return f"the peer{'s' * (len(found) > 1)} {', '.join(found)}" if found else ""
