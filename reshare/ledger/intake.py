"""The verification of another vertex's entries, and their effect on this vertex's ledger.

Nothing here erases a share. Verified receipts are stored, and the commit rule decides what follows from them.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple
from uuid import UUID

from django.db import transaction

from audit import declarations
from audit import services as audit
from audit.declarations import Declaration
from audit.holdings import standing
from audit.models import Holding
from audit.queries import mark_replaced_later
from keys import clock
from keys.models import KeyShare, PartyIdentity, Statement
from keys.receipts.receipts import Bundle
from keys.receipts.signed import ABORTED, Receipt
from keys.shares.holdings import Generation, Source, store_declaration
from mpc.errors import Malformed
from mpc.kit.header import certified
from mpc.shares import chain_code_hash
from mpc.statements import ReshareStatement
from reshare.backups.passes import take_later_backups
from reshare.engine import holdings
from reshare.engine.executor import advance
from reshare.engine.losses import wake_lost
from reshare.engine.unsigned_receipts import expected_signers
from reshare.evidence import preimages
from reshare.ledger import proofs_by_letter, queries
from reshare.ledger.entries import GenerationEvidence, LedgerEntry, accounts_of, without_retired
from reshare.ledger.keystore_copies import take_claims
from reshare.ledger.kits import CheckedDrill, checked_drills, take_drills, take_kits
from reshare.models import Reshare
from reshare.possession import carried_reports
from reshare.possession.messages import Report
from reshare.services.receive_receipts import check_receipt, parse_receipt, receive
from vertex.errors import ApiError

_OTHER_KEY = "it refers to a key that this vertex has never held a share of"


class _Verified(NamedTuple):
    entry: LedgerEntry
    attempt: ReshareStatement | None
    declared: dict[bytes, Declaration]
    key_ids: set[UUID]
    drills: list[CheckedDrill]
    reports: dict[bytes, Report]


def take(entries: Sequence[LedgerEntry], *, actor: str) -> int:
    """Verify and store entries. Return the number of new receipts, declarations, kits, drills and claims.

    Raise ApiError `bad_receipt` with the cause. If a signature is wrong or a key is unknown, nothing is stored.
    """
    verified: list[_Verified] = []
    for number, entry in enumerate(entries, 1):
        try:
            verified.append(found := _verify(entry, verified))
            # Declarations alone name no key, and a leaver doesn't know the generations after its own.
            is_unknown = number == len(entries) and not any(checked.key_ids for checked in verified)
            if is_unknown or (found.attempt is not None and not found.key_ids):
                raise ApiError("bad_receipt", _OTHER_KEY)
        except (ApiError, declarations.BadDeclaration, Malformed) as error:
            text = f"entry {number}: {error}" if len(entries) > 1 else str(error)
            audit.record_refusal(action="receipts.refused", actor=actor, subject="ledger", data={"error": text})
            raise ApiError("bad_receipt", text) from error
    for checked in verified:
        carried_reports.store(checked.reports)
    named = {kit for checked in verified if checked.attempt is not None for kit in checked.attempt.kits.values()}
    new = take_kits(named.union(*(entry.kits for entry in entries)))
    new += take_drills([drill for checked in verified for drill in checked.drills], actor=actor)
    new += sum(_store(checked, actor) for checked in _merged(verified))
    for entry in entries:
        take_later_backups(entry.gid, entry.later_backups)
    return new + take_claims([claim for entry in entries for claim in entry.erasures])


def _verify(entry: LedgerEntry, earlier: Sequence[_Verified]) -> _Verified:
    declared = {encoded: declarations.parse(encoded) for encoded in entry.declarations}
    if entry.preimage is None:
        if entry.receipts:
            raise ApiError("bad_receipt", "the description of the reshare (preimage) is missing")
        attempt, key_ids = None, {account.key_id for account in accounts_of(entry.gid)}
        key_ids.update(
            *(checked.key_ids for checked in earlier if checked.entry.gid == entry.gid and not checked.entry.kits)
        )
    else:
        attempt = preimages.verified_statement(entry.preimage)
        if attempt.old.gid != entry.gid:
            raise ApiError("bad_receipt", "the description (preimage) refers to a different generation of shares")
        row = preimages.unsaved_row(attempt)
        signed = list(map(parse_receipt, entry.receipts))
        for receipt in signed:
            check_receipt(receipt, row)
        _check_agreed(attempt, signed)
        key_ids = _keys_of(attempt)
    headers = {header.id: header for header in map(certified, set(entry.kits))}
    if headers and (attempt is not None or declared):
        raise ApiError("bad_receipt", "each recovery kit must be in a separate entry")
    for header in headers.values():
        key_ids = set(KeyShare.objects.filter(public_key=header.public_key).values_list("identity", flat=True))
        if not key_ids:
            raise ApiError("bad_receipt", _OTHER_KEY)
    drills = checked_drills([*entry.drills, *entry.dated_drills], headers, entry.drills_stored_on)
    return _Verified(entry, attempt, declared, key_ids, drills, carried_reports.checked(entry.reports, attempt))


def _check_agreed(attempt: ReshareStatement, signed: Sequence[Receipt]) -> None:
    """Refuse a new description unless enough parties have signed its digest, or have aborted.

    One participant can make a second valid description. This vertex would keep it, and ignore the true receipts.
    """
    about = [receipt for receipt in signed if receipt.subject == attempt.rid]
    signers = {receipt.party for receipt in about if receipt.digest == attempt.digest}
    aborted = {receipt.party for receipt in about if receipt.kind == ABORTED}.intersection(attempt.old.identities)
    if len(signers) >= min(attempt.old.t, len(attempt.new_identities)) or len(aborted) >= attempt.old.t:
        return
    if not Statement.objects.filter(digest=attempt.digest).exists():
        raise ApiError(
            "bad_receipt", "too few parties have signed this description of the reshare: receipts are missing"
        )


def _merged(verified: Sequence[_Verified]) -> list[_Verified]:
    """Return one entry for each description and generation, with only the last declaration about each holding."""
    groups = defaultdict[tuple[bytes, bytes | None], list[_Verified]](list)
    for checked in verified:
        if checked.attempt is not None or checked.declared:
            groups[checked.entry.gid, checked.entry.preimage].append(checked)
    merged = []
    for (gid, preimage), same in groups.items():
        declared = sorted(
            (pair for checked in same for pair in checked.declared.items()), key=lambda pair: pair[1].serial
        )
        last = dict(
            {
                (declaration.gid, declaration.party, declaration.kind): (encoded, declaration)
                for encoded, declaration in declared
            }.values()
        )
        entry = LedgerEntry(gid, preimage, sorted({encoded for checked in same for encoded in checked.entry.receipts}))
        merged.append(same[-1]._replace(entry=entry, declared=last))
    return merged


def _keys_of(attempt: ReshareStatement) -> set[UUID]:
    """Return this vertex's keys that an attempt reshares. Its description proves that a quorum has dealt."""
    old, shares = attempt.old, KeyShare.objects.filter(public_key=attempt.public_key).defer("sealed_share")
    if not all(preimages.matches_share(old, share) for share in shares.filter(gid=old.gid)):
        raise ApiError("bad_receipt", "the old quorum in the description doesn't match the share on this vertex")
    same = shares.filter(scheme=old.scheme).values_list("identity", "chain_code").distinct()
    found = {key_id for key_id, code in same if chain_code_hash(bytes(code or b"")) == old.chain_code_hash}
    own = set(Reshare.objects.filter(rid=attempt.rid).values_list("identity", flat=True))
    return without_retired(found | own) | own


