"""The effects of the commit rule's steps on the journal, the database and the keystore."""

from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import structlog
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey
from django.db import transaction
from django.utils import timezone

from audit import reshare_events
from audit import services as audit
from audit.declarations import KEY_FOUND
from keys.models import KeyShare, PartyIdentity
from keys.policies.content import decode_rules
from keys.receipts import audit_heads, receipts, vertex_signatures
from keys.receipts.signed import AUTOMATIC
from keys.receipts.storage_proofs import prove_possession
from keys.shares.absences import was_absent
from keys.shares.bans import record_unreadable_pairs
from keys.shares.copies import declare_erased, list_absent
from keys.shares.erasure import share_erase
from keys.shares.identities import identity_open
from keys.shares.read_back import read_back
from keys.shares.storage import ShareUnusable, journal_entry, share_row_from_journal, share_store
from keys.signals import generation_changed
from keystore import KeystoreUnavailable, keystore
from mpc.identity import Identity, encode_keygen_id
from mpc.reshare import ReshareResult
from reshare import webhook_events
from reshare.engine import deletions, queries, successors
from reshare.engine.snapshot import Snapshot
from reshare.evidence import acceptor_record, certificates, erasure_record
from reshare.evidence.certificates import CertificateKind
from reshare.history.events import record_causes
from reshare.models import Reshare
from reshare.orders import sharing_orders
from reshare.orders.attempt_orders import end_carry_orders
from reshare.possession.messages import ANNOUNCEMENT
from reshare.proofs import outcomes
from reshare.proofs.erasure_evidence import ErasureEvidence, SeenHolder
from reshare.rule.steps import NEW_FROM, OLD_FROM, Database, Drop, Erase, Journal, Prove, Seal, Send, Verify
from reshare.rule.table import NEEDS_PROOFS, EnabledTransition
from reshare.rule.types import Deadline, DeletionState, Kind, New, Old, OrderKind, Receipt
from vertex.locks import check_locks_held

log = structlog.get_logger()
State = KeyShare.State
Results = Mapping[bytes, ReshareResult]  # results of protocols that have just ended; the key is the attempt's `rid`


# Maximum length in bytes of the hello messages in an ABORTED receipt. Longer ones are left out, because the length of a
# receipt is limited.
MAX_HELLOS = receipts.MAX_BYTES // 2


class ErasureFailed(Exception):
    """The error raised if traces of a share are left after its erase.

    This party then signs no DELETED receipt, and an operator must find the cause.
    """


