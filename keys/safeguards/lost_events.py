"""The class of each kind of event: whether the vertex stops itself if a restored database lacks such an event.

Give each new kind one class. It belongs in `STOPPING` if only the database holds its change, and the loss allows
something that was forbidden, or hides a copy of a key. In doubt, it belongs there too. `keys.safeguards.host_changes`
uses this.
"""

from audit import reshare_events


def _by_kind(kinds_by_reason: dict[str, str]) -> dict[str, str]:
    return {kind: reason for reason, kinds in kinds_by_reason.items() for kind in kinds.split()}


# For each kind, what its loss could do.
STOPPING = _by_kind(
    {
        "A revoked credential, role or session is valid again, or a password suffices again.": """
            api_key.revoked user.deleted operator.disabled operator.ensured operator.logged_out
            operator.password_changed operator.session_ended passkey.registered passkey.removed
            user.retired key.owner_changed""",
        "Older rules or callers apply again.": """
            policy.attached policy.caller_removed policy.callers_replaced policy.deleted policy.detached
            policy.grants_removed policy.of_user policy.rule_added policy.rule_removed policy.schedule_set
            rule.deleted""",
        "A peer has its earlier card, standing or approval again.": """
            peer.accepted peer.limited peer.removed peer.resumed peer.suspended standing_approval.ended""",
        "A removed custodian can get a kit again.": "custodian.removed",
        "A decision is open again, and its effect is undone.": """
            decision.taken decision.rejected approval.approved approval.denied deletion.rejected""",
        "A retry pays a second time, and a limit allows the lost amounts again.": "sign.released",
        "An approval can be used a second time.": "decision.used approval.used standing_approval.used",
        "Work goes on that was paused, cancelled, ended or taken over.": """
            bulk_deletion.cancelled deletion.withdrawn move.continued move.paused operation.cancelled plan.cancelled
            plan.ended""",
        "A stop is forgotten, or the checks that operators made before the start.": "vertex.started vertex.stopped",
        "A share or a whole key has a copy outside, and the log doesn't show who has it.": """
            share.exported share.restored key.exported export.done import.requested kit.released kit.downloaded
            holding.stolen""",
        "A share signs again if no worker had erased it yet.": "share.deletion_asked",
        "A party that cheated may be trusted again.": "pair.banned receipts.conflict",
        "A name on which approvers or programs rely means something else again.": """
            address.named address.removed key.renamed party.named""",
        "Messages go to a removed receiver again.": "webhook.deleted",
    }
)

# The stopping kinds that take access away. A request that records one is acknowledged only once the event is marked.
REVOKING = frozenset(
    {
        *("api_key.revoked", "user.deleted", "operator.disabled", "operator.password_changed"),
        *("operator.session_ended", "passkey.removed", "custodian.removed", "user.retired", "key.owner_changed"),
        *("peer.limited", "peer.removed", "peer.suspended", "standing_approval.ended"),
        *("policy.caller_removed", "policy.callers_replaced", "policy.grants_removed"),
    }
)

# For each kind, why the vertex may go on without it.
HARMLESS = _by_kind(
    {
        "The new thing is gone, with all that it allowed. Attaching a rule or a policy is another event.": """
            api_key.created operator_token.created operator.logged_in operator.emergency_login user.created
            key.created policy.created rule.added standing_approval.created custodian.enrolled kit.stored""",
        "The request is gone. If it is repeated, it is checked again.": """
            approval.asked decision.asked decision.proposed deletion.proposed plan.asked renewal.prepared
            keygen.requested sign.requested export.requested reshare.requested kit.requested""",
        "The refusal has changed no rule, so the same request is refused again.": """
            authority.refused decision.passkey_refused decision.password_refused deletion.password_refused
            letter.refused operator.login_failed plan.refused policy.denied receipts.refused refresh.skipped""",
        "The session was allowed, and ends again by its deadline. A ban is another event.": """
            keygen.failed import.failed sign.failed export.failed kit.failed""",
        "It follows the release of the signature share, which is another event.": "sign.done",
        "The keystore holds this change, and a restored database doesn't undo it.": """
            identity.destroyed keystore.rotated keystore.tpm_disabled keystore.tpm_enabled node.created
            node.renewed share.quarantined""",
        "The key is destroyed, and the keystore's journal still names it.": "share.key_returned",
        "The share waits again, and doesn't sign before it has the other parties' receipts.": "share.active",
        "The vertex finds the cause again in its keystore, its settings or the time.": """
            audit.cut database.restored key.expired secret.changed settings.changed siem.removed share.key_missing
            renewal.ended share.found share.not_restored share.row_restored share.suspended share.suspension_lifted""",
        "The holder is challenged again before a vote or an erasure.": "holder.share_missing holder.share_found",
        "The erasure is pending again, so the step is repeated.": "erasure.memory_cleared erasure.root_key_rotated",
        "The earlier worker is noticed again if it is still running.": "erasure.memory_uncleared",
        "The events are in the database again, and their file stays.": "audit.sealed",
        "It concerns an alarm or a notification, on which no permission depends.": """
            audit.head_conflict audit.log_replaced party.downgraded peer.relay_revoked peer.unfinished
            webhook.created webhook.disabled webhook.retried""",
        "The journal holds the vote. Without a vote, the deletion waits for a confirmation.": "deletion.confirmed",
        "The signers keep their receipts, and the journal holds what this party did because of them.": (
            "receipts.received"
        ),
        "The journal holds this vertex's declarations. Those of others come again, and a read-back expires.": """
            holding.declared holding.destroyed holding.disputed""",
        "The journal holds the kit. Without its drills, a kit only counts as less protection.": """
            kit.recorded kit.drilled""",
        "It shows the progress of a reshare, which follows from the journal and the receipts.": " ".join(
            [*reshare_events.STATES, *reshare_events.HOLDERS]
        ),
        "The keystore holds each promise, vote, new share and erasure. The commit rule is safe under restores.": (
            " ".join([*reshare_events.RECEIPTS, *reshare_events.STEPS, "reshare.failed"])
        ),
    }
)
