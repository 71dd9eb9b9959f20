"""The protected facts, each with the one function that may loosen or read it. This needs no Django.

`watching` fails any test in which a statement touches a fact without that function among its callers.
`tests/protected` tries to loosen the facts through every route.
"""

import re
from functools import lru_cache
from typing import NamedTuple


class Fact(NamedTuple):
    """`sql` matches the statements that touch a fact. `function` has an argument of the type `authority`.

    `others` has the functions whose statements look the same but loosen nothing, each with the reason.
    """

    sql: str
    function: str
    authority: str | None  # None if several kinds of decisions lead to the function, and its callers check them
    others: dict[str, str] = {}


def sets(table, columns):
    """Return the pattern of an UPDATE, also within an INSERT, that sets one of these columns."""
    return rf"\b(UPDATE {table}|INTO {table} .* DO UPDATE)\b((?! WHERE ).)*[ ,]({columns}) = "


def deletes(table):
    return rf"\bDELETE FROM {table}\b"


_POLICIES = "keys.policies."
_HOLDINGS = "keys.shares.holdings:"
_ABOUT_HOLDINGS = "reshare.ledger.decisions:HoldingDecision.carry_out"
_REMOVE_GRANTS = {f"{_POLICIES}editing:grants_remove": "it only takes grants away"}
_INHERITED = {"reshare.engine.successors:store_inherited": "a new party gets those of the old one"}

FACTS = {
    "a share's suspension": Fact(
        sets("keys_keyshare", "suspended"),
        "reshare.engine.suspension:_lift_suspension",
        "SharingOrder",
        {
            "reshare.engine.suspension:_suspend": "it only suspends",
            "keys.shares.storage:share_row_from_journal": "it suspends a share from a backup",
            "reshare.engine.missing_shares:_record_missing": "it only suspends",
            "reshare.services.recover_shares:_record_found": "the share stays suspended, for another reason",
        },
    ),
    "the agreement that lifts a suspension": Fact(
        rf"INSERT INTO reshare_sharingorder\b|{sets('reshare_sharingorder', 'about')}",
        "reshare.orders.sharing_orders:agree",
        "Decision",
        {
            "reshare.orders.sharing_orders:withdraw_restore_agreement": "it only withdraws",
            "reshare.orders.sharing_orders:order_deletion": "its order is of another kind",
        },
    ),
    "a key's policy": Fact(
        sets("keys_keyshare", "policy_id"), f"{_POLICIES}attaching:attach_to_keys", "Authority", _INHERITED
    ),
    "the rules of a key's old quorum": Fact(
        sets("keys_keyshare", "received_policies"),
        f"{_POLICIES}attaching:discard_received_rules",
        "Authority",
        {
            f"{_POLICIES}attaching:attach_to_keys": "a policy replaces them",
            "keys.shares.storage:share_row_from_journal": "it stores them with the share",
            **_INHERITED,
        },
    ),
    "a key's owner": Fact(
        sets("keys_keyshare", "user_id"), f"{_POLICIES}owners:OwnerOfKey.carry_out", "Decision", _INHERITED
    ),
    "a user's default policy": Fact(
        sets("keys_apiuser", "default_policy_id"), f"{_POLICIES}attaching:_set_default", "Authority"
    ),
    "a policy's rules": Fact(
        rf"{deletes('keys_policy_rules')}|{sets('keys_rule', 'kind|parameters')}",
        f"{_POLICIES}editing:_remove",
        "Authority",
        {
            f"{_POLICIES}editing:policy_delete": "no key and no user has the policy",
            f"{_POLICIES}editing:rule_delete": "no policy has the rule",
        },
    ),
    "a policy's grants": Fact(
        sets("keys_policy", "confirms_deletion|allows|callers|callers_sign_anything"),
        f"{_POLICIES}callers:replace_callers",
        "Authority",
        _REMOVE_GRANTS | {f"{_POLICIES}callers:remove_caller": "it only takes a caller away"},
    ),
    "a policy's refreshes": Fact(
        sets("keys_policy", "refresh_every_days|confirms_refresh"),
        f"{_POLICIES}schedules:_store",
        "Authority",
        _REMOVE_GRANTS,
    ),
    "the end of a holding": Fact(
        rf"INSERT INTO audit_holding\b|{sets('audit_holding', 'ended_at')}|{deletes('audit_holding')}",
        f"{_HOLDINGS}store_declaration",
        "Source",
        {
            f"{_HOLDINGS}store_shares": "its statement ends no holding while this vertex has the share",
            f"{_HOLDINGS}store_undeclared": "it only adds copies",
            f"{_HOLDINGS}store_unsigned": "the same",
            "keys.shares.thefts:record_theft": "the same",
            f"{_HOLDINGS}forget_lost_shares": "these rows only record the loss of another vertex's present share",
            "audit.queries:mark_replaced_later": "the parked shares that it deletes have become the present ones",
            _ABOUT_HOLDINGS: "it adds or deletes the row of another vertex's present share, to record its loss",
        },
    ),
    "the statement that copies are destroyed": Fact(
        r"^UPDATE audit_holding SET\b((?! WHERE ).)* stated_at = ", "reshare.orders.destruction:state_destroyed", None
    ),
    "the write-off of a holding": Fact(
        r"^UPDATE audit_holding SET\b((?! WHERE ).)* (lost|stolen|refused)_at = ", _ABOUT_HOLDINGS, "Decision"
    ),
    "a ban": Fact(
        rf"{sets('keys_pairstate', 'banned_at|lifted_at')}|{deletes('keys_pairstate')}",
        "keys.shares.bans:LiftBans.carry_out",
        "Decision",
        {
            "keys.shares.bans:ban": "it only bans",
            "keys.shares.bans:_record_unusable": "the same",
            "keys.shares.storage:share_row_from_journal": "it stores the new secrets of a new share",
        },
    ),
    "the stop": Fact(deletes("keys_stop"), "keys.safeguards.stopping:StartDecision.carry_out", "Decision"),
    "a peer's suspension": Fact(
        sets("peers_peer", "suspended_at|receipts_only"),
        "peers.services.suspending:ResumePeer.carry_out",
        "Decision",
        {
            "peers.services.suspending:peer_suspend": "it only suspends",
            "peers.services.suspending:peer_limit": "it refuses a peer that is fully suspended",
            "peers.services.suspending:ResumeReceipts.carry_out": "it is a decision too",
        },
    ),
    "a key's kits": Fact(
        r"^(?=.*\b(FROM|JOIN) audit_kit\b)(?=.*(\bcertificate\b|SELECT \*))",
        "keys.shares.kits:read_kits",
        "ApiUser | None",
        {"keys.shares.kits:_store": "its caller has the certificate"},
    ),
}


@lru_cache(maxsize=4096)
def facts_in(sql):
    """Return the name and the row of each fact that a statement touches."""
    sql = " ".join(sql.replace('"', "").split())
    return [(name, fact) for name, fact in FACTS.items() if re.search(fact.sql, sql)]