def _store(verified: _Verified, actor: str) -> int:
    entry, new = verified.entry, 0
    if verified.attempt is not None:
        waiting = (KeyShare.State.QUARANTINED, KeyShare.State.PARKED)
        if KeyShare.objects.filter(gid=entry.gid, state__in=waiting).exists():
            return 0  # the commit rule must first activate this share. The sender repeats the entry
        bundle = Bundle(entry.receipts, entry.preimage)
        new = receive(rid=verified.attempt.rid, bundle=bundle, actor=actor, is_inherited=True)
    new += sum(_apply(GenerationEvidence(key_id, entry.gid), verified.declared) for key_id in sorted(verified.key_ids))
    if new and verified.declared:
        wake_lost(entry.gid)
    return new


def share_between_keys(gid: bytes) -> None:
    """Apply the evidence about one generation to each `Key` of this vertex, if only another one has got it.

    Letters and files update each `Key` with this public key, but a reshare or an own declaration updates only its own.
    No peer repairs that, because it has no receipt that this vertex lacks.
    """
    if len(accounts := accounts_of(gid)) < 2:
        return
    _tell_own_absent_parties(gid, {row.rid: row for account in accounts for row in account.stored}.values())
    known = {encoded: declarations.parse(encoded) for account in accounts for encoded in account.declared}
    destructions = {encoded: declared for encoded, declared in known.items() if declared.destroyed_at is not None}
    if sum(_end_holdings(account, destructions) for account in accounts):
        wake_lost(gid)


