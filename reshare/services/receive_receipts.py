"""Receipts that arrive outside their room: by letter, through `POST …/receipts`, or at the console.

They are verified, stored and applied.
"""

from contextlib import suppress

from django.conf import settings
from django.db import transaction

from audit import services as audit
from keys import clock
from keys.models import KeyShare
from keys.receipts import receipts
from keys.receipts.receipts import Bundle
from mpc.errors import ProtocolError
from mpc.reshare import HelloComplete, ReshareStatement, verify_hellos
from reshare.engine.snapshot import OLD_STATES
from reshare.evidence import other_attempts, preimages
from reshare.history.events import quorums_of
from reshare.models import Reshare
from reshare.orders.wake import wake_worker
from reshare.possession import carried_reports
from vertex.errors import ApiError


def bundle_of(rid: bytes) -> Bundle:
    """Return all receipts about an attempt that this vertex has, and the signed description of the attempt.

    The receipts include the old parties' PROMISED receipts for other attempts to replace the same shares. Until
    an attempt is complete, they also include the reports of missing shares.
    """
    row = Reshare.objects.filter(rid=rid).first()
    known = receipts.find(rid) + (other_attempts.promises_to_others(row) if row is not None else [])
    items = [encoded for encoded, _ in known]
    if row is not None and row.digest is not None and row.state in (*Reshare.OPEN, Reshare.State.ABORTED):
        items += [bytes(report.message or b"") for report in carried_reports.signed_reports(row)]
    return Bundle(items, preimages.stored_preimage(rid))


def receive(*, rid: bytes, bundle: Bundle, actor: str, is_inherited: bool = False) -> int:
    """Verify and store receipts about this attempt. Return how many were new.

    If one receipt is invalid, none is stored, and ApiError `bad_receipt` is raised.

    If this vertex does not know the attempt, the bundle must describe it: by its preimage, or by an ABORTED receipt
    with the hello messages. An attempt that concerns no share here is refused (`not_found`), unless it
    `is_inherited`: the caller has checked that it is about another generation of a key of this vertex.
    """
    try:
        signed, reported = carried_reports.split(bundle.receipts)
        parsed = [(encoded, parse_receipt(encoded)) for encoded in signed]
        statement = preimages.verified_statement(bundle.preimage) if bundle.preimage is not None else None
        if statement is not None and statement.rid != rid:
            raise ApiError("bad_receipt", "the description (preimage) belongs to a different reshare")
        losses = carried_reports.checked(reported, statement)
        attempt = statement or _attempt_from_hellos(rid, [receipt for _, receipt in parsed])
        with transaction.atomic():
            rows = _rows(rid, attempt)
            outsiders = other_attempts.outsider_rows(statement) if statement is not None else []
            if not (rows or outsiders or is_inherited):
                raise ApiError("not_found", "this reshare doesn't involve any share on this vertex")
            reference = preimages.unsaved_row(statement) if statement is not None and not rows else rows[0]
            for _, receipt in parsed:
                check_receipt(receipt, reference)
    except ApiError as error:
        data = {"error": error.message}
        audit.record_refusal(action="receipts.refused", actor=actor, subject=rid.hex(), data=data)
        raise
    carried_reports.store(losses)
    with transaction.atomic():
        new = 0
        for encoded, receipt in receipts.in_storing_order(parsed):
            may_store = receipt.subject == rid or other_attempts.below_receipt_limit(receipt)
            if may_store and receipts.store(encoded, receipt):
                new += 1
        if statement is not None and bundle.preimage is not None:
            for row in rows:
                preimages.store_preimage(row, bundle.preimage)
            if outsiders or not rows:
                receipts.store_statement(subject=rid, digest=statement.digest, preimage=bundle.preimage)
        if new:
            audit.record(action="receipts.received", actor=actor, subject=rid.hex(), data={"new": new})
    for row in [*rows, *(row for row in outsiders if row.ended_at is None or row.lost_at is not None)]:
        wake_worker(row)
    return new


def parse_receipt(encoded: bytes) -> receipts.Receipt:
    """Decode and verify a receipt. Raise ApiError `bad_receipt`."""
    try:
        return receipts.parse(encoded)
    except receipts.BadReceipt as error:
        raise ApiError("bad_receipt", str(error)) from error


