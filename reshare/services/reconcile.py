"""Comparison of the database with the keystore and its journal when the vertex starts.

Where they differ, the journal is right, and a restored database is brought up to date.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Set
from contextlib import closing, contextmanager, suppress
from itertools import chain, islice
from threading import Lock
from typing import Any

import structlog
from django.conf import settings
from django.db import IntegrityError, connection, transaction
from django.db.models import QuerySet

from audit import services as audit
from keys.calls.sealed_secrets import ensure_box
from keys.exports.whole_key import restore_export_marks
from keys.identity_switch import complete_switch
from keys.keygen import receipts as keygen_receipts
from keys.models import KeyShare, PairState, PartyIdentity, ProtocolSession
from keys.receipts import audit_heads
from keys.receipts.storage_proofs import has_issued_keygen_receipt
from keys.safeguards import host_changes
from keys.safeguards.secret_changes import check_worker_secrets
from keys.selectors import public_key_hex
from keys.sessions.sweep import queue_woken_sessions
from keys.shares.absences import destroy_returned_keys
from keys.shares.bans import destroy_banned_pairs, record_missing_pairs
from keys.shares.kits import reconcile_kits
from keys.shares.lost_rows import recreate_lost_rows
from keys.shares.session_keys import destroy_orphaned_keys
from keys.shares.storage import SHARES, ShareUnusable, share_row_from_journal
from keys.vertex_identity import ensure_node
from keystore import keystore
from reshare.engine.executor import advance
from reshare.engine.lock import exclusively
from reshare.engine.missing_shares import is_given_up, record_erased, record_missing
from reshare.evidence import acceptor_record, certificates, preimages
from reshare.evidence.certificates import OutcomeCertificate
from reshare.ledger import repair
from reshare.models import Reshare
from reshare.possession.expiry import end_waivers_and_overrides
from reshare.rule.types import Acceptor, Kind
from reshare.services import queries
from reshare.services.decommission import GONE, decommissioned
from reshare.services.receive_receipts import ensure_row
from reshare.services.recover_shares import recover_ended
from vertex.errors import ApiError
from vertex.liveness import set_compared, set_reconciled, set_uncompared, take_awaited
from vertex.locks import try_database_lock

log = structlog.get_logger()
# PostgreSQL may lose data that it has acknowledged unless all these settings are on.
DURABLE = ("fsync", "synchronous_commit", "full_page_writes")
_AT_ONCE = 100  # the number of parties that are compared between two questions for waiting signatures

_HERE = Lock()
_LOCK = 0x7265_636F  # number of the database lock that lets only one worker reconcile at a time


class NotDurable(Exception):
    """The error raised if a PostgreSQL setting allows acknowledged data to be lost."""


@contextmanager
def reconcile_lock() -> Iterator[bool]:
    """Take the lock for `reconcile` if it is free. Yield whether this thread got it.

    The lock has a database connection of its own, because `reconcile` may close this thread's connection.
    """
    here = _HERE
    if not here.acquire(blocking=False):
        yield False
        return
    try:
        with closing(connection.copy()) as own, try_database_lock(_LOCK, own) as mine:
            yield mine
    finally:
        here.release()


def reconcile() -> None:
    """Bring the database up to date with the keystore, continue interrupted work, and mark the vertex as reconciled.

    Rows that only the journal knows are created again, and shares without a data key are recorded as missing.
    """
    ensure_node()
    ensure_box()
    check_durability()
    audit_heads.check_own_log()
    host_changes.check_rules()
    host_changes.check_settings()
    check_worker_secrets()
    complete_switch()
    end_waivers_and_overrides()
    destroy_orphaned_keys()
    _restore_rows()
    restore_export_marks()
    repair.restore_copies()
    reconcile_kits()
    over = _Over()
    for identity, gid, certificate in certificates.all_certificates(without=over.reshared):
        _restore_attempt(identity, gid, certificate)
    recover_ended(over.stored)
    existing = set(keystore().keys.list())  # asking for each key would take minutes
    record_erased(_shares_without_key(existing))
    destroy_banned_pairs()
    generations: defaultdict[bytes, list[bytes]] = defaultdict(list)
    for identity, gid in acceptor_record.all_records():
        generations[identity].append(gid)
    _compare_parties(generations, over)
    # The commit rule has now ended the shares that a restored database wrongly listed as living.
    record_missing(_shares_without_key(existing))
    record_missing_pairs(_pairs_without_key(existing))
    destroy_returned_keys(existing)
    repair.restore_outcomes()
    set_reconciled(True)
    queue_woken_sessions()
    log.info("reconciled", vertex=settings.VERTEX_NAME)


def _compare_parties(generations: Mapping[bytes, list[bytes]], over: "_Over") -> None:
    """Apply the commit rule to these generations (`gid`), by party. Raise the first error at the end.

    All other parties can sign meanwhile. One of these can't before its turn has succeeded, because it might use an old
    share.
    """
    set_uncompared(generations)
    failures: dict[bytes, Exception] = {}
    for identity, gids in _with_work(generations, over):
        party = PartyIdentity.objects.filter(public=identity).first()
        for gid in gids if party is not None and not decommissioned(party) else ():
            try:
                advance(identity, gid)
            except Exception as error:
                log.exception("not_reconciled", gid=gid.hex())
                failures.setdefault(identity, error)
        if identity not in failures:
            set_compared(identity)
    if failures:
        raise next(iter(failures.values()))


def _with_work(generations: Mapping[bytes, list[bytes]], over: "_Over") -> Iterator[tuple[bytes, list[bytes]]]:
    """Yield each party with its generations that are not over, and mark the parties without any as compared.

    Parties for which sessions wait come first, because reading all records takes minutes in a large Vault. They are
    followed by those whose protocols have begun, because their deadlines run.
    """
    begun = ProtocolSession.objects.filter(finished_at=None, kind="reshare", state__in=("ready", "running"))
    left = dict(generations)
    in_order = chain(map(bytes, begun.values_list("share__identity__public", flat=True)), generations)
    while left:
        turn = {party: left.pop(party) for party in (*take_awaited(), *islice(in_order, _AT_ONCE)) if party in left}
        work = {party: [gid for gid in gids if not over.has(party, gid)] for party, gids in turn.items()}
        set_compared(*(party for party, gids in work.items() if not gids))
        yield from ((party, gids) for party, gids in work.items() if gids)


def check_durability() -> None:
    """Raise NotDurable if fsync, synchronous_commit or full_page_writes is off."""
    for setting in DURABLE:
        if queries.database_setting(setting) == "off":
            raise NotDurable(
                f"PostgreSQL is running with {setting} off, so shares could be lost or erased shares could reappear"
            )


def _generations(rows: QuerySet[Any]) -> set[str]:
    """Return the party and `gid` of these rows, as `<identity>/<gid>` in hex. Journal entries have such names."""
    named = rows.filter(gid__isnull=False).values_list("identity__public", "gid")
    return {f"{bytes(public).hex()}/{bytes(gid).hex()}" for public, gid in named}


class _Over:
    """The generations for which nothing is left to do: they were reshared, or the user has deleted the share.

    Over the years they become very many, and `advance` takes some 10 ms for each. If the database or the keystore still
    has a share of a generation or an open reshare, it is not over. So none is over that an older backup has revived.
    """

    def __init__(self) -> None:
        self.stored = {name.removeprefix(SHARES) for name in keystore().journal.list(SHARES)}
        living = _generations(KeyShare.objects.exclude(state__in=GONE))
        in_use = self.stored | living | _generations(Reshare.objects.filter(ended_at=None))
        self.reshared = _generations(Reshare.objects.filter(ended_at__isnull=False)) - in_use
        self._deleted = _generations(KeyShare.objects.filter(state="erased")) - in_use - self.reshared

    def has(self, identity: bytes, gid: bytes) -> bool:
        """Return whether a generation is over.

        Read its acceptor record, because a restored keystore suspends the shares that followed.
        """
        name = f"{identity.hex()}/{gid.hex()}"
        if name in self.reshared:
            return not acceptor_record.read(identity, gid).restored
        return name in self._deleted and acceptor_record.read(identity, gid) == Acceptor(deleted=True)


def _restore_rows() -> None:
    """Restore the rows of stored shares. Read no journal entry whose row is complete, because that takes minutes."""
    complete = _generations(KeyShare.objects.exclude(state__in=("created", "quarantined")))
    names = (name for name in keystore().journal.list(SHARES) if name.removeprefix(SHARES) not in complete)
    stored = [(json.loads(entry), name) for name in names if (entry := keystore().journal.read(name))]
    # A share's row refers to that of its predecessor, which must therefore exist first.
    for record, name in sorted(stored, key=lambda each: each[0]["generation"]):
        # A worker that is storing this share holds the lock until it has inserted the row, or removed the entry again.
        with exclusively(bytes.fromhex(record["identity"]), _locked_generation(record)):
            if entry := keystore().journal.read(name):
                _restore_row(json.loads(entry))


def _locked_generation(record: Mapping[str, Any]) -> bytes:
    """Return the `gid` under whose lock a share is stored: the old one for a reshare, and otherwise its own."""
    extra = record.get("extra") or {}
    if "preimage" in extra and "sid" not in extra:
        with suppress(ApiError, ValueError):  # `_create_rows` reports that
            return preimages.verified_statement(bytes.fromhex(extra["preimage"])).old.gid
    return bytes.fromhex(record["gid"])


def _has_signed_stored(record: Mapping[str, Any]) -> bool:
    """Return whether this party has told the others that it has the share."""
    party, extra = bytes.fromhex(record["identity"]), record.get("extra") or {}
    if "sid" in extra:
        return has_issued_keygen_receipt(party, bytes.fromhex(extra["sid"]))
    acceptor = acceptor_record.read(party, _locked_generation(record))
    return acceptor.has_issued(Kind.STORED, bytes.fromhex(extra.get("rid", "")))


def stored_among(shares: Collection[KeyShare]) -> list[KeyShare]:
    """Return those seemingly empty keys whose parties have a share in the journal, on which the others count."""
    journal = keystore().journal
    parties = {bytes(share.identity.public).hex() for share in shares}
    names = [name for name in journal.list(SHARES) if name.split("/")[1] in parties] if parties else []
    records = [json.loads(entry) for name in names if (entry := journal.read(name))]
    stored = {record["identity"] for record in records if _has_signed_stored(record)}
    return [share for share in shares if bytes(share.identity.public).hex() in stored]


def _restore_row(record: dict[str, object]) -> None:
    """Create the database row of a stored share again if a restored database lacks it or has an older state of it."""
    row = KeyShare.objects.filter(id=str(record["key_id"]))
    # The key looked unused after the restore, and may have been discarded before this comparison.
    if row.filter(state="discarded", gid=None).exists() and _has_signed_stored(record):
        row.update(state="created", erased_at=None)
    try:
        if not row.exclude(state="created").exists():
            with transaction.atomic(), audit.recorded_last():
                _create_rows(record)
    except (PartyIdentity.DoesNotExist, IntegrityError):
        # Neither the database nor the keystore has the party's identity key, without which the share can't be used.
        log.exception("share_row_not_restored", key=str(record["key_id"]))
        with transaction.atomic():
            public_key = public_key_hex(str(record["scheme"]), bytes.fromhex(str(record["public_key"])))
            data = {"gid": str(record["gid"]), "public_key": public_key}
            audit.record(action="share.not_restored", actor="system", subject=str(record["key_id"]), data=data)
        return
    _reissue_stored(record)


def _create_rows(record: dict[str, object]) -> None:
    """Create the row of a share from the journal, and the row of the reshare attempt that made the share."""
    share, _ = share_row_from_journal(recreate_lost_rows(record))
    if is_given_up(share):  # its erasure was interrupted, and the commit rule completes it
        KeyShare.objects.filter(id=share.id).update(state=KeyShare.State.SUPERSEDED)
    extra = record.get("extra")
    if isinstance(extra, dict) and "preimage" in extra and "sid" not in extra:
        try:
            row = ensure_row(
                preimages.verified_statement(bytes.fromhex(extra["preimage"])),
                party=share,
                old_share=share.predecessor,
                new_share=share,
            )
            # The attempt's row may come from a restored database, which did not know the new share yet.
            Reshare.objects.filter(id=row.id, new_share=None).update(new_share=share)
            preimages.store_preimage(row, bytes.fromhex(extra["preimage"]))
        except (ApiError, ValueError):
            log.exception("preimage_in_journal_unusable", key=str(share.id))
    audit.record(action="share.row_restored", actor="system", subject=str(share.id), data={"gid": str(record["gid"])})


def _reissue_stored(record: dict[str, object]) -> None:
    """Resume the key generation of a restored share, so that this party signs STORED again.

    Do nothing if a session on this vertex already continues the key generation.
    """
    extra = record.get("extra")
    if not (isinstance(extra, dict) and "sid" in extra and "preimage" in extra):
        return
    quarantined = KeyShare.objects.select_related("identity").filter(state=KeyShare.State.QUARANTINED)
    share = quarantined.filter(id=str(record["key_id"])).first()
    if share is None or share.sessions.filter(kind__in=("keygen", "import"), finished_at=None).exists():
        return
    try:
        keygen_receipts.resume_restored_keygen(
            share,
            sid=bytes.fromhex(extra["sid"]),
            digest=bytes.fromhex(str(record["digest"])),
            preimage=bytes.fromhex(extra["preimage"]),
        )
    except ShareUnusable:  # the share's data key is gone, so `reconcile` records the share as missing
        log.exception("keygen_not_restored", key=str(share.id))


def _restore_attempt(identity: bytes, gid: bytes, certificate: OutcomeCertificate) -> None:
    """Restore the row and the receipts of an attempt from its certificate in the journal.

    This party has accepted the attempt or uses its new share, but a restored database may lack the attempt.
    """
    shares = KeyShare.objects.filter(identity__public=identity).select_related("identity", "user")
    old = shares.filter(gid=gid).first()
    try:
        statement = preimages.verified_statement(certificate.preimage)
    except ApiError:
        log.exception("certificate_in_journal_unusable", gid=gid.hex())
        return
    party = old or shares.filter(gid=statement.gid_new).first()
    if party is None:
        return
    row = ensure_row(statement, party=party, old_share=old, new_share=None if old else party)
    preimages.store_preimage(row, certificate.preimage)
    certificates.restore(identity, gid)


def _shares_without_key(existing: Set[str]) -> list[KeyShare]:
    """Return the living shares whose data key is not among `existing`."""
    living = KeyShare.objects.filter(state__in=KeyShare.LIVING)
    missing = [pk for pk, ref in living.values_list("pk", "data_key") if ref not in existing]
    return list(living.select_related("identity").filter(pk__in=missing))


def _pairs_without_key(existing: Set[str]) -> list[PairState]:
    """Return the pair states of usable shares whose data key is not among `existing`, and that have no ban."""
    in_use = PairState.objects.filter(banned_at=None, share__state__in=KeyShare.SIGNING)
    in_use = in_use.exclude(share__suspended=KeyShare.MISSING)
    missing = [pk for pk, ref in in_use.values_list("pk", "data_key") if ref not in existing]
    return list(in_use.filter(pk__in=missing))