def _tell_own_absent_parties(gid: bytes, attempts: Iterable[Reshare]) -> None:
    """Do for an old party of this vertex that was outside a room what a letter would do for a peer's."""
    for attempt in attempts:
        rid, absent = bytes(attempt.rid or b""), preimages.absent_parties(attempt)
        if not PartyIdentity.objects.filter(public__in=absent).exists():
            continue
        bundle = Bundle([], preimages.stored_preimage(rid))
        with suppress(ApiError):
            receive(rid=rid, bundle=bundle, actor="system")
        own = set(map(bytes, Reshare.objects.filter(rid=rid).values_list("identity__public", flat=True)))
        record_reached(gid, own)
        between = proofs_by_letter.Correspondence(gid, ()).messages_for(own)
        proofs_by_letter.receive([gid], list(between))


def record_reached(gid: bytes, parties: Collection[bytes]) -> None:
    """Record that these parties get the receipts of a generation's attempts without files."""
    for row in Reshare.objects.filter(gid=gid, ended_at=None).only("reached", "old_parties", "new_parties"):
        reached = {party.hex() for party in parties}.intersection([*row.old_parties, *row.new_parties])
        if not reached <= set(row.reached):
            Reshare.objects.filter(id=row.id).update(reached=sorted(reached.union(row.reached)))


def _end_holdings(account: GenerationEvidence, destructions: Mapping[bytes, Declaration]) -> int:
    """Do `_apply` for a key that has holdings, with only the destructions about these."""
    rows = standing().filter(key_id=account.key_id, origin=account.gid)
    if not rows.exists():
        return 0
    with transaction.atomic(), audit.recorded_last():
        store_outcomes(account)  # first, because it can add holdings
        places = {row.place for row in rows}
        about = {
            encoded: declared
            for encoded, declared in destructions.items()
            if (declared.gid, declared.party, declared.kind) in places
            or (declared.original and (declared.gid, declared.party, "share") in places)
        }
        return _store_declarations(account, about)


def _apply(account: GenerationEvidence, received: Mapping[bytes, Declaration]) -> int:
    """Update a key's holdings from the stored receipts and these declarations. Return the number of new ones."""
    with transaction.atomic(), audit.recorded_last():
        store_outcomes(account)
        return _store_declarations(account, received)


def _store_declarations(account: GenerationEvidence, received: Mapping[bytes, Declaration]) -> int:
    new = sum(
        store_declaration(generation, encoded, declared, source=Source.RECEIVED)
        for encoded, declared in received.items()
        if not (declared.gid in account.cleared and encoded in account.declared)
        and (generation := _generation_of(declared, account)) is not None
    )
    if new and any(declared.kind == "restored" for declared in received.values()):
        store_outcomes(account)  # such a declaration also decides whether the original counts
    return new


