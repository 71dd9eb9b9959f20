"""Decisions of operators about a reshare attempt. Each is stored as an order.

* `supersede` lets another reshare replace a hung attempt.
* `carry` proposes a hung attempt again, under a higher ballot.
* `agree` lets this party go on after a party has signed contradicting receipts, or after this keystore was restored.
  It also accepts the receipts that their vertex has not signed.
* `discard` destroys the new share of an aborted attempt.
* `waive` lets the vote and the erasure go ahead without the proofs of some new holders. It is stored in `waivers`.
* `override` lets this party give up the new shares although the old ones are not proved. It is stored in
  `override`.
"""

from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, ClassVar
from uuid import UUID

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, Question
from keys import clock
from keys.models import KeyShare, Receipt
from keys.receipts.receipts import find_by_gids
from mpc.identity import decode_keygen_id
from reshare.evidence.counting import attempt_of, held_rule_receipts
from reshare.models import Reshare
from reshare.orders import moves, overrides, queries, sharing_orders, waivers
from reshare.orders.attempt_orders import add_order
from reshare.orders.wake import wake_worker
from reshare.possession.old_quorum import OldQuorum, old_quorum_now
from reshare.possession.outages import WAIVE
from reshare.possession.reading import read_once
from reshare.possession.status import holders_now, shares_left
from reshare.rule import facts
from reshare.rule.types import VOTES, Kind, OrderKind
from vertex.errors import ApiError

State, ShareState = Reshare.State, KeyShare.State
HOLDING = frozenset({ShareState.ACTIVE, ShareState.RETIRING})


class AttemptDecisionKind(DecisionKind):
    """A kind of decision about one attempt.

    `refusal` returns None if the decision is possible now. Otherwise it returns an error type and the reason as text.
    """

    order: ClassVar[OrderKind]
    condition: ClassVar[str] = ""  # what each operator must confirm

    @abstractmethod
    def refusal(self, row: Reshare) -> tuple[str, str] | None: ...

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        row = _locked(subject)
        if (refusal := self.refusal(row)) is not None:
            raise ApiError(*refusal)
        involved = audit.owner_actors(row.user.owner_name)
        return Question(statement_of(self.name, row), row.user_id, involved, self.condition)

    def carry_out(self, decision: Decision) -> None:
        add_order(_locked(decision.subject), self.order, actor=decision.decided_by or "", reason=decision.reason)

    def is_ordered(self, row: Reshare) -> bool:
        """Return whether operators have made this decision."""
        return str(self.order) in row.orders


def _locked(row_id: str) -> Reshare:
    rows = Reshare.objects.select_for_update(of=("self",))
    return rows.select_related("identity", "session", "old_share", "new_share", "user__owner").get(id=UUID(row_id))


class Supersede(AttemptDecisionKind):
    name = "supersede"
    title = "Let another reshare supersede this one"
    meaning = (
        "This lets a new reshare use the old share even though this reshare has not finished. Enough old holders "
        "must still have their shares, and each holder's operators must make the same decision. A holder whose "
        "share is gone must leave the quorum, but can join as a new party. The new shares from this reshare are "
        "discarded once the other reshare is complete."
    )
    order = OrderKind.SUPERSEDE

    def refusal(self, row: Reshare) -> tuple[str, str] | None:
        if row.state not in Reshare.OPEN:
            return "bad_request_params", "only an attempt whose outcome is still undecided can be superseded"
        if row.old_share is None or row.old_share.state not in HOLDING:
            return "share_superseded", "this vertex can't reshare the key again because it no longer holds an old share"
        if old_quorum_now(row).left < attempt_of(row).p:
            return "bad_request_params", "too few old shares are left for another reshare"
        return None


class Carry(AttemptDecisionKind):
    name = "carry"
    title = "Carry this reshare on"
    meaning = (
        "This reshare is committed because enough holders have confirmed it. This vertex will propose it again with a "
        "higher ballot number, and the other old holders will respond automatically, even if they have erased their "
        "shares. Every holder may then erase its share for this reshare, and the remaining holders can complete it."
    )
    order = OrderKind.CARRY

    def refusal(self, row: Reshare) -> tuple[str, str] | None:
        if row.old_share is None:
            return (
                "bad_request_params",
                "this vertex can't propose an attempt because it is not in the old quorum",
            )
        if row.state != State.COMMITTED:
            return "deletion_not_ready", "only an attempt that is committed but not yet complete can be carried on"
        # The promise to carry is final, and keeps this party from accepting or confirming any lower ballot.
        if shares_left(holders_now(row)) < row.new_threshold:
            return "bad_request_params", "too few new shares are left to sign: supersede this reshare instead"
        if row.old_share.state in HOLDING and not _knows_higher_ballot(row):
            return (
                "deletion_not_ready",
                "no later attempt blocks this one, so this vertex can still erase its old share",
            )
        return None