def check_receipt(receipt: receipts.Receipt, row: Reshare) -> None:
    """Raise ApiError `bad_receipt` unless a receipt belongs to this attempt."""
    if receipt.party.hex() not in {*row.old_parties, *row.new_parties}:
        raise ApiError("bad_receipt", "a receipt is signed by a party that is in neither quorum")
    if receipt.gid != bytes(row.gid or b""):
        raise ApiError("bad_receipt", "a receipt refers to a different generation of shares")
    if receipt.subject != bytes(row.rid or b"") and not other_attempts.is_promise_to_sharing(receipt, row):
        raise ApiError("bad_receipt", "a receipt refers to a different reshare")


def _attempt_from_hellos(rid: bytes, signed: list[receipts.Receipt]) -> HelloComplete | None:
    """Return the attempt that the hello messages in an old party's ABORTED receipt describe, or None."""
    for receipt in signed:
        hellos = receipt.body.get("hellos")
        if receipt.kind == receipts.ABORTED and isinstance(hellos, bytes):
            with suppress(ProtocolError):
                attempt = verify_hellos(hellos)
                if attempt.rid == rid and receipt.party in attempt.old_identities:
                    return attempt
    return None


def _rows(rid: bytes, attempt: ReshareStatement | HelloComplete | None) -> list[Reshare]:
    """Return this vertex's rows of an attempt, one for each party on this vertex. Create those that are missing."""
    rows = list(Reshare.objects.select_related("identity", "session").filter(rid=rid))
    if rows and attempt is None:
        return rows
    if attempt is None:
        raise ApiError(
            "not_found",
            "this vertex does not know this reshare: send its preimage, or an ABORTED receipt with hello messages, to "
            "show that it involves a share on this vertex",
        )
    shares = KeyShare.objects.select_related("identity", "user").filter(
        gid=attempt.old.gid, identity__public__in=list(attempt.old.identities), state__in=OLD_STATES
    )
    shares = shares.exclude(identity__in=[row.identity_id for row in rows])
    # Only parties that signed a hello message take part, so that nobody can involve another party in an attempt.
    if isinstance(attempt, HelloComplete):
        shares = shares.filter(identity__public__in=list(attempt.participants))
    if not all(preimages.matches_share(attempt.old, share) for share in shares):
        raise ApiError("bad_receipt", "the old quorum in the description doesn't match the share on this vertex")
    return rows + [ensure_row(attempt, party=share, old_share=share, new_share=None) for share in shares]


def ensure_row(
    attempt: ReshareStatement | HelloComplete,
    *,
    party: KeyShare,
    old_share: KeyShare | None,
    new_share: KeyShare | None,
) -> Reshare:
    """Return the row of an attempt, and create it if this vertex has none.

    `party` is any share of the party to which the row belongs. If `attempt` is known only from hello messages, the new
    row says that its protocol failed.
    """
    hellos = attempt if isinstance(attempt, HelloComplete) else None
    identity = bytes(party.identity.public)
    joins, leaves = identity not in attempt.old.identities, identity not in attempt.new_identities
    role = Reshare.Role.JOINING if joins else Reshare.Role.DEPARTING if leaves else Reshare.Role.EXISTING
    with transaction.atomic():
        row, created = Reshare.objects.get_or_create(
            identity=party.identity,
            rid=attempt.rid,
            defaults=preimages.attempt_columns(attempt)
            | {
                "user": party.user,
                "role": role,
                "state": Reshare.State.VOTING,
                "old_share": old_share,
                "new_share": new_share,
                "store_by": settings.VERTEX_STORE_BY,
                "vote_by": settings.VERTEX_VOTE_BY,
                "began_at": clock.now(),
                "hellos": hellos.hellos if hellos else None,
                "run": Reshare.Run.FAILED if hellos else "",
            },
        )
        if created:
            data = {"rid": row.attempt, "k": attempt.k, "d": row.deletions_required, **quorums_of(row)}
            audit.record(action="reshare.told", actor="system", subject=str(row.id), data=data)
    return row