class StepRunner:
    """The object that performs the steps of one move.

    `steps` are those that are left. The caller must make the effect of a step durable before the next one begins.
    """

    def __init__(
        self,
        snapshot: Snapshot,
        move: EnabledTransition,
        results: Results,
        own_key: Callable[[], EllipticCurvePrivateKey | None],
    ) -> None:
        self._snapshot, self._move, self._results, self._own_key = snapshot, move, results, own_key
        self.steps = deque(move.steps)
        self._head: list[Any] = []
        self._body: dict[str, Any] = {}
        self._checks: dict[str, bool] = {}

    @property
    def is_revocable(self) -> bool:
        """Whether the move carries out a decision about the deletion, which operators can change until it is taken."""
        is_decision = self._move.transition.order in (OrderKind.CONFIRM, OrderKind.ABORT, OrderKind.ERASE)
        return is_decision and self._rid in self._snapshot.view.deletions

    def take_order(self) -> None:
        """End the time in which operators can change their decision. Drop the move if they have just changed it."""
        view = self._snapshot.view
        if not audit.deletion_hold(attempt=self._rid.hex(), party=view.me, state=view.deletions[self._rid]):
            self.steps.clear()

    def run_step(self, head: list[Any]) -> None:
        """Perform the next step. If it signs a receipt, `head` must be the published head of the audit log."""
        methods: dict[type, Callable[[Any], None]] = {
            Journal: self._journal,
            Database: self._database,
            Seal: self._seal,
            Prove: self._prove,
            Erase: self._erase,
            Verify: self._verify,
            Drop: self._drop,
            Send: self._send,
        }
        step, self._head = self.steps.popleft(), head
        methods[type(step)](step)

    @property
    def _rid(self) -> bytes:
        return self._move.attempt.rid if self._move.attempt else b""

    def _row(self, rid: bytes) -> Reshare:
        return self._snapshot.rows[rid]

    @property
    def _name(self) -> str:
        """The name of the transition in events."""
        return self._move.transition.name.replace(" ", "_")

    def _event(self, action: str, **data: Any) -> None:
        audit.record(
            action=action,
            actor="system",
            subject=str(self._row(self._rid).id) if self._rid else self._snapshot.view.gid.hex(),
            data={"gid": self._snapshot.view.gid.hex(), "rid": self._rid.hex(), **data, **self._evidence()},
        )

    def _evidence(self) -> dict[str, Any]:
        """Return the event data about the new holders' proofs that permitted this move, if it needed any."""
        if self._move.transition.name not in NEEDS_PROOFS:
            return {}
        holders = [
            {"holder": holder.keygen_id, "status": str(holder.status), "waived": holder.is_waived}
            | {"proved_at": holder.proved_at.isoformat() if holder.proved_at else None}
            for holder in self._snapshot.holders[self._rid]
        ]
        return {"new_holders": holders}

    def _journal(self, step: Journal) -> None:
        view = self._snapshot.view
        check_locks_held()
        # Withdraw an operator's earlier agreement before the journal records the restore. Otherwise, after a crash, the
        # agreement could cover a restore that the operator did not know of.
        if self._move.transition.name == "adopt":
            sharing_orders.withdraw_restore_agreement(view.me, view.gid)
        if self._move.transition.name in ("propose", "answer"):
            end_carry_orders(row for rid, row in self._snapshot.rows.items() if rid != self._rid)
        accepted = step.record.accepted
        if accepted is not None and accepted != view.acceptor.accepted:
            certificates.write(CertificateKind.COMMIT, identity=view.me, gid=view.gid, rid=accepted.rid)
            is_first = view.acceptor.accepted is None or view.acceptor.accepted.rid != accepted.rid
            if is_first and self._move.transition.name != "adopt":
                erasure_record.write(view.me, accepted.rid, self._erasure_evidence())
        acceptor_record.replace(view.me, view.gid, expected=view.acceptor, record=step.record)

    def _erasure_evidence(self) -> ErasureEvidence:
        if self._move.transition.name not in NEEDS_PROOFS:
            return ErasureEvidence(after_completion=True)
        holders = self._snapshot.holders[self._rid]
        return ErasureEvidence(holders={each.party.hex(): SeenHolder(each.status, each.is_waived) for each in holders})

    def _database(self, step: Database) -> None:
        changed: dict[str, Any] = {}
        with transaction.atomic(savepoint=False), audit.recorded_last():
            if step.old is not None and self._set_old(step.old):
                changed["old_share"] = step.old
                if self._move.transition.name == "give up":
                    changed["statement"] = self._sign_given_up()
            if step.new is not None and self._set_new(*step.new):
                changed["new_share"] = step.new[1]
            if step.deletion is not None and self._set_deletion(*step.deletion):
                changed["ledger"] = step.deletion[1]
            if changed and KEY_FOUND in self._checks:
                changed["key_absent"] = True
            if changed:
                record_causes(self._snapshot)
            if changed.get("old_share") == Old.SUPERSEDED or changed.get("new_share") == New.ACTIVE:
                party = self._snapshot.old_share or self._row(self._rid)
                generation_changed.send(sender=KeyShare, key_id=party.identity_id)
            if changed and self._name == "erase" and (accepted := self._snapshot.view.acceptor.accepted):
                changed["rid"] = accepted.rid.hex()
            if changed:
                self._event(f"reshare.{self._name}", **changed)

    def _sign_given_up(self) -> str:
        """Return this party's signature (hex) on the statement that it has given up its share of this generation.

        The audit event keeps this signature as proof after the share is deleted.
        """
        return self._identity().sign("given-up", self._snapshot.view.gid).hex()

    def _identity(self) -> Identity:
        return identity_open(self._party())

    def _party(self) -> PartyIdentity:
        for row in self._snapshot.rows.values():
            return row.identity
        return queries.party_identity(self._snapshot.view.me)

    def _set_old(self, state: Old) -> bool:
        share = self._snapshot.old_share
        if share is None:
            return False
        fields: dict[str, Any] = {"state": state}
        if state == Old.ERASED:
            fields |= {"sealed_share": None, "data_key": None, "erased_at": timezone.now()}
            fields["erasure"] = self._checks or share.erasure
        elif state == Old.SUPERSEDED:  # wait while another process uses the share to sign
            queries.lock_share_later(share.id)
        return queries.update_share(share.id, fields, if_state_in=OLD_FROM[state])

    def _set_new(self, rid: bytes, state: New) -> bool:
        row = self._row(rid)
        if state == New.QUARANTINED:
            return self._quarantine(row)
        if row.new_share is None:
            return False
        fields: dict[str, Any] = {"state": state}
        if state == New.ACTIVE:
            view = self._snapshot.view
            certificates.write(CertificateKind.COMPLETION, identity=view.me, gid=view.gid, rid=rid)
            fields["activated_at"] = timezone.now()
            transaction.on_commit(partial(record_unreadable_pairs, row.new_share), robust=True)
        elif state == New.DISCARDED:
            fields |= {"sealed_share": None, "data_key": None, "erased_at": timezone.now()}
        return queries.update_share(row.new_share.id, fields, if_state_in=NEW_FROM[state])

    def _quarantine(self, row: Reshare) -> bool:
        share = row.new_share or _new_share(row)
        share.gid = row.new_gid
        entry = journal_entry(share)
        if entry is None or share.state != State.CREATED:
            return False
        replaced = successors.replaced_share(row, lock=True)
        row.new_share, changed = share_row_from_journal(entry)
        if replaced is not None and changed:
            successors.store_inherited(row.new_share, replaced)
        queries.update_attempt_later(row, {"new_share_id": row.new_share_id})
        return changed

    def _set_deletion(self, rid: bytes, state: DeletionState) -> bool:
        row = self._row(rid)
        if row.old_share is None:
            return False
        deletion = deletions.own_row(row, row.old_share)
        # A deletion is ready once this party has every STORED receipt. Only then may it become `confirmed`.
        if state == DeletionState.PENDING or (state == DeletionState.CONFIRMED and deletion.ready_at is None):
            return False
        if not audit.deletion_mark(attempt=rid.hex(), party=self._snapshot.view.me, state=state):
            return False
        webhook_events.deletion_changed(row, deletion, state)
        return True

    def _seal(self, step: Seal) -> None:
        row = self._row(step.rid)
        result = self._results.get(step.rid)
        if result is None or result.share is None:
            return  # nothing to store: the keystore has this share already
        share = row.new_share or _new_share(row)
        if (replaced := successors.replaced_share(row)) is not None:
            successors.inherit(share, replaced)
        elif row.role == Reshare.Role.JOINING:
            # A joining party does not know how many generations of shares came before. At least one did, so the new
            # share belongs to generation 2 or later.
            share.generation = max(share.generation, 2)
            handed = ((encode_keygen_id(party), rules) for party, rules in sorted(result.rules.items()))
            share.received_policies = decode_rules(handed, share)
        share_store(
            share=share,
            opened=result.share,
            pairs=result.pairs,
            digest=result.digest,
            extra={"reshare": str(row.id), "rid": step.rid.hex(), "preimage": result.preimage.hex()},
        )

    def _prove(self, step: Prove) -> None:
        """Prepare the body of STORED. If the share can't be read back, fail the protocol instead of signing STORED."""
        try:
            self._body = self._stored_body(step.rid)
        except (ShareUnusable, KeystoreUnavailable) as error:
            is_late = (Deadline.STORE_BY, step.rid) in self._snapshot.view.overdue
            if isinstance(error, KeystoreUnavailable) and not is_late:
                raise
            log.exception("new_share_unreadable", reshare=str(self._row(step.rid).id))
            Reshare.objects.filter(id=self._row(step.rid).id).update(run=Reshare.Run.FAILED)
            self.steps.clear()

    def _stored_body(self, rid: bytes) -> dict[str, Any]:
        row = self._row(rid)
        if row.new_share is None or row.digest is None:
            raise RuntimeError("the new share is not stored yet, so its possession can't be proved")
        share = read_back(row.new_share.id, with_pairs=self._move.transition.name != "reissue").share
        return {"proof": prove_possession(share, bytes(row.digest)), ANNOUNCEMENT: True}

    def _erase(self, step: Erase) -> None:
        if self._snapshot.old_share is not None:
            self._checks = share_erase(self._snapshot.old_share)

    def _verify(self, step: Verify) -> None:
        failed = sorted(name for name, holds in self._checks.items() if not holds and name != KEY_FOUND)
        # A session key that still exists does not mean that the erase has failed. But this party signs DELETED only
        # once that key is destroyed.
        if [name for name in failed if name != "no_session_key_left"]:
            raise ErasureFailed(
                f"share {step.gid.hex()} was not fully erased. Investigate these failed checks: {', '.join(failed)}"
            )
        if self._snapshot.old_share is None:
            return
        if KEY_FOUND in self._checks:
            list_absent(self._snapshot.old_share)
        else:
            declare_erased(self._snapshot.old_share)

    def _drop(self, step: Drop) -> None:
        row = self._row(step.rid)
        share = row.new_share or _new_share(row)  # a share that was sealed just before a crash has no row
        share.gid = share.gid or row.new_gid
        if share.gid is not None:
            checks = self._checks = share_erase(share)
            if not (checks["keys_destroyed"] and checks["ciphertext_does_not_open"] and checks["journal_copy_gone"]):
                raise ErasureFailed(
                    f"new share {share.id} was not fully erased. Investigate these failed checks: {checks}"
                )

    def _send(self, step: Send) -> None:
        receipt = step.receipt
        if receipt in self._snapshot.view.receipts:
            return
        if receipt.kind == Kind.STORED and self._move.transition.name == "reissue":
            try:
                self._body = self._stored_body(receipt.rid)
            except ShareUnusable:  # the party's other receipts must still be sent
                log.exception("new_share_unreadable", reshare=str(self._row(receipt.rid).id))
                return
        try:
            identity = self._identity()
        except ShareUnusable:  # the steps that need no signature, such as an erasure, must still be taken
            log.exception("identity_key_unusable", gid=self._snapshot.view.gid.hex())
            return
        row = self._snapshot.rows.get(receipt.rid)  # None if a restored database lacks the attempt's row
        head = audit_heads.field_for(self._party(), self._head)
        vertex = self._own_key()
        encoded = vertex_signatures.issue(
            identity,
            vertex,
            kind=str(receipt.kind),
            subject=receipt.rid,
            gid=self._snapshot.view.gid,
            k=receipt.k,
            digest=receipt.digest or b"",
            body=self._body_of(receipt, row) | outcome_field(receipt, row, vertex) | head,
        )
        with transaction.atomic(savepoint=False):
            if receipts.store(encoded, receipts.parse(encoded), own=True):
                record_causes(self._snapshot)
                data = {"rid": receipt.rid.hex(), "k": receipt.k, "step": self._name}
                self._event(reshare_events.receipt_type(receipt.kind), **data)

    def _body_of(self, receipt: Receipt, row: Reshare | None) -> dict[str, Any]:
        match receipt.kind:
            case Kind.PROMISED:
                reported = [receipt.reported.k, receipt.reported.rid] if receipt.reported is not None else None
                return {"mode": str(receipt.mode), "accepted": reported}
            case Kind.STORED:
                return self._body
            case Kind.CONFIRMED if self._move.transition.name == "confirm gone":
                return {AUTOMATIC: True}
            # A vote that is signed again after the erasure could be of either kind, so it has no such field.
            case Kind.CONFIRMED if self._move.transition.name == "confirm" or self._snapshot.view.old_key:
                return {AUTOMATIC: False}
            case Kind.ABORTED if row is not None and row.digest is None and row.hellos is not None:
                return {"hellos": bytes(row.hellos)} if len(row.hellos) <= MAX_HELLOS else {}
            case Kind.FAILED if row is not None and row.new_gid and was_absent(receipt.party, bytes(row.new_gid)):
                return {"checks": {KEY_FOUND: False}}
            case Kind.DELETED if row is not None:
                share = self._snapshot.old_share
                checks, store = share.erasure if share else {}, keystore()
                body = deletions.attestation(row, share, checks, kind=store.kind, method=store.method)
                evidence = erasure_record.read(receipt.party, receipt.rid)
                return body if evidence is None else body | evidence.as_field()
        return {}


def _new_share(row: Reshare) -> KeyShare:
    """Return the unsaved database row of a party's new share.

    If the party has an old share, the new one inherits its policy and belongs to the next generation.
    """
    old = row.old_share
    return KeyShare(
        id=row.new_key_id,
        user_id=row.user_id,
        identity=row.identity,
        policy_id=old.policy_id if old else None,
        predecessor=old,
        generation=old.generation + 1 if old else 1,
        scheme=row.scheme,
    )


def outcome_field(
    receipt: Receipt, row: Reshare | None, vertex: ec.EllipticCurvePrivateKey | None
) -> dict[str, list[bytes]]:
    """Return the field with the outcome for the body of this receipt, or no field if it has none."""
    if row is None or vertex is None:
        return {}
    if not outcomes.belongs_in(str(receipt.kind), joins=row.role == Reshare.Role.JOINING):
        return {}
    [records] = queries.decisions_about_each([row.id])
    return {outcomes.FIELD: outcomes.issue(vertex, party=receipt.party, rid=receipt.rid, records=records)}
