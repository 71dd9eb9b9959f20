"""The order of locks, and the record of one transaction's locks, as its SQL shows them."""

import re
from functools import lru_cache
from uuid import UUID

# A transaction must not wait for a row of one table while it holds a row of a later one.
ORDER = """
    account wallets_payment keys_node keys_renewal keys_inbox peers_owncard peers_plan reshare_move reshare_bulkdeletion
    keys_partyidentity keys_keyshare keys_apikey peers_peer peers_standingapproval keys_apiuser keys_policy keys_rule
    keys_countedrequest keys_rulecount keys_pairstate keys_receipt keys_peerhead audit_deletion
    keys_protocolsession reshare_reshare reshare_movedkey peers_plannedkey peers_removedpeer audit_holding
    reshare_proofchallenge reshare_sharereport reshare_responsecount
    audit_kitdrill audit_kit requests_of_key peers_signingrequest keys_lostperiod keys_finishedcatchup keys_stop
    keys_namedaddress keys_backupapproval keys_acceptedrisk audit_decision peers_awaiteddecision reshare_sharingorder
    keys_operator keys_passkey keys_operation peers_activity peers_refreshtry
    peers_custodian peers_removedcustodian peers_custodianchallenge peers_kitfile
    wallets_account keys_partyname keys_keyaddress keys_webhookdelivery keys_webhookendpoint
    wallets_paymentcursor wallets_paymentrecord wallets_paymentterm wallets_paymentnote keys_recipient keys_message
    keys_erasure keys_erasureclaim keys_secretdigest
    auth_group keys_consolesession audit_siemcursor audit_refusal audit_event audit_audithead event_log
""".split()  # noqa: SIM905
# These rows change under the lock of a parent, so that a transaction with that lock doesn't wait for them.
PARENTS = {
    "audit_decision": {
        "peers_plan",
        "reshare_move",
        "reshare_bulkdeletion",
        "audit_deletion",
        "reshare_reshare",
        "peers_owncard",
        "keys_operator",
    },
    "keys_webhookdelivery": {"keys_webhookendpoint"},
    "keys_apikey": {"keys_operator"},
    "keys_operator_groups": {"keys_operator"},
    "keys_policy_rules": {"keys_policy"},
    "keys_sessionmessage": {"keys_protocolsession"},
    "peers_formercard": {"peers_peer"},
    "peers_peerparty": {"peers_peer"},
    "peers_removedparty": {"peers_peer"},
    "peers_plannedkey": {"peers_plan"},
    "peers_signingrequest": {"requests_of_key"},
    "peers_standingapproval": {"peers_peer"},
    "reshare_bulkdeletionitem": {"reshare_bulkdeletion"},
    "wallets_paymentrecord": {"wallets_paymentcursor"},
    "wallets_versionrequest": {"wallets_payment"},
    "wallets_paymentterm": {"wallets_paymentcursor"},
    "reshare_movedkey": {"peers_plan", "reshare_move"},
}
# The locks that can't be part of a deadlock, by function and table (None for all), each with the reason.
HARMLESS = {
    ("require_pending", "keys_operation"): "a call's work has not begun, so no transaction of that work exists",
    ("lock_pending_call_and_user", "keys_operation"): "the same",
    ("backup_export", "keys_operation"): "only this task ends its call",
    ("rescue_task", "keys_operation"): "the same",
    ("restore_task", "keys_operation"): "the same",
    ("check_signed", "keys_operator"): "a person gives one answer at a time",
    ("use_decision", "audit_decision"): "`withdraw` skips an approval that is being used",
    ("wake_worker", "keys_protocolsession"): "a settling session never locks its reshare after itself",
    ("discard_unused", "keys_keyshare"): "these shares have never signed",
    ("user_delete", None): "the user has no key",
    ("clean_up_task", None): "its rows have long been out of use",
    ("delete_old_plans", None): "the same",
}
LIMITED = "a time limit"  # held by a batch's common transaction, which gives way instead of waiting
_ID = re.compile("[0-9a-f-]{36}")
_STRENGTH = r"\bFOR (?:NO KEY UPDATE|UPDATE|KEY SHARE|SHARE)"


@lru_cache(maxsize=4096)
def locks_of(sql):
    """Return each table in which a statement locks rows, and whether it can wait for them."""
    sql = " ".join(sql.replace('"', "").split())
    if "lock_timeout" in sql:
        return [(LIMITED, False)]
    if "audit_append(" in sql:
        return [("event_log", True)]
    if "pg_advisory_xact_lock" in sql and not re.search(_STRENGTH, sql):  # a row's queue counts as its lock
        return [("requests_of_key" if "keys_keyshare" in sql else "account", True)]
    waits = not re.search("SKIP LOCKED|NOWAIT", sql)
    read = re.findall(r"\b(?:FROM|JOIN) ([a-z]+_\w+)(?: AS)?(?: ([a-z]\w*|[TU]\d+))?", sql)
    tables = {alias or table: table for table, alias in read}
    found = []
    for named in re.findall(rf"{_STRENGTH}(?: OF (\w+(?:, \w+)*))?", sql):
        outer = re.findall(r"\b(?:FROM|JOIN) ([a-z]+_\w+)", sql.partition(" WHERE ")[0])
        found += [(tables.get(name, name), waits) for name in (named.split(", ") if named else outer)]
    for verb, table in re.findall(r"\b(UPDATE|DELETE FROM|INSERT INTO) ([a-z]+_\w+)", sql):
        found.append((table, "DO UPDATE" in sql if verb == "INSERT INTO" else waits))
    return found


def ids_in(values):
    """Return the UUIDs in a statement's parameters or rows."""
    if isinstance(values, list | tuple):
        return set().union(*map(ids_in, values))
    text = str(values) if isinstance(values, UUID | str) else ""
    return {text} if _ID.fullmatch(text) else set()


class Transaction:
    """The tables in which a transaction holds rows, and the UUIDs by which it has named or found those rows."""

    def __init__(self, outer=None):
        self.held = list(outer.held) if outer else []
        self.ids = dict(outer.ids) if outer else {}

    def run(self, sql, parameters, rows=(), functions=frozenset()):
        """Record a statement that has found rows. Return each pair of a held table and one that it locks too late.

        A statement that names a row of this transaction, or names none in a table that it holds, takes no new lock.
        `functions` are the names of those that have led to the statement.
        """
        faults, named = [], ids_in(parameters)
        for table, waits in locks_of(sql):
            known = self.ids.get(table)
            is_new = known is None or bool(named and known and named.isdisjoint(known))
            self.ids[table] = (known or set()) | named | ids_in(rows)
            if PARENTS.get(table, set()) & {*self.held} or any(
                f in functions and t in (table, None) for f, t in HARMLESS
            ):
                continue
            if is_new and waits and LIMITED not in self.held:
                faults += [(held, table) for held in self.held if held != table and not _precedes(held, table)]
            # Nobody else can see an inserted row, and so nobody waits for it.
            if is_new and table not in self.held and (waits or not sql.lstrip().startswith("INSERT")):
                self.held.append(table)
        return faults


def _precedes(first, second):
    return first in ORDER and second in ORDER and ORDER.index(first) < ORDER.index(second)
