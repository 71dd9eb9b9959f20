"""The decision that the backups of a move's old shares are destroyed.

It names specific reshares, because otherwise each newly stored key of a large move would cancel the first approval.
"""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import transaction

from audit.models import Decision
from audit.services import DecisionKind, Question
from reshare.models import Move
from reshare.orders import kept_backups, moves, queries
from vertex.errors import ApiError


class BackupsDestroyed(DecisionKind):
    """The statement for all keys of a move whose new shares are stored.

    The argument `reshares` limits it to these attempts, so that a key that is stored later cancels no answer.
    """

    name = kept_backups.KIND
    title = "State that the old backups are destroyed"
    meaning = (
        "Destroy the backups of this vertex's old shares only while the console shows that the new holders have passed "
        "the check of their shares. Remember tapes, snapshots, mailboxes and the original keystore of any restored "
        "share, but leave automatic backups to the vertex. It will then sign a statement that they are destroyed, and "
        "confirm the deletion of its remaining old shares."
    )
    done = "Destruction recorded. Back up the new shares once the reshare is complete."
    reject_title = "Keep the backups"

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        move = moves.locked(subject)
        named = set(arguments.get("reshares", ()))
        keys = [key for key in kept_backups.replaced_keys(move.id) if not named or key.rid in named]
        if not keys:
            raise ApiError(
                "deletion_not_ready",
                "no key in this quorum change has both its new shares stored and an old backup to destroy",
            )
        exports = [
            {"key_id": str(key.share_id), "name": key.name, "public_key": key.public_key}
            | {"rid": key.rid, "count": key.exports}
            for key in keys
        ]
        condition = "confirm that every exported copy of these shares is destroyed"
        return Question({"exports": exports}, move.user_id, moves.owner_actors(move.id), condition)

    def carry_out(self, decision: Decision) -> None:
        move = Move.objects.get(id=UUID(decision.subject))
        shown = {UUID(export["key_id"]): export["count"] for export in decision.statement["exports"]}
        moves.record_statement(move, shown)
        transaction.on_commit(lambda: moves.go_on(move.id))

    def lock(self, subject: str) -> None:
        queries.lock_move_later(UUID(subject))