def _knows_higher_ballot(row: Reshare) -> bool:
    others = Reshare.objects.filter(identity=row.identity_id, gid=row.gid).values_list("k", "rid")
    promises = [
        (each.k, each.subject) for each in find_by_gids([bytes(row.gid or b"")])[0] if each.kind == Kind.PROMISED
    ]
    return any((k, bytes(rid or b"")) > attempt_of(row).ballot for k, rid in (*others, *promises))


class Agree(AttemptDecisionKind):
    name = "agree"
    title = "Go forward nevertheless"
    meaning = (
        "This accepts the receipts that this page warns about and clears their alarm. After conflicting receipts or a "
        "keystore restore, the vertex doesn't erase, activate or destroy anything automatically until you agree. Nor "
        "does it act on a receipt that the holder's vertex has not signed. If more holders are dishonest than this "
        "reshare can tolerate, continuing could leave two quorums that can both sign."
    )
    order = OrderKind.AGREE

    def refusal(self, row: Reshare) -> tuple[str, str] | None:
        if not (equivocating_parties(row) or suspended(row) or row.unsigned):
            return (
                "bad_request_params",
                "there is nothing to agree to: no party has signed conflicting receipts, and this keystore was not "
                "restored",
            )
        return None

    def carry_out(self, decision: Decision) -> None:
        row = _locked(decision.subject)
        parties = [decode_keygen_id(party).hex() for party in equivocating_parties(row)]
        gid = bytes(row.gid or b"")
        sharing_orders.agree(
            decision, identity=row.identity, gid=gid, parties=parties, restored=suspended(row), unsigned=row.unsigned
        )
        if row.new_share is not None and row.new_share.suspended == KeyShare.RESTORED:
            # If it was missing and has been found again, the record of its own generation suspends it.
            sharing_orders.agree(
                decision, identity=row.identity, gid=bytes(row.new_gid or b""), parties=[], restored=True
            )
        wake_worker(row)


class Discard(AttemptDecisionKind):
    name = "discard"
    title = "Destroy the unused share"
    meaning = (
        "Enough holders have aborted this reshare. This vertex has kept its new share in case other holders completed "
        "the reshare anyway. It destroys the share once enough old holders have proved theirs. The share then can't "
        "replace old shares that are lost later."
    )
    order = OrderKind.DROP

    def refusal(self, row: Reshare) -> tuple[str, str] | None:
        if not _has_parked_share(row):
            return "bad_request_params", "this vertex has no parked share from an aborted attempt"
        if (doubt := _doubt_about_discarding(row, old_quorum_now(row))) is not None:
            advice = "If you accept that the key may be lost, first decide to give up the new shares anyway (override)"
            return "deletion_not_ready", f"the key may depend on this share, because {doubt}. {advice}"
        return None


def _has_parked_share(row: Reshare) -> bool:
    return row.state == State.ABORTED and row.new_share is not None and row.new_share.state == ShareState.PARKED


def _doubt_about_discarding(row: Reshare, old: OldQuorum) -> str | None:
    """Return why the commit rule would keep a parked share despite an order, whoever answers, or None."""
    if old.is_overridden:
        return None
    if old.is_short:
        return "too few old shares are left to sign"
    attempt = attempt_of(row)
    if attempt.rid not in facts.count([attempt], list(held_rule_receipts(attempt.rid, row))).kept:
        return f"fewer than {attempt.t} old holders have voted to abort"
    return None


class MoveWideKind(AttemptDecisionKind):
    """A kind of decision that also covers the other keys of the attempt's move."""

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        move_id = Reshare.objects.filter(id=UUID(subject)).values_list("moved__move", flat=True).first()
        if move_id is not None:
            queries.lock_move_later(move_id)
        question = super().question(subject, arguments)
        owners = moves.owner_actors(move_id) if move_id is not None else frozenset()
        return replace(question, involved=question.involved | owners)


class Override(MoveWideKind):
    name = "override"
    title = "Give up the new shares anyway"
    meaning = (
        "This vertex keeps this reshare alive because too few old holders have proved their shares. With this "
        "decision, a rejection or the deadline makes it vote to abort, and it may destroy its new share once the "
        "reshare is aborted. Use it only if you have checked that the old shares exist, or if the key is no longer "
        "needed. If the reshare has several keys, this applies to the same vertices in all of them. It ends after a "
        "day, when one of these holders is back, or when another one is lost or silent."
    )
    done = "These holders no longer keep this vertex from giving up the new shares."
    condition = "confirm that you accept that the key may be lost for good"

    def refusal(self, row: Reshare) -> tuple[str, str] | None:
        if _has_parked_share(row):
            old = old_quorum_now(row)
            is_needed = _doubt_about_discarding(row, old) is not None or bool(old.awaited)
        else:
            is_needed = _may_vote(row) and ((old := old_quorum_now(row)).holds_abort or bool(old.awaited))
        if not is_needed:
            text = "no lost or silent old holder keeps this vertex from aborting or discarding this reshare"
            return "bad_request_params", text
        return None

    def carry_out(self, decision: Decision) -> None:
        overrides.store_override(_locked(decision.subject), decision.statement["losses"], clock.now())

    def is_ordered(self, row: Reshare) -> bool:
        return row.override is not None and old_quorum_now(row).is_overridden


