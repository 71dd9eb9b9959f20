"""The list of all API routes that change data, and of the people who decide about each. See console.md.

tests/vertex/test_authority.py fails for a route that isn't listed here.
"""

import re
from enum import StrEnum
from functools import cache


class Decider(StrEnum):
    """The people who decide about a call. The OpenAPI document shows these texts."""

    USER = "the API user, for its own keys and within the policies"
    USER_OR_OPERATOR = "the API user for its own keys, an operator for all"
    ONE_OPERATOR = "one operator, or the admin token"
    TWO_OPERATORS = "two operators"
    USER_AND_OPERATORS = "the API user asks, two operators decide"


# Each route with the name of the `DecisionKind` that it needs, or "" for none. `{scheme}` is a signature scheme.
ROUTES: dict[Decider, dict[str, str]] = {
    Decider.USER: dict.fromkeys(
        (
            "GET /{scheme}/create",
            "POST /keys/{key_id}/name",
            "POST /keys/{key_id}/accounts",
            "POST /party-list",
            "POST /{scheme}/keygen",
            "POST /{scheme}/sign",
            "POST /{scheme}/batch-sign",
            "POST /{scheme}/derive-pubkey",
            "POST /{scheme}/derive-tweak-pubkey",
            "POST /{scheme}/refresh",
            "POST /{scheme}/reshare/new-party",
            "POST /{scheme}/import/key-importer",
            "POST /{scheme}/import/import-key-share-recipient",
            "POST /{scheme}/backup/import-key-share",
            "POST /wallets/payments/{payment}/speed-up",
            "POST /wallets/payments/{payment}/cancel",
            "POST /wallets/bitcoin/psbt",
            "POST /wallets/ethereum/{chain_id}",
            "POST /wallets/ethereum/{chain_id}/geth",
            *(
                f"{method} {root}/{route}"
                for root in ("/wallets/transit/v1", "/v1/wallets/transit")
                for route in ("transit/sign/{key}", "transit/sign/{key}/{hash}", "auth/approle/login")
                for method in ("POST", "PUT")
            ),
            "POST /api-keys",
            "DELETE /api-keys/{api_key}",
        ),
        "",
    ),
    Decider.USER_OR_OPERATOR: dict.fromkeys(
        (
            "POST /create-room",
            "POST /policies/evaluate",
            "POST /operations/{operation_id}/cancel",
            "POST /moves/{move_id}/continue",
            "POST /keys/{key_id}/receipts",
            "POST /reshares/{name}/receipts",
            "POST /ledger/receipts",
            "POST /webhooks",
            "DELETE /webhooks/{webhook_id}",
            "POST /webhooks/{webhook_id}/test",
        ),
        "",
    ),
    Decider.ONE_OPERATOR: dict.fromkeys(
        (
            "GET /admin/create-user",
            "POST /renewal",
            "POST /renewal/continue",
            "DELETE /admin/delete-user",
            "DELETE /admin/revoke-api-key",
            "POST /admin/stop",
            "POST /admin/policies/add-built-in-rule",
            "POST /admin/policies/add-external-rule",
            "POST /admin/policies/add-rule-to-policy",
            "POST /admin/policies/attach-received-policy",
            "POST /admin/policies/create-policy",
            "DELETE /admin/policies/delete-policy",
            "DELETE /admin/policies/delete-rule",
            "POST /admin/policies/remove-grants-from-policy",
            "POST /address-book",
            "DELETE /address-book/{address_id}",
            "POST /peers/{name}/suspend",
            "POST /peers/{name}/limit",
            "POST /peers/{name}/relay-revoked",
            "DELETE /peers/{name}",
            "POST /custodian-challenges",
            "DELETE /custodians/{name}",
            "DELETE /standing-approvals/{standing_approval_id}",
            "POST /reshares/{name}/abort",
            "POST /moves/{move_id}/pause",
            "POST /ledger/drills",
            "POST /decisions/{decision_id}/reject",
            "POST /approvals/{approval_id}/deny",
        ),
        "",
    ),
    Decider.TWO_OPERATORS: {
        "POST /admin/start": "start",
        "GET /admin/generate-api-key": "api_key",
        "POST /admin/change-key-owner": "owner_of_key",
        "POST /admin/policies/attach-policy-to-key": "policy_of_key",
        "POST /admin/policies/detach-policy-from-key": "policy_of_key",
        "POST /admin/policies/set-default-user-policy": "policy_of_user",
        "POST /admin/policies/remove-rule-from-policy": "remove_rule",
        "POST /admin/policies/set-refresh-schedule": "refresh_schedule",
        "POST /peers": "peer",
        "POST /custodians": "custodian",
        "POST /peers/{name}/resume": "resume_peer",
        "POST /keys/{key_id}/agree": "let_act",
        "POST /keys/{key_id}/approve-reshare": "reshare",
        "POST /keys/{key_id}/backup": "share_backup",
        "POST /keys/{key_id}/lift-bans": "lift_bans",
        "POST /ledger/{holding_id}/destroyed": "copies_destroyed",
        "POST /ledger/{holding_id}/lost": "vertex_lost",
        "POST /ledger/lost": "vertex_lost",
        "POST /ledger/found": "vertex_found",
        "POST /ledger/{holding_id}/stolen": "share_stolen",
        "POST /ledger/stolen": "share_stolen",
        "POST /ledger/{holding_id}/refused": "erasure_refused",
        "POST /ledger/refused": "erasure_refused",
        "POST /ledger/uncopied": "keystore_uncopied",
        "POST /reshares/{name}/confirm-deletion": "deletion",
        "POST /renewal/switch": "renewal",
        "POST /moves/{move_id}/approve": "move",
        "POST /reshares/{name}/agree": "agree",
        "POST /reshares/{name}/carry": "carry",
        "POST /reshares/{name}/discard": "discard",
        "POST /reshares/{name}/override": "override",
        "POST /reshares/{name}/supersede": "supersede",
        "POST /reshares/{name}/waive": "waive",
        "POST /decisions/{decision_id}/approve": "any",
        "POST /approvals/{approval_id}/approve": "any",
    },
    Decider.USER_AND_OPERATORS: {
        "POST /{scheme}/export/full": "export",
        "GET /{scheme}/backup/export-key-share/{key_id}": "backup",
        "DELETE /{scheme}/delete-key-share/{key_id}": "delete",
        "POST /moves": "move",
        "POST /kits": "kit",
        "POST /{scheme}/reshare": "move",
        "POST /{scheme}/reshare/existing-party": "reshare",
        "POST /{scheme}/reshare/departing-party": "reshare",
    },
}


