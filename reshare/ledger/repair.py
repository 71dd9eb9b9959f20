"""The repair of the ledger when the vertex starts: after a crash or a database restore, and by catch-up jobs."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery

from audit import declarations
from audit import services as audit
from audit.holdings import originals, standing
from audit.models import Deletion, Event, Holding
from keys import catch_up
from keys.catch_up import Job
from keys.models import KeyShare, PartyIdentity, ProtocolSession, ShareExport, Stop
from keys.shares import copies
from keys.shares.holdings import Generation, Source, store_declaration, store_unsigned
from keys.shares.storage import ShareUnusable
from keystore import keystore
from reshare.engine.executor import advance
from reshare.ledger import queries
from reshare.ledger.entries import GenerationEvidence
from reshare.ledger.intake import end_original, store_outcomes
from reshare.models import Reshare
from reshare.orders.destruction import record_earlier_statements


def restore_copies() -> None:
    """Let journal, ledger and the records of exports agree about this vertex's copies.

    Call this before the commit rule runs, because a DELETED receipt must name all copies.
    """
    for name in sorted(set(keystore().journal.list(copies.JOURNAL)) - _unchanging()):
        if (record := copies.read_record(name)) is not None:
            _restore(record)
    for name in keystore().journal.list(copies.UNSIGNED):
        if (unsigned := copies.read_unsigned(name)) is not None:
            _restore_unsigned(unsigned)
    restored = KeyShare.objects.filter(backed_up_at__isnull=False, exports=None).values_list("id", flat=True)
    for share_id in restored:
        ShareExport.objects.create(share_id=share_id, caller="system", kind=ShareExport.RESTORED)
    declared = Holding.objects.filter(
        key_id=OuterRef("identity"), party=OuterRef("identity__public"), gid=OuterRef("gid")
    )
    living = _shares().filter(backed_up_at__isnull=False, erased_at=None)
    for share in living.exclude(Exists(declared.filter(kind=Holding.Kind.RESTORED))):
        with suppress(ShareUnusable):
            copies.declare_copy(share, "restored", made=share.created_at)
    _catch_up_on_copies()


def _catch_up_on_copies() -> None:
    if catch_up.is_finished(Job.EXPORTS):
        # A crash can leave a restored share's backup undeclared, and a rescue can't sign without the identity key.
        _declare_exports(ShareExport.objects.filter(kind__in=(ShareExport.RESTORED, ShareExport.RESCUE)))
    elif _declare_exports(ShareExport.objects.all()):
        catch_up.record_finished(Job.EXPORTS)
    if not catch_up.is_finished(Job.STATEMENTS):
        record_earlier_statements()
        if catch_up.is_finished(Job.EXPORTS):  # a statement applies only to backups that are declared
            catch_up.record_finished(Job.STATEMENTS)
    if not catch_up.is_finished(Job.IMPORTS) and _declare_imports():
        catch_up.record_finished(Job.IMPORTS)


def _unchanging() -> set[str]:
    """Return the records that need no reading, which takes minutes in a large Vault.

    These copies count anyway, or are of shares that nobody can copy any more. But a restore that has lost a backup or a
    decision stops the vertex, and then all records are read.
    """
    if Stop.objects.exists():
        return set()
    signer = Subquery(PartyIdentity.objects.filter(id=OuterRef("key_id")).values("public"))
    rows = Holding.objects.filter(Q(ended_at=None, stated_at=None) | Q(is_old=True)).exclude(declaration=None)
    named = rows.annotate(signer=signer).values_list("signer", "gid", "kind", "party")
    return {copies.record_name(bytes(own or b""), bytes(gid), kind, bytes(party)) for own, gid, kind, party in named}


@transaction.atomic
def _restore(record: copies.DeclarationRecord) -> None:
    declared = declarations.parse(record.declaration)
    key = PartyIdentity.objects.filter(public=declared.signer).first()
    if key is None:
        return
    share_id = key.shares.filter(gid=declared.gid).values_list("id", flat=True).first()
    if share_id is not None and declared.kind == "backup":
        _restore_exports(share_id, declared.count)
    # A share that the keystore still has would have a row by now.
    generation = Generation(key.id, declared.gid, declared.gid, record.threshold, is_old=share_id is None)
    store_declaration(generation, record.declaration, declared, source=Source.JOURNAL)


@transaction.atomic
def _restore_unsigned(record: copies.UnsignedBackups) -> None:
    if (key := PartyIdentity.objects.filter(public=record.party).first()) is None:
        return
    if (share_id := key.shares.filter(gid=record.gid).values_list("id", flat=True).first()) is not None:
        _restore_exports(share_id, record.count)
    generation = Generation(key.id, record.gid, record.gid, record.threshold, is_old=share_id is None)
    store_unsigned(generation, party=record.party, count=record.count, since=record.since)


def _restore_exports(share_id: UUID, count: int) -> None:
    missing = count - ShareExport.objects.filter(share=share_id).count()
    lost = (ShareExport(share_id=share_id, caller="system", kind="backup") for _ in range(min(missing, 1_000)))
    ShareExport.objects.bulk_create(lost)


def _shares() -> QuerySet[KeyShare]:
    return KeyShare.objects.exclude(gid=None).select_related("identity").defer("sealed_share")


def _declare_each(shares: Iterable[KeyShare], declare: Callable[[KeyShare], None]) -> bool:
    """Call `declare` for each share. Return False if an identity key failed to open that may open later."""
    is_finished = True
    for share in shares:
        try:
            declare(share)
        except ShareUnusable:
            if share.identity.data_key is not None:  # otherwise the key is destroyed for good
                is_finished = False
    return is_finished


def _declare_exports(among: QuerySet[ShareExport]) -> bool:
    """Declare the undeclared backups and exports of the shares that have one of these. Return whether none is left."""
    exports = defaultdict[UUID, list[ShareExport]](list)
    for export in ShareExport.objects.filter(share__in=among.values("share")).order_by("created_at"):
        exports[export.share_id].append(export)
    own = Holding.objects.filter(key_id=OuterRef("identity"), gid=OuterRef("gid"), party=OuterRef("identity__public"))
    declared = Subquery(own.filter(kind="backup").exclude(declaration=None).values("count"))
    exported = _shares().filter(id__in=among.values("share")).annotate(declared=declared)
    undeclared = (share for share in exported if (share.declared or 0) < len(exports[share.id]))
    return _declare_each(undeclared, lambda share: _declare_exports_of(share, exports[share.id]))


def _declare_exports_of(share: KeyShare, exports: list[ShareExport]) -> None:
    held = Holding.objects.filter(key_id=share.identity_id, gid=share.gid).exclude(declaration=None)
    own, is_new = held.filter(party=share.identity.public), False
    whole = [export for export in exports if export.kind == ShareExport.WHOLE_KEY]
    backups = [export for export in exports if export not in whole]
    for recipient in _undeclared_recipients(share) if whole else ():
        copies.declare_copy(share, "export", at=recipient, made=whole[0].created_at)
        # A DELETED receipt without declarations doesn't tell exports from backups.
        is_new, backups = True, exports if share.state == KeyShare.State.ERASED else backups
    if backups and not own.filter(kind="backup", count__gte=len(backups)).exists():
        copies.declare_copy(share, "backup", made=share.backed_up_at or backups[0].created_at, at_least=len(backups))
        is_new = True
    stated = Deletion.objects.filter(key_id=share.id, state=Deletion.State.ERASED, exports_destroyed=True)
    for deletion in stated.filter(decided_at__gt=exports[-1].created_at)[:1] if is_new else ():
        for holding in own.filter(kind__in=("backup", "export")):
            copies.declare_destroyed(share.identity, holding, at=deletion.decided_at or deletion.created_at)


def _undeclared_recipients(share: KeyShare) -> set[bytes]:
    """Return the recipients of exports that the ledger lacks. Without their events, this party stands for them."""
    held = Holding.objects.filter(key_id=share.identity_id, gid=share.gid, kind="export")
    known = set(map(bytes, held.values_list("party", flat=True)))
    events = Event.objects.filter(action="key.exported", subject=str(share.id))
    return (
        {bytes.fromhex(event.data["recipient"]) for event in events} or known or {bytes(share.identity.public)}
    ) - known


def _declare_imports() -> bool:
    """Declare the imports that were stored without their importer. Return whether none is left.

    Only a recipient's session can name it, until that row is deleted. Otherwise any party may be the importer.
    """
    requests = Event.objects.filter(action="import.requested").values_list("subject", "data__session")
    failed = set(Event.objects.filter(action="import.failed").values_list("data__session", flat=True))
    declared = Holding.objects.filter(key_id=OuterRef("identity"), gid=OuterRef("gid"), kind="import")
    imported = _shares().filter(id__in={share_id for share_id, session in requests if session not in failed})
    sessions = ProtocolSession.objects.filter(kind="import").exclude(state=ProtocolSession.State.FAILED)
    importers = sessions.values_list("share", "params__importer")
    named = {share_id: bytes.fromhex(party) for share_id, party in importers if party}
    # A quarantined share is declared only once it is active. Ask first, because it can become active at any time.
    is_waiting = imported.filter(~Exists(declared), activated_at=None, state=KeyShare.State.QUARANTINED).exists()
    undeclared = imported.filter(~Exists(declared) | Q(id__in=named)).exclude(activated_at=None)
    return _declare_each(undeclared, lambda share: _declare_import(share, named.get(share.id))) and not is_waiting


def _declare_import(share: KeyShare, importer: bytes | None) -> None:
    """Give an import a holding for each party that may have the key. A known recipient ends its own."""
    me, made = bytes(share.identity.public), share.activated_at or share.created_at
    rows = Holding.objects.filter(key_id=share.identity_id, gid=share.gid, kind="import")
    if not rows.exists():
        copies.declare_copy(share, "import", made=made)
    for party in [importer] if importer else map(bytes.fromhex, share.parties):
        if not rows.filter(party=party).exists():
            copies.declare_copy(share, "import", at=party, made=made)
    for own in rows.filter(party=me, ended_at=None) if importer not in (None, me) else ():
        copies.declare_destroyed(share.identity, own, at=made)


def restore_outcomes() -> None:
    """Record the holdings that ended attempts have left, and mark replaced generations as old."""
    if not catch_up.is_finished(Job.OUTCOMES):
        for key_id, gid in queries.unaccounted_generations():
            with transaction.atomic(), audit.recorded_last():
                store_outcomes(GenerationEvidence(key_id, gid))
        catch_up.record_finished(Job.OUTCOMES)
    own = PartyIdentity.objects.filter(id=OuterRef("key_id"), public=OuterRef("party")).exclude(data_key=None)
    for party, origin in set(standing().filter(Exists(own), kind="parked").values_list("party", "origin")):
        with suppress(ShareUnusable):
            advance(bytes(party), bytes(origin))  # this declares a parked share that is destroyed
    for holding in originals().filter(Exists(own), kind=Holding.Kind.SHARE):
        end_original(holding)
    replaced = Reshare.objects.filter(identity=OuterRef("key_id"), gid=OuterRef("gid")).exclude(completed_at=None)
    standing().filter(Exists(replaced), is_old=False).update(is_old=True)