@read_once
def _may_vote(row: Reshare) -> bool:
    if row.old_share is None or row.state not in (State.RUNNING, State.VOTING):
        return False
    return not Receipt.objects.filter(subject=row.rid, party=row.identity.public, kind__in=VOTES).exists()


class Waive(MoveWideKind):
    name = WAIVE
    title = "Waive the missing proofs"
    meaning = (
        "This vertex will stop waiting for these new holders. A silent holder then counts as having its share, so if "
        "you are wrong, erasing the old shares can lose the key for good. A lost holder never counts. If the reshare "
        "has several keys, this applies to the same vertices in all of them. A silent holder's "
        "waiver ends after a day, or when its vertex responds about any key."
    )
    done = "Waived: this vertex no longer waits for these holders."
    condition = "confirm that you have checked with these holders whether they still have their new shares"

    def refusal(self, row: Reshare) -> tuple[str, str] | None:
        if row.state not in Reshare.OPEN or row.old_share is None:
            return "bad_request_params", "only an old holder can waive a proof, and only until the reshare has ended"
        holders = holders_now(row)
        if not waivers.waivable(holders):
            return "deletion_not_ready", "no new holder is lost, lacks a pair state, or has failed to respond"
        if shares_left(holders) < row.new_threshold:
            return "bad_request_params", "too few new shares are left to sign: reject or supersede this reshare"
        return None

    def carry_out(self, decision: Decision) -> None:
        waivers.store_waivers(_locked(decision.subject), decision.statement["holders"], clock.now())

    def is_ordered(self, row: Reshare) -> bool:
        return bool(row.waivers)


CHOICES: dict[str, AttemptDecisionKind] = {
    kind.name: kind for kind in (Supersede(), Carry(), Agree(), Discard(), Waive(), Override())
}


def suspended(row: Reshare) -> bool:
    """Return whether a share of this attempt is suspended until an operator decides (lifecycle.md, step 8)."""
    return any(share is not None and share.suspended == KeyShare.RESTORED for share in (row.old_share, row.new_share))


def statement_of(name: str, row: Reshare) -> dict[str, Any]:
    """Return the statement that operators see before they decide. Their answer must contain its hash.

    If the attempt changes, the hash changes too, so that an earlier answer is no longer valid.
    """
    if name == Waive.name:  # without the attempt's state and the proofs' times, so that neither voids an approval
        holders = waivers.describe_waivable(row)
        return {"decision": name, "reshare": str(row.id), "rid": row.attempt, "holders": holders}
    if name == Override.name:
        losses = overrides.describe_doubts(row)
        return {"decision": name, "reshare": str(row.id), "rid": row.attempt, "losses": losses}
    return {
        "decision": name,
        "reshare": str(row.id),
        "rid": row.attempt,
        "gid": bytes(row.gid or b"").hex(),
        "k": row.k,
        "public_key": bytes(row.public_key or b"").hex(),
        "state": row.state,
        "two_faces": equivocating_parties(row) if name == "agree" else [],
        "restored": suspended(row) if name == "agree" else False,
        **({"unsigned": row.unsigned} if name == "agree" and row.unsigned else {}),
    }


@read_once
def equivocating_parties(row: Reshare) -> list[str]:
    """Return the keygen ids of parties that signed contradicting receipts, in any attempt to replace these shares."""
    return sorted({party for pairs in queries.conflicts_about(row) for party, *_ in pairs})


def describe_decisions(row: Reshare) -> list[dict[str, Any]]:
    """Return all decisions for the API and the console.

    The data of each decision show whether it is possible now, the reason if it is not, and the operator that has
    proposed it.
    """
    found = []
    for choice in CHOICES.values():
        refusal = choice.refusal(row) if row.rid is not None else ("bad_request_params", "there is no attempt yet")
        proposal = audit.open_proposal(kind=choice.name, subject=str(row.id)) if refusal is None else None
        found.append(
            {
                "decision": choice.name,
                "open": refusal is None,
                "why_not": refusal[1] if refusal is not None else None,
                "statement_hash": audit.statement_hash(statement_of(choice.name, row)).hex(),
                "proposed_by": proposal.proposed_by if proposal is not None else None,
                "ordered": choice.is_ordered(row),
            }
        )
    return found
