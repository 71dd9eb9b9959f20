"""A summariser for each kind of decision. `console.toolkit.wording.summaries` describes them."""

from console.summaries import (
    access,
    bulk_deletions,
    calls,
    cards,
    holdings,
    kit_making,
    moves,
    payment_orders,
    plans,
    policies,
    reshares,
    shares,
)
from console.toolkit.wording.summaries import register
from keys.policies.call_decisions import CALLS


def register_summarisers() -> None:
    """Register the summariser of each kind of decision."""
    for kind in CALLS:
        register(kind.name, calls.call_summary, load=calls.load_calls)
    register("deletion", reshares.deletion_summary, load=reshares.load_deletions)
    register("bulk_deletion", bulk_deletions.bulk_deletion_summary, load=bulk_deletions.load_deadlines)
    for name in reshares.ORDERS:
        register(name, reshares.order_summary, load=reshares.load_reshares)
    register("override", reshares.override_summary, load=reshares.load_reshares)
    register("waive", reshares.waiver_summary, load=reshares.load_reshares)
    register("move", moves.move_summary, load=moves.load_moves)
    register("move", plans.planned_move_summary, load=plans.load_plans, having="plan")
    register("backups_destroyed", moves.backups_summary, load=moves.load_deadlines)
    register("new_key", plans.new_key_summary, load=plans.load_plans)
    register("kit", kit_making.kit_summary)
    register("custodian", kit_making.custodian_summary)
    register("policy_of_key", policies.policy_of_key_summary)
    register("policy_of_user", policies.policy_of_user_summary)
    register("owner_of_key", policies.owner_of_key_summary)
    register("refresh_schedule", policies.schedule_summary)
    register("remove_rule", policies.remove_rule_summary)
    register("token_decimals", policies.token_decimals_summary)
    register("copies_destroyed", holdings.destroyed_summary)
    register("keystore_uncopied", holdings.uncopied_summary)
    register("vertex_lost", holdings.lost_summary)
    register("vertex_found", holdings.found_summary)
    register("share_stolen", holdings.stolen_summary)
    register("erasure_refused", holdings.refused_summary)
    register("speed_up_payment", payment_orders.speed_up_summary, load=payment_orders.load_orders)
    register("cancel_payment", payment_orders.cancel_summary, load=payment_orders.load_orders)
    register("automatic_backups", shares.automatic_backups_summary)
    register("accept_unrecoverable", shares.unrecoverable_summary)
    register("delete_backup_files", holdings.delete_files_summary)
    register("share_backup", shares.backup_summary)
    register("rescue", shares.rescue_summary)
    register("let_act", shares.let_act_summary)
    register("lift_bans", shares.lift_bans_summary)
    register("api_key", access.api_key_summary)
    register("operator_groups", access.operator_groups_summary)
    register("remove_passkeys", access.remove_passkeys_summary)
    register("start", access.start_summary)
    register("peer", cards.card_summary)
    register("peers", cards.cards_summary)
    register("renewal", cards.renewal_summary)
    register("resume_peer", access.resume_peer_summary)
    register("resume_receipts", access.resume_receipts_summary)