def store_outcomes(account: GenerationEvidence) -> None:
    """Record the holdings that a generation's attempts have left, also those in which this vertex took no part."""
    now, rows = clock.now(), Holding.objects.filter(key_id=account.key_id, gid=account.gid)
    for row in account.decided:
        if row.new_gid in account.cleared:
            continue
        if row.rid not in account.facts.completed:
            holdings.store_new_shares(account.key_id, row, account.signed, now=now, is_waiting=False)
            continue
        if not rows.filter(kind=Holding.Kind.SHARE, is_old=True).exists():
            mark_replaced_later(account.key_id, gid=account.gid, new_gid=bytes(row.new_gid or b""))
        shares = KeyShare.objects.filter(gid=account.gid, backed_up_at=None).exclude(activated_at=None)
        share_id, rids = (
            shares.values_list("id", flat=True).first(),
            {bytes(other.rid or b"") for other in account.attempts},
        )
        expected = expected_signers(row, account.signed, rids=rids, old_share_id=share_id)
        holdings.store_old_shares(account.key_id, row, account.signed, expected, now=now)


def end_original(holding: Holding) -> None:
    """End this party's old share if this vertex has erased the original, or operators have stated its destruction."""
    with transaction.atomic(), audit.recorded_last():
        holdings.state_original_gone(holding.key_id, bytes(holding.gid), stated_at=holding.stated_at)
        store_outcomes(GenerationEvidence(holding.key_id, bytes(holding.gid)))


def _generation_of(declared: Declaration, account: GenerationEvidence) -> Generation | None:
    """Return the generation that a declaration is about, or None if its parties are not known to belong to it."""
    named, completed = {declared.party.hex(), declared.signer.hex()}, account.facts.completed
    if declared.kind == "parked":
        rows = [row for row in account.attempts if row.new_gid == declared.gid and row.rid not in completed]
        has_news = declared.destroyed_at is not None or declared.disputes
        if not (rows and named <= set(rows[0].new_parties) and has_news):
            return None
        is_aborted = rows[0].rid in account.facts.aborted
        return holdings.new_generation(account.key_id, rows[0], is_waiting=not (completed or is_aborted))
    quorums = [*KeyShare.objects.filter(identity=account.key_id, gid=account.gid).values_list("parties", "threshold")]
    for parties, threshold in quorums or [(row.old_parties, row.old_threshold) for row in account.attempts]:
        if declared.gid == account.gid and named <= set(parties):
            return Generation(account.key_id, account.gid, account.gid, threshold or 0, is_old=bool(completed))
    return None


def take_in_worker(entries: Sequence[LedgerEntry], *, actor: str) -> int:
    """Do `take` for each entry that is valid, and apply the commit rule at once. The event log has the refusals."""
    new = 0
    for entry in _without_settled(entries):
        with suppress(ApiError):
            new += take([entry], actor=actor)
            rows = Reshare.objects.filter(gid=entry.gid, ended_at=None).exclude(identity__data_key=None)
            for party in set(rows.values_list("identity__public", flat=True)) if entry.receipts else ():
                advance(bytes(party), entry.gid)
    return new


def _without_settled(entries: Sequence[LedgerEntry]) -> list[LedgerEntry]:
    """Leave out the aborted attempts that have left nothing here, unless their entries have new receipts or reports.

    If two digests differ, a peer sends all attempts of the generation.
    """
    described = Counter(entry.gid for entry in entries if entry.preimage is not None)
    settled, known = set[bytes](), set[bytes]()
    for gid in (gid for gid, number in described.items() if number > 1):
        for account in accounts_of(gid)[:1]:
            cleared = [row for row in account.decided if row.new_gid in account.cleared]
            rids = {row.rid for row in cleared}
            settled.update(preimage for rid, preimage in queries.settled_attempts(gid) if rid in rids)
            reports = carried_reports.signed_reports(*cleared)
            known.update(account.encoded, (bytes(report.message or b"") for report in reports))
    return [
        entry for entry in entries if not (entry.preimage in settled and {*entry.receipts, *entry.reports} <= known)
    ]
