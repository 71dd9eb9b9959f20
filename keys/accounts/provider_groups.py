"""The operators' groups that an OpenID provider's claims mean."""

from typing import Any

from django.conf import settings

from keys.accounts.operators import GROUPS
from keys.models.people import EMERGENCY
from vertex.errors import ApiError

_SHOWN = 5  # the number of the provider's groups that a refusal names


def has_too_many(claims: dict[str, Any]) -> bool:
    """Return whether the provider has replaced the groups by a reference, as Entra does above 200 groups."""
    elsewhere = claims.get("_claim_names")
    return bool(claims.get("hasgroups")) or (
        isinstance(elsewhere, dict) and settings.VERTEX_OIDC_GROUPS_CLAIM in elsewhere
    )


def groups_in(claims: dict[str, Any]) -> set[str]:
    """Return the operators' groups of the person. The set is empty only if the provider sends an empty list.

    Raise ApiError if the claim is missing or names only unknown groups. A wrong setting has the same effect, and must
    not take the groups of all approvers.
    """
    named = _named(claims)
    renamed = dict(pair.split("=", 1) for pair in settings.VERTEX_OIDC_GROUPS)
    wanted = {renamed.get(group, group) for group in named} & (GROUPS.keys() - {EMERGENCY})
    if named and not wanted:
        shown = ", ".join([*(group[:80] for group in named[:_SHOWN]), *(["…"] if named[_SHOWN:] else [])])
        raise _refusal(
            f"none of your groups at the OpenID provider ({shown}) is a group of operators. "
            f"If one should be, map it in VERTEX_OIDC_GROUPS{_example(named)}"
        )
    return wanted


def _named(claims: dict[str, Any]) -> list[str]:
    claim = settings.VERTEX_OIDC_GROUPS_CLAIM
    groups = claims.get(claim)
    if groups is None and has_too_many(claims):
        raise _refusal(
            "you are in too many groups for the OpenID provider to list them. "
            "Let it send only the groups that are assigned to this application"
        )
    if groups is None:
        raise _refusal(
            f"the OpenID provider sends no claim `{claim}`. Either you are in no group, or the provider's client, "
            "VERTEX_OIDC_SCOPE or VERTEX_OIDC_GROUPS_CLAIM must be changed"
        )
    listed = groups if isinstance(groups, list) else [groups]
    if not all(isinstance(group, str | int) for group in listed):
        raise _refusal(f"the OpenID provider's claim `{claim}` is neither a list of names nor one name")
    return [str(group) for group in listed]


def _example(named: list[str]) -> str:
    """Return the entry for a group that is a path to an operators' group, or differs in case."""
    for group in named:
        if (meant := group.rpartition("/")[2].lower()) in GROUPS.keys() - {EMERGENCY}:
            return f": {group}={meant}"
    return ""


def _refusal(text: str) -> ApiError:
    return ApiError("policy_validation_failed", text)