# The changes that a token with the scope `protect` can make.
PROTECTING = frozenset(
    {
        "POST /admin/stop",
        "DELETE /admin/revoke-api-key",
        "POST /operations/{operation_id}/cancel",
        "POST /peers/{name}/suspend",
        "DELETE /standing-approvals/{standing_approval_id}",
        "POST /reshares/{name}/abort",
        "POST /moves/{move_id}/pause",
        "POST /decisions/{decision_id}/reject",
        "POST /approvals/{approval_id}/deny",
    }
)


@cache
def allows(scope: str, route: str) -> bool:
    """Return whether an operator's token with this scope can call a route.

    `route` is written as in the URL patterns: ``POST /reshares/<str:name>/abort``.
    """
    named = documented(route)
    return scope == "act" or decider_of(named) is None or (scope == "protect" and named in PROTECTING)


def documented(route: str) -> str:
    """Return a route of the URL patterns as the documents write it: ``POST /reshares/{name}/abort``."""
    return re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", route)


def decider_of(route: str) -> Decider | None:
    """Return the people who decide about calls of this route (`POST /ecdsa/sign`), or None if it changes nothing."""
    named = re.sub(r" /(ecdsa|ed25519|bip340)/", " /{scheme}/", route)
    return next((who for who, routes in ROUTES.items() if named in routes), None)
